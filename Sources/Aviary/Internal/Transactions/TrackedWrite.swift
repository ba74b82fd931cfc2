package import CoreTypes
internal import Synchronization
internal import ZnodeTree

/// Follows a write through the driver, so that another thread can tell whether a view includes it.
// `waiter` never changes after the write is submitted, and the other state is atomic.
package final class TrackedWrite: @unchecked Sendable {
    private var waiter: WriteCompletion?
    private let session = Atomic<UInt64>(0)
    /// Zero until the engine has accepted the write.
    private let sequence = Atomic<UInt64>(0)
    private let finished = Atomic(false)
    private let appliedZxid = Atomic<Int64>(0)

    /// Returns the completion to submit, which also resumes `waiter`. Call this once.
    func completion(resuming waiter: WriteCompletion?) -> WriteCompletion {
        self.waiter = waiter
        return .tracked(.passRetained(self))
    }

    package func accepted(in session: SessionID, sequence: UInt64) {
        self.session.store(session.rawValue, ordering: .relaxed)
        self.sequence.store(sequence, ordering: .releasing)
    }

    package func applied(at zxid: Zxid) { appliedZxid.store(zxid.wireValue, ordering: .relaxed) }

    package func end() { finished.store(true, ordering: .releasing) }

    /// Valid once the waiter is resumed with a result.
    var zxid: Int64 { appliedZxid.load(ordering: .relaxed) }

    func finish(_ outcome: WriteOutcome) {
        end()
        waiter?.resume(returning: outcome)
    }

    /// True if the tree has executed the write, false if it is no longer expected to, and nil while it is in flight. The
    /// result is delivered only after the tree's lock is released, so `finished` alone would be late.
    func isExecuted(in tree: borrowing ZnodeTree) -> Bool? {
        let sequence = sequence.load(ordering: .acquiring)
        if sequence > 0 {
            guard let session = tree.session(SessionID(rawValue: session.load(ordering: .relaxed))) else {
                return false
            }
            if sequence < session.nextSequence { return true }
        }
        return finished.load(ordering: .acquiring) ? false : nil
    }
}
