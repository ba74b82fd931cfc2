internal import CoreTypes
internal import PosixIO
package import Synchronization

/// Connects a running job with the driver. Thread-safe.
package final class JobControl: Sendable {
    /// In thousandths for a write to the store, and otherwise in bytes.
    package let done = Atomic(0)
    /// The size of the file that the job is writing.
    package let fileByteCount = Atomic(0)
    /// Whether the job reads one state of the store, whose tables cannot be freed meanwhile.
    package let pinsStore = Atomic(false)
    /// Whether `rest` returns at once.
    package let isHurried = Atomic(false)
    /// See `MaintenanceScheduler.restFactor`.
    package let restFactor = Atomic(0)
    /// Whether writers wait for the job's progress.
    package let isAwaited = Atomic(false)
    private let onAwaitedProgress: @Sendable () -> Void
    private let cancellation = Atomic(false)
    private let wake = WakeSignal()

    private static let restNanosecondsMax: UInt64 = 50_000_000

    package init(onAwaitedProgress: @escaping @Sendable () -> Void = {}) { self.onAwaitedProgress = onAwaitedProgress }

    /// Returns the callback for a write to the store that begins now. It publishes the progress, and rests.
    func makeWriteProgress() -> (_ fraction: Double) -> Bool {
        var resumed = MonotonicClock.nanoseconds
        return { [self] fraction in
            done.store(Int(fraction * 1_000), ordering: .relaxed)
            if isAwaited.load(ordering: .relaxed) { onAwaitedProgress() }
            let worked = MonotonicClock.nanoseconds - resumed
            rest(nanoseconds: min(worked * UInt64(restFactor.load(ordering: .relaxed)), Self.restNanosecondsMax))
            resumed = MonotonicClock.nanoseconds
            return !isCancelled
        }
    }

    package var isCancelled: Bool { cancellation.load(ordering: .acquiring) }

    package func cancel() {
        cancellation.store(true, ordering: .releasing)
        wake.signal()
    }

    package func rest(nanoseconds: UInt64) {
        if nanoseconds > 0, !isCancelled, !isHurried.load(ordering: .relaxed) {
            _ = wake.wait(nanoseconds: nanoseconds)
        }
    }
}
