internal import PosixIO
internal import Synchronization

/// Adds up the time that a store's writer waits for the disk.
final class DiskTimer: Sendable {
    private let total = Atomic<UInt64>(0)

    var nanoseconds: UInt64 { total.load(ordering: .relaxed) }

    func measure<Failure: Error>(_ wait: () throws(Failure) -> Void) throws(Failure) {
        let start = MonotonicClock.nanoseconds
        try wait()
        total.add(MonotonicClock.nanoseconds - start, ordering: .relaxed)
    }
}
