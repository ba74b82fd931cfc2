internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Keeps the `PositionFiles` up to date, without making a commit wait for a second sync.
///
/// An error never stops the log, because an outdated position is still true. The write is repeated, and `failure` reports the error.
///
/// `LogWriter.writeLock` guards `latestBuffer`. `synced` and its buffer are confined to the thread that calls `sync`.
final class PositionRecorder: @unchecked Sendable {
    private struct State {
        /// The newest position, unless it is synced or being synced.
        var unsynced: DurablePosition?
        /// Nil if the file must be opened.
        var latest: (any File)?
        var latestFailure: FileError?
        var syncFailure: FileError?
        var isStopped = false
    }

    /// A position is synced within this time plus one sync, or within two syncs if that is longer.
    private static let intervalNanoseconds: UInt64 = 50_000_000
    private static let retryNanoseconds: UInt64 = 1_000_000_000

    private let files: PositionFiles
    private let state = Mutex(State())
    private let work = WakeSignal()
    private let stopping = WakeSignal()
    private let latestBuffer = AlignedBuffer(byteCount: Layout.blockByteCount)
    /// The open file, and the index of its older copy.
    private var synced: (file: any File, olderCopy: Int)?
    private let syncedBuffer = AlignedBuffer(byteCount: Layout.blockByteCount)

    init(_ files: PositionFiles) { self.files = files }

    /// Thread-safe.
    var failure: FileError? { state.withLock { $0.syncFailure ?? $0.latestFailure } }

    /// Records a position in the page cache, where it survives the death of this process. Its group must be synced.
    func record(_ position: DurablePosition) {
        var latest = state.withLock { $0.latest }
        var failure: FileError?
        do throws(FileError) {
            if latest == nil { latest = try files.fileSystem.open(files.latest, [.write, .ensure]) }
            let buffer = latestBuffer
            position.encode(into: buffer)
            try latest?.write(buffer.bytes(0..<DurablePosition.byteCount), at: 0)
        } catch {
            latest = nil
            failure = error
        }
        let wasIdle = state.withLock { [latest] in
            $0.latest = latest
            $0.latestFailure = failure
            return exchange(&$0.unsynced, with: position) == nil
        }
        if wasIdle { work.signal() }
    }

    /// Makes the newest position durable, unless it is already.
    ///
    /// - Returns: false after an error.
    @discardableResult
    func sync() -> Bool {
        guard let position = state.withLock({ $0.unsynced.take() }) else { return true }
        forgetLostFiles()
        do throws(FileError) {
            try overwriteOlderCopy(with: position)
            state.withLock { $0.syncFailure = nil }
            return true
        } catch {
            state.withLock {
                $0.syncFailure = error
                $0.unsynced = $0.unsynced ?? position
            }
            return false
        }
    }

    /// Lets the next write create a file again that was deleted or replaced. Writes to the open one would still succeed.
    private func forgetLostFiles() {
        if let file = synced?.file, files.fileSystem.hasLost(file) { synced = nil }
        if let file = state.withLock({ $0.latest }), files.fileSystem.hasLost(file) {
            state.withLock { $0.latest = nil }
        }
    }

    /// A crash can tear only the copy that is being written. After an error, the file is opened again.
    private func overwriteOlderCopy(with position: DurablePosition) throws(FileError) {
        let (file, copy) = if let open = synced.take() { open } else { try openSynced(of: position.identity) }
        let buffer = syncedBuffer
        position.encode(into: buffer)
        try file.write(buffer.bytes(0..<Layout.blockByteCount), at: PositionFiles.copyOffsets[copy])
        try file.sync()
        synced = (file, 1 - copy)
    }

    /// Reserves the blocks of both copies, so that a full disk does not prevent later updates.
    private func openSynced(of identity: LogIdentity) throws(FileError) -> (file: any File, olderCopy: Int) {
        // The file's place may then belong to another tree.
        if let lost = files.fileSystem.lostDirectories.first {
            throw FileError(.open, lost, errno: .staleNFSFileHandle)
        }
        let file = try files.fileSystem.open(files.synced, [.write, .ensure])
        try file.allocate(byteCount: 2 * UInt64(Layout.blockByteCount))
        try files.fileSystem.syncDirectory(files.synced.removingLastComponent())
        let copies = try files.read(files.synced, at: PositionFiles.copyOffsets)
        return (file, copies[0] != nil && copies[0] == copies.newest(of: identity) ? 1 : 0)
    }

    /// Syncs new positions until `stop` is called.
    func run() {
        var pause = Self.intervalNanoseconds
        while !state.withLock({ $0.isStopped }) {
            guard state.withLock({ $0.unsynced != nil }) else {
                work.wait()
                continue
            }
            if stopping.wait(nanoseconds: pause) { return }
            let start = MonotonicClock.nanoseconds
            let isSynced = sync()
            let elapsed = min(MonotonicClock.nanoseconds - start, Self.intervalNanoseconds)
            pause = isSynced ? Self.intervalNanoseconds - elapsed : Self.retryNanoseconds
        }
    }

    func stop() {
        state.withLock { $0.isStopped = true }
        stopping.signal()
        work.signal()
    }
}
