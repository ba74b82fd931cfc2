package import ZooKeeperWire

/// Predicts the tree after the transactions in flight, so that the next transaction need not wait for their sync.
///
/// Serializability does not depend on the prediction, because the tree validates every read at commit. A wrong
/// prediction costs a retry. The prediction is always a view followed by a serial execution of whole transactions, so
/// even an attempt that will conflict sees the application's invariants hold.
///
/// One transaction at a time runs between `begin` and `append`.
package struct TransactionPipeline {
    private var inFlight: [CommitRequest] = []
    private var overlay = ZnodeOverlay()
    /// The zxid of the view on which `overlay` was computed, or nil if it must be computed again.
    private var zxid: Int64?

    package init() {}

    /// Starts a transaction.
    ///
    /// - Parameter settledCount: how many of the oldest transactions in flight the view has applied or will never apply.
    package mutating func begin(_ view: any ViewSource, settledCount: Int) -> TransactionDraft {
        if settledCount > 0 || zxid != view.zxid {
            inFlight.removeFirst(settledCount)
            (overlay, zxid) = (ZnodeOverlay(), view.zxid)
            for request in inFlight where !request.writes.isEmpty {
                var draft = TransactionDraft(view, after: overlay)
                guard let commits = try? draft.replay(request) else {
                    zxid = nil
                    break
                }
                if commits { merge(&draft) }
            }
        }
        return TransactionDraft(view, after: overlay)
    }

    /// Records a transaction that the caller submits, in the same order. The draft must not be read afterwards.
    package mutating func append(_ draft: inout TransactionDraft) {
        inFlight.append(draft.request)
        merge(&draft)
    }

    private mutating func merge(_ draft: inout TransactionDraft) {
        // Drop the draft's reference first, so that the overlay changes in place.
        draft.predecessors = ZnodeOverlay()
        overlay.merge(draft.own)
    }
}
