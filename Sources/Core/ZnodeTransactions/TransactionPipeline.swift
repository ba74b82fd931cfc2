package import ZooKeeperWire

/// Predicts the tree after the transactions in flight, so that the next transaction need not wait for their sync.
///
/// Serializability does not depend on the prediction, because the tree validates every read at commit. A wrong
/// prediction costs a retry. The prediction is always a view followed by a serial execution of whole transactions, so
/// even an attempt that will conflict sees the application's invariants hold.
///
/// `append` takes only the draft of the latest `begin`.
package struct TransactionPipeline {
    /// `effects` is nil if the request is predicted to conflict.
    private var inFlight: [(request: CommitRequest, effects: ZnodeOverlay?)] = []
    private var overlay = ZnodeOverlay()
    /// The effects of the last `append`. They join `overlay` only if the next transaction can reuse that.
    private var latest: ZnodeOverlay?
    /// The zxid of the view on which `overlay` was computed, or nil if it must be computed again.
    private var zxid: Int64?

    package init() {}

    /// Starts a transaction.
    ///
    /// - Parameters:
    ///   - settledCount: how many of the oldest transactions in flight the view has applied or will never apply.
    ///   - commitCount: if the view has applied all of those, the growth of `TransactionCounts.commits` since the last view.
    package mutating func begin(_ view: any ViewSource, settledCount: Int, commitCount: Int? = nil) -> TransactionDraft
    {
        let unmerged = latest.take()
        guard settledCount > 0 || zxid != view.zxid else {
            if let unmerged { overlay.merge(unmerged) }
            return TransactionDraft(view, after: overlay)
        }
        // If only the predicted commits have changed the tree, the predictions of their successors still hold.
        let isAsPredicted =
            commitCount == settledCount && zxid == view.zxid - Int64(settledCount)
            && inFlight.prefix(settledCount).allSatisfy { $0.effects != nil }
        inFlight.removeFirst(settledCount)
        (overlay, zxid) = (ZnodeOverlay(), view.zxid)
        for index in inFlight.indices where !inFlight[index].request.writes.isEmpty {
            guard isAsPredicted || predict(index, on: view) else {
                zxid = nil
                break
            }
            if let effects = inFlight[index].effects { overlay.merge(effects) }
        }
        return TransactionDraft(view, after: overlay)
    }

    /// Records a transaction that the caller submits, in the same order. The draft must not be read afterwards.
    package mutating func append(_ draft: inout TransactionDraft) {
        inFlight.append((draft.request, draft.own))
        // Drop the draft's reference, so that the overlay changes in place.
        draft.predecessors = ZnodeOverlay()
        latest = draft.own
    }

    /// Returns false if the view cannot be read.
    private mutating func predict(_ index: Int, on view: any ViewSource) -> Bool {
        var draft = TransactionDraft(view, after: overlay)
        guard let commits = try? draft.replay(inFlight[index].request) else { return false }
        inFlight[index].effects = commits ? draft.own : nil
        return true
    }
}
