internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SystemPackage

/// Stops the engine when the next start would not find what it writes, because its files are no longer in place.
final class PlaceWatcher {
    private let time: DriverClock
    private let faults: Faults
    private let directory: DataDirectory
    private let log: DurableLog
    private var dueTick = Tick(rawValue: 0)
    private var segmentOrdinal: UInt64 = 0
    /// Whether the engine stopped because its log was lost, while the store is in place. Only a checkpoint can then save the writes.
    private(set) var needsCheckpoint = false

    private static let intervalMilliseconds: UInt64 = 400

    init(state: EngineState) {
        time = state.time
        faults = state.faults
        directory = state.parts.directory
        log = state.parts.log
    }

    func tick() {
        guard time.now >= dueTick, faults.stopReason == nil else { return }
        dueTick = time.now.adding(milliseconds: Self.intervalMilliseconds)
        check()
    }

    func check() {
        let lost = directory.fileSystem.lostDirectories
        if let path = lost.first(where: { $0 == directory.path || $0 == directory.storePath }) {
            // Another tree may have taken its place.
            directory.fileSystem.detach()
            needsCheckpoint = false
            stop(path == directory.path ? "data directory" : "store", path)
        } else if faults.stopReason == nil, let path = lost.first ?? log.lostSegment(from: &segmentOrdinal) {
            needsCheckpoint = true
            stop("transaction log", path)
        }
    }

    private func stop(_ part: String, _ path: FilePath) {
        faults.stop(
            "the \(part) is no longer in place: \(path) was moved, deleted or replaced while in use; put it back, or restore "
                + "the data from a backup or from the cluster")
    }
}
