internal import CoreTypes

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
