internal import CoreTypes
internal import PosixIO
internal import Synchronization

/// A kind of background work. Operators see these names.
package enum Job: String, CaseIterable, Sendable {
    case checkpoint, merge, compaction, snapshot, scrub

    /// The pause after a failure or a cancellation.
    var retryMilliseconds: UInt64 {
        switch self {
        case .checkpoint, .merge: 2_000
        case .snapshot: 60_000
        case .compaction: 600_000
        case .scrub: 3_600_000
        }
    }
}

package struct JobStatus: Sendable {
    /// The estimated progress; nil if the job is not running.
    package var percent: Int?
    /// Nil if the last attempt succeeded.
    package var lastError: String?
}

/// Connects a running job with the driver. Thread-safe.
package final class JobControl: Sendable {
    /// In thousandths for a write to the store, and otherwise in bytes.
    let done = Atomic(0)
    /// The size of the file that the job is writing.
    let fileByteCount = Atomic(0)
    /// Whether the job reads one state of the store, whose tables cannot be freed meanwhile.
    let pinsStore = Atomic(false)
    /// Whether `rest` returns at once.
    let isHurried = Atomic(false)
    /// See `MaintenanceScheduler.restFactor`.
    let restFactor = Atomic(0)
    /// Whether writers wait for the job's progress.
    let isAwaited = Atomic(false)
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

    func cancel() {
        cancellation.store(true, ordering: .releasing)
        wake.signal()
    }

    func rest(nanoseconds: UInt64) {
        if nanoseconds > 0, !isCancelled, !isHurried.load(ordering: .relaxed) {
            _ = wake.wait(nanoseconds: nanoseconds)
        }
    }
}

/// The callers that wait for a job. Each needs a result that includes its slot.
struct JobWaiters<Report: Sendable> {
    typealias Completion = @Sendable (Result<Report, MaintenanceFailure>) -> Void

    private var all: [(slot: Slot, done: Completion)] = []

    var isEmpty: Bool { all.isEmpty }

    mutating func add(after slot: Slot, _ done: @escaping Completion) { all.append((slot, done)) }

    /// The caller runs the completions, which may add waiters.
    mutating func take(where condition: (Slot) -> Bool) -> [(slot: Slot, done: Completion)] {
        defer { all.removeAll { condition($0.slot) } }
        return all.filter { condition($0.slot) }
    }
}
