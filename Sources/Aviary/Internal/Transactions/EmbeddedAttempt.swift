package import AviaryCommon
package import CoreTypes
internal import DequeModule
package import ReplicaEngine
internal import Synchronization
internal import ZnodeTransactions
package import ZnodeTree
internal import ZooKeeperWire

/// The commits of one store that are in flight. The transaction lock guards it.
package final class EmbeddedPipeline: @unchecked Sendable {
    fileprivate var predictions = TransactionPipeline()
    /// One for each transaction in `predictions`.
    fileprivate var commits: Deque<TrackedWrite> = []
    private var treeCommitCount = 0

    package init() {}

    /// Removes the commits that are no longer in flight, and returns the arguments for `TransactionPipeline.begin`.
    fileprivate func settle(in tree: borrowing ZnodeTree) -> (count: Int, commitCount: Int?) {
        var (count, areExecuted) = (0, true)
        while let isExecuted = commits.first?.isExecuted(in: tree) {
            commits.removeFirst()
            (count, areExecuted) = (count + 1, areExecuted && isExecuted)
        }
        let former = exchange(&treeCommitCount, with: tree.transactionCounts.commits)
        return (count, areExecuted ? treeCommitCount - former : nil)
    }
}

/// What an attempt needs from an embedded store, whose threads the simulator replaces.
package protocol EmbeddedEngine: Sendable {
    var pipeline: EmbeddedPipeline { get }
    var isReplica: Bool { get }
    var dataByteCountMax: Int { get }

    func sync() async throws(AviaryError)
    /// Returns once the writes in flight leave room for another one.
    func waitForRoom(_ name: String) async throws(AviaryError)
    /// - Throws: if the store is closed.
    func openTree() throws(AviaryError) -> SharedTree
    func openView(in tree: inout ZnodeTree) -> TreeView
    /// Submits a multi, and returns its reply. Calls `afterQueueing` once, even if the multi is refused.
    ///
    /// - Parameter mayBlock: whether this thread may do the sync.
    func submit(
        _ body: ByteBuilder, as tracked: TrackedWrite, isReadOnly: Bool, mayBlock: Bool, afterQueueing: () -> Void
    ) async throws(AviaryError) -> ResultBody
}

/// One attempt of a transaction on an embedded store.
package final class EmbeddedAttempt: AttemptBackend {
    private let store: any EmbeddedEngine
    private var view: LocalView?

    package init(_ store: any EmbeddedEngine) { self.store = store }

    package var isViewCurrent: Bool { !store.isReplica }

    package func begin(isInTurn: Bool, awaitsCommits: Bool) async throws(AviaryError) -> WriteTransaction {
        if isInTurn, awaitsCommits, !store.pipeline.commits.isEmpty { try await store.sync() }
        return begin(on: try store.openTree(), after: isInTurn ? store.pipeline : nil)
    }

    private func begin(on shared: SharedTree, after pipeline: EmbeddedPipeline?) -> WriteTransaction {
        var (settled, version) = ((count: 0, commitCount: Int?.none), UInt16(0))
        let opened = shared.withLock { tree in
            if let pipeline { settled = pipeline.settle(in: tree) }
            version = tree.commandVersion
            return store.openView(in: &tree)
        }
        let view = LocalView(opened, of: shared)
        self.view = view
        var draft =
            pipeline?.predictions.begin(view, settledCount: settled.count, commitCount: settled.commitCount)
            ?? TransactionDraft(view)
        draft.checksRanges = version >= CommandVersion.terms || !store.isReplica
        return WriteTransaction(draft, zxid: view.zxid, dataByteCountMax: store.dataByteCountMax)
    }

    package func closeView() { view?.close() }

    package func commit(
        _ transaction: WriteTransaction, as body: ByteBuilder, isReadOnly: Bool, turn: TransactionTurn?
    ) async throws(AviaryError) -> (reply: ResultBody, zxid: Int64) {
        try await store.waitForRoom("transaction")
        let tracked = TrackedWrite()
        if turn != nil {
            store.pipeline.predictions.append(&transaction.draft)
            store.pipeline.commits.append(tracked)
        }
        // The successor can use this thread to join the same sync.
        let reply = try await store.submit(
            body, as: tracked, isReadOnly: isReadOnly, mayBlock: turn?.hasSuccessor != true
        ) {
            turn?.end()
        }
        return (reply, tracked.zxid)
    }
}
