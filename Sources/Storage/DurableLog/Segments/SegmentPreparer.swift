internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Prepares segments ahead of the writer and retires those that nobody needs. Confined to the preparer's thread, or to
/// whoever steps it by hand.
///
/// What it does to a file is durable before the file gets its next name, so that a `log-` file is always whole:
///
/// 1. retire: once `SegmentArchiver` has a copy of it, if anybody wants one, rename `log-n` to `spare-n`, sync the directory;
/// 2. make: create `spare-n.new`, reserve its blocks, write zeros, sync;
/// 3. prepare: write both headers with a new generation, sync, rename to `log-n`, sync the directory.
///
/// Whatever failed for want of something that passes (room, a descriptor, memory) is done again: a step begins by looking
/// at what the last attempt left, and writes anew all that it syncs.
final class SegmentPreparer: @unchecked Sendable {
    // Confined to the preparer's thread; what it shares is guarded by `LogShared.lock`.

    enum Outcome: Equatable {
        case worked
        case idle
        /// The disk is full, or descriptors or memory are; worth trying again later.
        case shortOfSpace
        case failed
    }

    /// Segments that are to be ready: one to go on in, and one in reserve.
    static let preparedCountWanted = 2
    /// Zeros are written in pieces, so that the writer's syncs do not queue behind them.
    private static let pieceByteCount = 128 * 1024

    private let shared: LogShared
    private let isSyncing: Bool
    private var random: LogRandom
    /// It has its name, which is not durable yet.
    private var named: (segment: PreparedSegment, isRecycled: Bool)?
    /// A prepared segment was given up for room, and none was made since.
    private var hasGivenRoom = false

    init(_ shared: LogShared, random: LogRandom) {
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
            if let path = shared.locked({ takeForRoom() }) {
                try shared.fileSystem.remove(path)
                shared.writerWake.signal()
                return .worked
            }
            if shared.locked({ shared.lacksLongSegment || shared.catalog.prepared.count < Self.preparedCountWanted }) {
                try prepare()
                return .worked
            }
            if let surplus = takeSurplus() {
                try shared.fileSystem.remove(surplus)
                return .worked
            }
            noteRoom()
            return .idle
        } catch {
            return note(error)
        }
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

    private func note(_ error: FileError) -> Outcome {
        guard error.isPassing else {
            shared.fail(error)
            return .failed
        }
        let wasKnown = shared.locked {
            defer { shared.preparerShortage = error }
            return shared.preparerShortage != nil
        }
        if !wasKnown {
            shared.writerWake.signal()
            shared.onProgress()
        }
        return .shortOfSpace
    }

    /// What was lacking is there again.
    private func noteRoom() {
        let wasShort = shared.locked {
            defer { shared.preparerShortage = nil }
            return shared.preparerShortage != nil
        }
        if wasShort { shared.onProgress() }
    }

    /// A file to be given up, once the writer found no room in a segment that has its blocks: a copy-on-write file system
    /// takes new ones for every write. So it finds some for promises, sessions and the rest of this segment, as elsewhere. And
    /// a long segment is made of the room of spares, where there is no other.
    private func takeForRoom() -> FilePath? {
        if shared.lacksLongSegment, shared.preparerShortage != nil, let spare = shared.catalog.spares.popLast() {
            return spare
        }
        guard shared.lacksRoom else { return nil }
        shared.lacksRoom = false
        if let spare = shared.catalog.spares.popLast() { return spare }
        guard !hasGivenRoom, shared.catalog.prepared.count > 1 else { return nil }
        hasGivenRoom = true
        return shared.catalog.prepared.removeLast().path
    }

    /// What was given up is not taken back while somebody needs it.
    private func refuseWithoutRoom() throws(FileError) {
        let isWriterShort = shared.locked { shared.writerShortage != nil }
        let needed = 3 * UInt64(shared.options.segmentByteCount)
        guard !isWriterShort, try shared.fileSystem.freeByteCount(shared.directory) >= needed else {
            throw FileError(.allocate, shared.directory, errno: .noSpace)
        }
    }

    private func takeSurplus() -> FilePath? {
        let (count, options) = (shared.locked { shared.catalog.spares.count }, shared.options)
        guard count > options.spareCountMax else { return nil }
        if count <= options.spareCountMaxWithRoom, let free = try? shared.fileSystem.freeByteCount(shared.directory),
            free >= UInt64(16 * options.spareCountMaxWithRoom * options.segmentByteCount)
        {
            return nil
        }
        return shared.locked { shared.catalog.spares.popLast() }
    }

    /// The oldest segment whose file may be used for something else. Under the lock.
    ///
    /// One that is not archived yet waits, unless clients could write no more without its room: the archive has a gap then.
    private func takeForRetirement() -> LiveSegment? {
        guard let segment = shared.catalog.retiring.first else { return nil }
        if shared.options.archive == nil || segment.ordinal <= shared.archivedOrdinal { return segment }
        guard shared.shortage?.isOutOfSpace == true, shared.catalog.spares.isEmpty else { return nil }
        shared.archivedOrdinal = segment.ordinal
        return segment
    }

    private func retire(_ segment: LiveSegment) throws(FileError) {
        let spare = shared.directory.appending(SegmentName.spare(segment.ordinal).string)
        // It has the new name already when the directory could not be synced the last time.
        if try shared.fileSystem.exists(segment.path) { try shared.fileSystem.rename(segment.path, to: spare) }
        try syncDirectory()
        shared.locked {
            shared.catalog.retiring.removeFirst()
            let isUsable = segment.header.segmentByteCount == UInt64(shared.options.segmentByteCount)
            shared.catalog.spares.insert(spare, at: isUsable ? 0 : shared.catalog.spares.count)
        }
    }

    private func prepare() throws(FileError) {
        if hasGivenRoom { try refuseWithoutRoom() }
        if named == nil { named = try makeNext() }
        try syncDirectory()
        guard let (segment, isRecycled) = named else { return }
        named = nil
        hasGivenRoom = false
        shared.locked {
            shared.catalog.prepared.append(segment)
            if isRecycled {
                shared.counters.recycledSegmentCount += 1
            } else {
                shared.counters.createdSegmentCount += 1
            }
        }
        shared.writerWake.signal()
        noteRoom()
    }

    /// Makes the next segment and gives it its name.
    private func makeNext() throws(FileError) -> (PreparedSegment, isRecycled: Bool) {
        let (ordinal, spare, byteCount) = shared.locked {
            (shared.catalog.nextOrdinal, shared.catalog.spares.first, shared.nextSegmentByteCount)
        }
        let isRecycled: Bool
        let source: FilePath
        if let spare, byteCount == shared.options.segmentByteCount, try isWhole(spare) {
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
        if isRecycled { shared.locked { shared.catalog.spares.removeAll { $0 == source } } }
        return (PreparedSegment(header: header, path: path), isRecycled)
    }

    /// Has a spare the size that new segments have? One that has not is removed.
    private func isWhole(_ spare: FilePath) throws(FileError) -> Bool {
        // Somebody may have taken it away to make room.
        if try shared.fileSystem.exists(spare) {
            let byteCount = try shared.fileSystem.open(spare, []).byteCount()
            if byteCount == UInt64(shared.options.segmentByteCount) { return true }
            try shared.fileSystem.remove(spare)
        }
        shared.locked { shared.catalog.spares.removeAll { $0 == spare } }
        return false
    }

    /// Makes a file of zeros whose blocks are on disk.
    private func make(_ ordinal: UInt64, _ byteCount: Int) throws(FileError) -> FilePath {
        let path = shared.directory.appending(SegmentName.new(ordinal).string)
        if try shared.fileSystem.exists(path) { try shared.fileSystem.remove(path) }
        do throws(FileError) {
            try fill(path, byteCount)
        } catch {
            // What was reserved is given back: on a full disk somebody needs it.
            if error.isPassing, try shared.fileSystem.exists(path) { try shared.fileSystem.remove(path) }
            throw error
        }
        return path
    }

    private func fill(_ path: FilePath, _ byteCount: Int) throws(FileError) {
        try shared.fileSystem.open(path, [.write, .create]).allocate(byteCount: UInt64(byteCount))
        let zeros = AlignedBuffer(byteCount: min(Self.pieceByteCount, byteCount))
        try write(path) { (file, isDirect) throws(FileError) in
            var offset = 0
            while offset < byteCount {
                let count = min(zeros.byteCount, byteCount - offset)
                try file.write(zeros.bytes(0..<count), at: UInt64(offset))
                if !isDirect, isSyncing { try file.sync() }
                offset += count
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

    /// Writes something, durable on return: past the page cache, since nobody reads zeros, and they would push out what is
    /// read; or through it where the file system takes no direct writes.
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

/// A segment whose blocks, headers and name are durable and that holds no group yet: the writer may go on in it without
/// any change to the file system's metadata.
struct PreparedSegment: Sendable {
    var header: SegmentHeader
    var path: FilePath
}
