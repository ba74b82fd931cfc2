internal import CoreTypes
internal import DequeModule
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTransactions
internal import ZnodeTree
internal import ZooKeeperWire

/// The commits of one store that are in flight. The transaction lock guards it.
final class EmbeddedPipeline: @unchecked Sendable {
    fileprivate var predictions = TransactionPipeline()
    /// One for each transaction in `predictions`.
    fileprivate var commits: Deque<TrackedWrite> = []
    private var treeCommitCount = 0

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

/// One attempt of a transaction on an embedded store.
final class EmbeddedAttempt: AttemptBackend {
    private let store: MetadataStore
    private var view: LocalView?

    init(_ store: MetadataStore) { self.store = store }

    var isViewCurrent: Bool { !store.isReplica }

    func begin(isInTurn: Bool, awaitsCommits: Bool) async throws(AviaryError) -> WriteTransaction {
        if isInTurn, awaitsCommits, !store.pipeline.commits.isEmpty { try await store.sync() }
        if store.isClosed.load(ordering: .acquiring) { throw .closed }
        return begin(after: isInTurn ? store.pipeline : nil)
    }

    private func begin(after pipeline: EmbeddedPipeline?) -> WriteTransaction {
        var (settled, version) = ((count: 0, commitCount: Int?.none), UInt16(0))
        let opened = store.tree.withLock { tree in
            if let pipeline { settled = pipeline.settle(in: tree) }
            version = tree.commandVersion
            return store.viewLimits.open(in: &tree)
        }
        let view = LocalView(opened, of: store.tree)
        self.view = view
        var draft =
            pipeline?.predictions.begin(view, settledCount: settled.count, commitCount: settled.commitCount)
            ?? TransactionDraft(view)
        // A standalone store activates the version when a commit needs it, unless it holds upgrades.
        draft.checksRanges = version >= CommandVersion.sixth || !store.isReplica && !store.options.holdsUpgrades
        return WriteTransaction(draft, zxid: view.zxid, dataByteCountMax: store.options.dataByteCountMax)
    }

    func closeView() { view?.close() }

    func commit(
        _ transaction: WriteTransaction, as body: ByteBuilder, isReadOnly: Bool, turn: TransactionTurn?
    ) async throws(AviaryError) -> (reply: ResultBody, zxid: Int64) {
        let (store, tracked, isLimited) = (store, TrackedWrite(), CallLimit.isSet)
        if turn != nil {
            store.pipeline.predictions.append(&transaction.draft)
            store.pipeline.commits.append(tracked)
        }
        // Driving would block this thread, which the successor can use to join the same sync.
        let mayDrive = !isLimited && turn?.hasSuccessor != true
        var shouldYield = false
        func submit(_ waiter: WriteCompletion) {
            shouldYield = store.driver.submit(
                kind: OpCode.multi.rawValue, session: store.own, completion: tracked.completion(resuming: waiter),
                mayDrive: mayDrive, body: { $0.append(body.bytes) }, afterQueueing: { turn?.end() })
        }
        let outcome: WriteOutcome?
        if isLimited || store.isReplica {
            outcome = await LimitedCall.run(grace: CallLimit.writeGrace, holding: store.own) { submit(.limited($0)) }
        } else {
            outcome = .some(await withUnsafeContinuation { submit(.writer($0)) })
        }
        if shouldYield { await store.driver.yield() }
        if outcome == nil, isReadOnly { throw CallLimit.error("transaction") }
        if case .applied(.marshallingError, _) = outcome { throw .transactionsNeedUpgrade }
        let known = outcome ?? .unknown("no result has arrived yet, and \(CallLimit.reason)")
        return (try known.body(of: "transaction"), tracked.zxid)
    }
}
