internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Prepares segments ahead of the writer, and retires obsolete ones. Confined to the preparer thread, or to the thread
/// that steps it manually.
///
/// Each change to a file is durable before the file gets its next name, so a `log-` file is always complete:
///
/// 1. Retire: wait for `SegmentArchiver` if archiving is on, rename `log-n` to `spare-n`, sync the directory. A packed
///    segment is removed instead.
/// 2. Create: create `spare-n.new`, reserve its blocks, and write and sync zeros if `ZeroFillPolicy` asks for them.
/// 3. Prepare: write both headers with a new random generation, which invalidates any old groups in the file, sync,
///    rename to `log-n`, sync the directory.
///
/// A step that fails for a transient lack of disk space, file descriptors or memory is retried. The retry first checks
/// what the last attempt left, and rewrites all data that it syncs.
final class SegmentPreparer: @unchecked Sendable {
    // Confined to the preparer thread. `LogShared.lock` guards the shared state.

    enum Outcome: Equatable {
        case worked
        case idle
        /// Disk space, file descriptors or memory ran out. Retry later.
        case shortOfSpace
        case failed
    }

    /// The number of segments to keep prepared: one for the writer, and one in reserve.
    static let preparedCountWanted = 2
    /// Zeros are written in small pieces, so that the writer's syncs do not queue behind them. The pieces grow with the
    /// writer's own rate, because all clients would wait if it ran out of segments.
    private static let pieceByteCounts = (min: 128 * 1_024, max: 4 * 1_048_576)

    /// The size of the next piece, after the writer has written `writtenByteCount` bytes during the last one.
    private static func pieceByteCount(after writtenByteCount: UInt64) -> Int {
        let wanted = AlignedBuffer.roundUp(2 * Int(min(writtenByteCount, UInt64(pieceByteCounts.max / 2))))
        return max(wanted, pieceByteCounts.min)
    }

    private let shared: LogShared
    private let isSyncing: Bool
    private var random: any RandomNumberGenerator
    /// A segment that has been renamed, but whose directory entry is not yet synced.
    private var named: (segment: PreparedSegment, isRecycled: Bool)?
    /// Whether a prepared segment was removed to free space, and none has been prepared since.
    private var hasFreedSegment = false
    private var zeroFill = ZeroFillPolicy()
    private let start = MonotonicClock.nanoseconds

    init(_ shared: LogShared, random: any RandomNumberGenerator) {
        self.shared = shared
        self.isSyncing = !shared.syncMode.isUnsafe
        self.random = random
    }

    /// Does one piece of work.
    func step() -> Outcome {
        if shared.hasFailed.load(ordering: .acquiring) { return .failed }
        do throws(FileError) {
            if let segment = shared.locked({ takeForRetirement() }) {
                try retire(segment)
                return .worked
            }
            if let path = shared.locked({ takeFileToFree() }) {
                try shared.fileSystem.remove(path)
                shared.writerWake.signal()
                return .worked
            }
            if shared.locked({ lacksSegment }) {
                try prepare()
                return .worked
            }
            if let surplus = takeSurplus() {
                // A snapshot can retire dozens of segments, and discarding them at once would delay the writer's syncs.
                try shared.fileSystem.removeGradually(surplus)
                return .worked
            }
            clearShortage()
            return .idle
        } catch {
            return note(error)
        }
    }

    /// Requires the lock.
    private var lacksSegment: Bool {
        shared.lacksLongSegment || shared.catalog.prepared.count < Self.preparedCountWanted
    }

    /// Runs until the log is closed or has failed.
    func run() {
        while true {
            if shared.locked({ shared.isClosing }) { return }
            switch step() {
            case .worked: continue
            case .idle: shared.preparerWake.wait()
            case .shortOfSpace: _ = shared.preparerWake.wait(nanoseconds: 1_000_000_000)
            case .failed: return
            }
        }
    }

    /// Removes the obsolete and spare segments of a log whose threads have ended.
    func trim() throws(FileError) {
        while let segment = shared.locked({ takeForRetirement() }) { try retire(segment) }
        while let spare = shared.locked({ shared.catalog.spares.popLast()?.path }) {
            try shared.fileSystem.remove(spare)
        }
        if named == nil { try shrinkPrepared() }
    }

    /// Replaces large prepared segments with small ones. The newest goes first, so that a crash leaves no gap in the ordinals.
    private func shrinkPrepared() throws(FileError) {
        let prepared = shared.locked { shared.catalog.prepared }
        guard shared.locked({ shared.hasAmpleRoom }),
            prepared.contains(where: { $0.header.segmentByteCount > shared.options.segmentByteCount })
        else { return }
        for segment in prepared.reversed() {
            try shared.fileSystem.remove(segment.path)
            try syncDirectory()
            _ = shared.locked { shared.catalog.prepared.removeLast() }
        }
        shared.locked { shared.shrinkSegments() }
        for _ in 0..<Self.preparedCountWanted { try prepare() }
    }

    private func note(_ error: FileError) -> Outcome {
        guard error.isTransient else {
            shared.fail(error)
            return .failed
        }
        if shared.locked({ exchange(&shared.preparerShortage, with: error) }) == nil {
            shared.writerWake.signal()
            shared.onProgress()
        }
        return .shortOfSpace
    }

    /// Clears the preparer's shortage, and reports that it has ended.
    private func clearShortage() {
        if shared.locked({ shared.preparerShortage.take() }) != nil { shared.onProgress() }
    }

    /// Picks a file to remove in order to free space. Requires the lock.
    ///
    /// On a copy-on-write file system, every write needs new blocks, so the writer can run out of space even within a
    /// preallocated segment. Removing a spare or prepared file frees blocks, so that the writer can still log promises
    /// and session changes and fill the active segment, as it could on other file systems. Spares are also removed if
    /// an oversized segment cannot be created otherwise.
    private func takeFileToFree() -> FilePath? {
        if shared.lacksLongSegment, shared.preparerShortage != nil, let spare = shared.catalog.spares.popLast()?.path {
            return spare
        }
        guard shared.lacksRoom else { return nil }
        shared.lacksRoom = false
        if let spare = shared.catalog.spares.popLast()?.path { return spare }
        guard !hasFreedSegment, shared.catalog.prepared.count > 1 else { return nil }
        hasFreedSegment = true
        return shared.catalog.prepared.removeLast().path
    }

    /// Throws if the writer is still short of space, or if less than three segments' worth is free. Called after a
    /// prepared segment was removed to give the writer space, so that the preparer does not use up that space again.
    private func requireFreeSpace() throws(FileError) {
        let isWriterShort = shared.locked { shared.writerShortage != nil }
        let needed = 3 * UInt64(shared.locked { shared.grownByteCount })
        guard !isWriterShort, try shared.fileSystem.freeByteCount(shared.directory) >= needed else {
            throw FileError(.allocate, shared.directory, errno: .noSpace)
        }
    }

    private func takeSurplus() -> FilePath? {
        let (count, options) = (shared.locked { shared.catalog.spares.count }, shared.options)
        if count > shared.locked({ shared.budget.optionalSegmentCount }) {
            return shared.locked { shared.catalog.spares.popLast()?.path }
        }
        guard count > options.spareCountMax else { return nil }
        if count <= options.spareCountMaxWithRoom, let free = try? shared.fileSystem.freeByteCount(shared.directory),
            free >= UInt64(16 * options.spareCountMaxWithRoom * options.segmentByteCount(ordinal: .max))
        {
            return nil
        }
        return shared.locked { shared.catalog.spares.popLast()?.path }
    }

    /// Returns the oldest obsolete segment if its file may be reused. The caller must hold the lock.
    ///
    /// A segment that is not yet archived is normally kept. If the disk is full and no spare file is left, it is reused
    /// anyway, so that clients can keep writing. The archive then lacks that segment.
    private func takeForRetirement() -> LiveSegment? {
        guard let segment = shared.catalog.retiring.first, segment !== shared.catalog.packing else { return nil }
        // Hundreds of packed segments can retire at once, and none yields a spare. They wait unless their space is needed.
        if segment.packedByteCount != nil, lacksSegment, shared.hasAmpleRoom, !shared.isClosing { return nil }
        if shared.isReusable(segment) { return segment }
        let isFull = shared.shortage?.isOutOfSpace == true && shared.budget.mayGrow
        guard isFull || shared.abandonsUnarchived, shared.catalog.spares.isEmpty else { return nil }
        shared.archivedOrdinal = segment.ordinal
        return segment
    }

    private func retire(_ segment: LiveSegment) throws(FileError) {
        func path(_ name: (UInt64) -> SegmentName) -> FilePath {
            shared.directory.appending(name(segment.ordinal).string)
        }
        let (unpacked, packed, spare) = (path(SegmentName.log), path(SegmentName.packed), path(SegmentName.spare))
        // Both files exist if packing has failed, and neither if the previous attempt failed to sync the directory.
        if try shared.fileSystem.exists(packed) { try shared.fileSystem.remove(packed) }
        if try shared.fileSystem.exists(unpacked) { try shared.fileSystem.rename(unpacked, to: spare) }
        try syncDirectory()
        shared.locked {
            shared.catalog.retiring.removeFirst()
            if segment.packedByteCount == nil { shared.addSpare(spare, of: segment) }
        }
    }

    /// Requires the lock. No time passes in a log that is stepped manually, so its disk never counts as idle.
    private var load: ZeroFillPolicy.Sample {
        ZeroFillPolicy.Sample(
            groupCount: shared.counters.groupCount, byteCount: shared.counters.writtenByteCount,
            syncNanoseconds: shared.counters.syncTime.sumNanoseconds,
            nanoseconds: shared.options.runsOwnThreads ? MonotonicClock.nanoseconds - start : 0)
    }

    private func prepare() throws(FileError) {
        if hasFreedSegment { try requireFreeSpace() }
        zeroFill.update(shared.locked { load })
        if named == nil { named = try makeNext() }
        try syncDirectory()
        guard let (segment, isRecycled) = named else { return }
        named = nil
        hasFreedSegment = false
        shared.locked {
            shared.catalog.prepared.append(segment)
            if isRecycled {
                shared.counters.recycledSegmentCount += 1
            } else {
                shared.counters.createdSegmentCount += 1
            }
        }
        shared.writerWake.signal()
        clearShortage()
    }

    /// Creates or recycles the next segment, and renames it to its final name.
    private func makeNext() throws(FileError) -> (PreparedSegment, isRecycled: Bool) {
        shared.locked { shared.growSegments() }
        let (ordinal, spare, byteCount) = shared.locked {
            (shared.catalog.nextOrdinal, shared.catalog.spares.first?.path, shared.nextSegmentByteCount)
        }
        let isRecycled: Bool
        let source: FilePath
        if let spare, byteCount == shared.locked({ shared.grownByteCount }), try isWhole(spare, byteCount) {
            source = spare
            isRecycled = true
        } else {
            source = try make(ordinal, byteCount)
            isRecycled = false
        }
        let header = SegmentHeader(
            ordinal: ordinal, generation: Identifier128(using: &random),
            segmentByteCount: UInt64(byteCount), identity: shared.identity)
        try writeHeaders(header, to: source)
        let path = shared.directory.appending(SegmentName.log(ordinal).string)
        try shared.fileSystem.rename(source, to: path)
        if isRecycled { shared.locked { shared.catalog.spares.removeAll { $0.path == source } } }
        return (PreparedSegment(header: header, path: path), isRecycled)
    }

    /// Returns whether a spare has the size of a new segment. Removes it if not.
    private func isWhole(_ spare: FilePath, _ wantedByteCount: Int) throws(FileError) -> Bool {
        // An operator may have deleted the spare to free space.
        if try shared.fileSystem.exists(spare) {
            let byteCount = try shared.fileSystem.open(spare, []).byteCount()
            if byteCount == UInt64(wantedByteCount) { return true }
            try shared.fileSystem.remove(spare)
        }
        shared.locked { shared.catalog.spares.removeAll { $0.path == spare } }
        return false
    }

    /// Creates a file that reads as zeros, and whose blocks are reserved.
    private func make(_ ordinal: UInt64, _ byteCount: Int) throws(FileError) -> FilePath {
        let path = shared.directory.appending(SegmentName.new(ordinal).string)
        guard shared.locked({ shared.budget.mayGrow }) else { throw FileError(.allocate, path, errno: .noSpace) }
        if try shared.fileSystem.exists(path) { try shared.fileSystem.remove(path) }
        do throws(FileError) {
            try fill(path, byteCount)
        } catch {
            // Release the reserved blocks, because the disk may be full.
            if error.isTransient, try shared.fileSystem.exists(path) { try shared.fileSystem.remove(path) }
            throw error
        }
        return path
    }

    private func fill(_ path: FilePath, _ byteCount: Int) throws(FileError) {
        // A file system that cannot reserve blocks always needs the zeros. `writeHeaders` syncs the reservation.
        do {
            let file = try shared.fileSystem.open(path, [.write, .create])
            try file.allocate(byteCount: UInt64(byteCount))
            // On a slow disk, the syncs between the pieces of zeros would let the writer run out of segments.
            let isUrgent = shared.locked {
                shared.isSlowWithRoom && shared.pendingByteCount >= GroupCommitController.fullByteCount
            }
            if !zeroFill.fillsSegments || isUrgent, try file.byteCount() == UInt64(byteCount) { return }
        }
        try write(path) { (file, isDirect) throws(FileError) in
            var zeros = AlignedBuffer(byteCount: min(Self.pieceByteCounts.min, byteCount))
            var (offset, written) = (0, shared.locked { shared.counters.writtenByteCount })
            while offset < byteCount {
                let before = exchange(&written, with: shared.locked { shared.counters.writtenByteCount })
                let count = min(Self.pieceByteCount(after: written - before), byteCount - offset)
                if count > zeros.byteCount { zeros = AlignedBuffer(byteCount: Self.pieceByteCounts.max) }
                try file.write(zeros.bytes(0..<count), at: UInt64(offset))
                offset += count
                // Even direct writes collect in the disk's cache, and the writer's next sync would have to flush them all.
                let isWriterActive = written > 0 && !shared.locked { shared.isWriterStalled || shared.isClosing }
                if isSyncing, !isDirect || isWriterActive && offset < byteCount { try file.sync() }
            }
        }
    }

    private func writeHeaders(_ header: SegmentHeader, to path: FilePath) throws(FileError) {
        let block = AlignedBuffer(byteCount: Layout.blockByteCount)
        header.encode(into: block)
        try write(path) { (file, _) throws(FileError) in
            for offset in [0, Layout.groupsEnd(segmentByteCount: header.segmentByteCount)] {
                try file.write(block.bytes(0..<Layout.blockByteCount), at: offset)
            }
        }
    }

    /// Runs a write that is durable on return. Uses direct I/O, because the zeros are never read and would evict useful
    /// pages from the cache. Falls back to buffered I/O if the file system rejects direct writes.
    private func write(
        _ path: FilePath, _ body: (any File, _ isDirect: Bool) throws(FileError) -> Void
    ) throws(FileError) {
        do throws(FileError) {
            return try write(path, [.write, .direct], body)
        } catch {
            guard error.errno == .invalidArgument else { throw error }
        }
        try write(path, .write, body)
    }

    private func write(
        _ path: FilePath, _ options: FileOptions, _ body: (any File, Bool) throws(FileError) -> Void
    ) throws(FileError) {
        let file = try shared.fileSystem.open(path, options)
        try body(file, options.contains(.direct))
        if isSyncing { try file.syncAll() }
    }

    private func syncDirectory() throws(FileError) {
        if isSyncing { try shared.fileSystem.syncDirectory(shared.directory) }
    }
}

/// An empty segment whose blocks, headers and name are durable. The writer can use it without allocating space.
struct PreparedSegment: Sendable {
    var header: SegmentHeader
    var path: FilePath
}
