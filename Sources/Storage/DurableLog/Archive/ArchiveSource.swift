internal import CoreTypes
internal import PosixIO

/// A file to be archived: an immutable file, or a segment whose groups only grow.
struct ArchiveSource {
    /// How an archived file of the same name relates to the source.
    enum Relation {
        case same
        /// The archived file is an earlier copy of the segment, with fewer groups.
        case earlier
        case different
    }

    let file: any File
    /// The end of a segment's area for groups that holds no durable group yet. It is archived as zeros. Nil for a file
    /// that is not a segment.
    var unused: Range<UInt64>?
    /// A corrupt chunk of a packed segment stays unreadable, and must not stop the archive. It is archived as zeros.
    var isPacked = false

    /// The number of bytes that are copied and synced at a time. Small enough that a WAL sync on the same disk does not
    /// queue behind an archive write for long.
    private static let pieceByteCount = 1 << 20

    /// Fills and syncs an empty file, or appends to an earlier copy. Returns false if cancelled.
    ///
    /// - Parameter range: the bytes to copy.
    func copy(_ range: Range<UInt64> = 0..<UInt64.max, to target: any File, while shouldContinue: () -> Bool)
        throws(FileError) -> Bool
    {
        let buffer = AlignedBuffer(byteCount: Self.pieceByteCount)
        for piece in try pieces(in: range) where !piece.isUnused {
            guard shouldContinue() else { return false }
            let count = try read(piece.count, at: piece.offset, into: buffer)
            try target.write(buffer.bytes(0..<count), at: piece.offset)
            try target.sync()
        }
        try target.syncAll()
        return shouldContinue()
    }

    /// Returns nil if cancelled. A read error in `copy` counts as a difference.
    func relation(of copy: any File, while shouldContinue: () -> Bool) throws(FileError) -> Relation? {
        guard try file.byteCount() == (try? copy.byteCount()) else { return .different }
        let (own, archived) = (
            AlignedBuffer(byteCount: Self.pieceByteCount), AlignedBuffer(byteCount: Self.pieceByteCount)
        )
        let zeros = AlignedBuffer(byteCount: Layout.blockByteCount)
        var relation = Relation.same
        for piece in try pieces() {
            guard shouldContinue() else { return nil }
            own.fillWithZeros(0..<piece.count)
            if !piece.isUnused { _ = try read(piece.count, at: piece.offset, into: own) }
            guard (try? copy.read(0..<piece.count, of: archived, at: piece.offset)) == piece.count else {
                return .different
            }
            let holdsGroups = piece.offset < unused?.upperBound ?? 0
            for start in stride(from: 0, to: piece.count, by: Layout.blockByteCount) {
                let block = start..<min(start + Layout.blockByteCount, piece.count)
                if relation == .same || !holdsGroups, archived.bytes(block).equals(own.bytes(block)) { continue }
                // An earlier copy has only zeros from its first difference to the end of the area for groups.
                guard holdsGroups, archived.bytes(block).equals(zeros.bytes(0..<block.count)) else { return .different }
                relation = .earlier
            }
        }
        return relation
    }

    private func read(_ count: Int, at offset: UInt64, into buffer: AlignedBuffer) throws(FileError) -> Int {
        guard isPacked else { return try file.read(0..<count, of: buffer, at: offset) }
        let window = SegmentWindow(file, byteCount: offset + UInt64(count))
        _ = try window.load(offset, count)
        buffer.copy(window.bytes(offset, count), at: 0)
        return count
    }

    /// Splits the file so that each piece is either inside or outside `unused`.
    private func pieces(in wanted: Range<UInt64> = 0..<UInt64.max) throws(FileError) -> [(
        offset: UInt64, count: Int, isUnused: Bool
    )] {
        let end = try file.byteCount()
        let hole = (unused ?? end..<end).clamped(to: 0..<end)
        return [0..<hole.lowerBound, hole, hole.upperBound..<end].map { $0.clamped(to: wanted) }.flatMap { range in
            stride(from: range.lowerBound, to: range.upperBound, by: Self.pieceByteCount).map { offset in
                (offset, min(Int(range.upperBound - offset), Self.pieceByteCount), hole.contains(offset))
            }
        }
    }
}
