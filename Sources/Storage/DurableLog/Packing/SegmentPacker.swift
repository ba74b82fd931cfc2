internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Replaces the padded segments of history with packed copies, and passes their files to the preparer as spares. Confined to
/// the packer thread, or to the thread that steps it manually.
///
/// 1. Write the copy as `spare-n.new`, sync it and verify it.
/// 2. Rename it to `log-n.packed`, and sync the directory.
/// 3. Rename `log-n` to `spare-n`, and sync the directory.
///
/// A segment that cannot be copied stays as it is. A transient failure is retried.
final class SegmentPacker: @unchecked Sendable {
    // Confined to the packer thread, except for `wake` and `stop`. `LogShared.lock` guards the shared state.

    private enum Outcome { case worked, idle, shortOfSpace }

    private static let retryNanoseconds: UInt64 = 10_000_000_000

    private let shared: LogShared
    private let thread = Mutex<DedicatedThread?>(nil)
    /// The last segment whose file has become a spare.
    private var renamedOrdinal: UInt64 = 0

    init(_ shared: LogShared) { self.shared = shared }

    /// Packs one segment. Returns whether more work may remain.
    func step() -> Bool { packNext() == .worked }

    /// Starts the thread if this is its first work.
    func wake() {
        guard shared.options.runsOwnThreads else { return }
        thread.withLock { thread in
            guard thread == nil, shared.locked({ isRunning }) else { return }
            thread = DedicatedThread(name: "log-packer", niceness: 5) { [self] in run() }
        }
        shared.packerWake.signal()
    }

    /// Waits for the thread to end. The log must be closing.
    func stop() {
        shared.packerWake.signal()
        thread.withLock { $0.take() }?.join()
    }

    /// Runs until the log is closed or has failed.
    private func run() {
        while shared.locked({ isRunning }) {
            switch packNext() {
            case .worked: continue
            case .idle: shared.packerWake.wait()
            case .shortOfSpace: pause()
            }
        }
    }

    /// Ignores requests for a while, because each attempt may fill the disk for a moment.
    private func pause() {
        let end = MonotonicClock.nanoseconds + Self.retryNanoseconds
        while shared.locked({ isRunning }), case let now = MonotonicClock.nanoseconds, now < end {
            _ = shared.packerWake.wait(nanoseconds: end - now)
        }
    }

    /// Requires the lock.
    private var isRunning: Bool { !shared.isClosing && shared.failure == nil }

    /// Whether the copy takes no space that the writer or the preparer needs. Requires the lock.
    private var hasRoom: Bool { shared.shortage == nil && shared.budget.optionalSegmentCount > 0 }

    private func packNext() -> Outcome {
        guard let segment = shared.locked({ claimNext() }) else { return .idle }
        defer {
            shared.locked { shared.catalog.packing = nil }
            shared.preparerWake.signal()
        }
        do throws(FileError) {
            guard let byteCount = try copy(segment) else { return .worked }
            try replace(segment, byteCount: byteCount)
        } catch {
            try? shared.fileSystem.remove(path(.new(segment.ordinal)))
            if error.isTransient { return .shortOfSpace }
            shared.locked { shared.packingFailure = error }
        }
        shared.locked { shared.catalog.packedOrdinal = segment.ordinal }
        return .worked
    }

    /// Requires the lock.
    private func claimNext() -> LiveSegment? {
        guard isRunning, hasRoom, let segment = shared.catalog.nextToPack(),
            shared.isReusable(segment)
        else { return nil }
        shared.catalog.packing = segment
        return segment
    }

    /// Returns the size of the packed file, or nil if the copy was cancelled.
    private func copy(_ segment: LiveSegment) throws(FileError) -> Int? {
        let (fileSystem, ordinal) = (shared.fileSystem, segment.ordinal)
        let copy = PackedCopy(
            fileSystem: fileSystem, segment: segment.header, source: path(.log(ordinal)), target: path(.new(ordinal)))
        // An earlier attempt may have failed only in its last sync.
        guard try fileSystem.exists(copy.source) else {
            return Int(try fileSystem.open(path(.packed(ordinal)), []).byteCount())
        }
        if try fileSystem.exists(copy.target) { try fileSystem.remove(copy.target) }
        let byteCount = try copy.make {
            shared.locked { isRunning && hasRoom && shared.catalog.live.first?.ordinal ?? 0 <= ordinal }
        }
        if byteCount == nil {
            try fileSystem.remove(copy.target)
        } else {
            try fileSystem.rename(copy.target, to: path(.packed(ordinal)))
        }
        return byteCount
    }

    private func replace(_ segment: LiveSegment, byteCount: Int) throws(FileError) {
        let (unpacked, spare) = (path(.log(segment.ordinal)), path(.spare(segment.ordinal)))
        try syncDirectory()
        if try shared.fileSystem.exists(unpacked) {
            // A start can leave a spare of this name, which the preparer may be using.
            if try shared.fileSystem.exists(spare) {
                try shared.fileSystem.remove(unpacked)
            } else {
                try shared.fileSystem.rename(unpacked, to: spare)
                renamedOrdinal = segment.ordinal
            }
        }
        (segment.file as? SegmentFile)?.notePacked()
        try syncDirectory()
        shared.locked {
            segment.packedByteCount = byteCount
            if renamedOrdinal == segment.ordinal { shared.addSpare(spare, of: segment) }
            shared.counters.packedSegmentCount += 1
        }
    }

    /// A permanent failure stops the log, because the preparer's next sync could succeed without effect.
    private func syncDirectory() throws(FileError) {
        do throws(FileError) {
            try shared.fileSystem.syncDirectory(shared.directory)
        } catch {
            if !error.isTransient { shared.fail(error) }
            throw error
        }
    }

    private func path(_ name: SegmentName) -> FilePath { shared.directory.appending(name.string) }
}
