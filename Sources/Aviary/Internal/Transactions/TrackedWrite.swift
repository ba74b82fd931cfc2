internal import CoreTypes
internal import Synchronization
internal import ZnodeTree

/// Follows a write through the driver, so that another thread can tell whether a view includes it.
// `waiter` never changes after the write is submitted, and the other state is atomic.
final class TrackedWrite: @unchecked Sendable {
    private var waiter: WriteCompletion?
    private let session = Atomic<UInt64>(0)
    /// Zero until the engine has accepted the write.
    private let sequence = Atomic<UInt64>(0)
    private let finished = Atomic(false)

    /// Returns the completion to submit, which also resumes `waiter`. Call this once.
    func completion(resuming waiter: WriteCompletion?) -> WriteCompletion {
        self.waiter = waiter
        return .tracked(.passRetained(self))
    }

    func accepted(in session: LocalSession) {
        self.session.store(session.id.rawValue, ordering: .relaxed)
        sequence.store(session.nextSequence, ordering: .releasing)
    }

    func finish(_ outcome: WriteOutcome) {
        finished.store(true, ordering: .releasing)
        waiter?.resume(returning: outcome)
    }

    var isFinished: Bool { finished.load(ordering: .acquiring) }

    /// Whether the tree has executed the write, or is no longer expected to. The result is delivered only after the
    /// tree's lock is released, so `isFinished` alone would be late.
    func isSettled(in tree: borrowing ZnodeTree) -> Bool {
        if isFinished { return true }
        let sequence = sequence.load(ordering: .acquiring)
        let session = SessionID(rawValue: session.load(ordering: .relaxed))
        return sequence > 0 && sequence < tree.session(session)?.nextSequence ?? .max
    }
}
