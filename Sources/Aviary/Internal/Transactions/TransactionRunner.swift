internal import CoreTypes
internal import DequeModule
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTransactions
internal import ZnodeTree
internal import ZooKeeperWire

/// Runs the read-write transactions of one store. A transaction holds the lock from the start of its closure until its
/// commit is queued, so commits reach the log in the order in which the pipeline predicted them.
final class TransactionRunner: @unchecked Sendable {
    private let lock = TransactionLock()
    private var pipeline = TransactionPipeline()
    /// One for each transaction in the pipeline.
    private var commits: Deque<TrackedWrite> = []
    private let encoded = ByteBuilder()

    /// After this many conflicts, a transaction waits for its predecessors. They may fail in a way that the pipeline cannot
    /// predict, for example on a quota.
    private static let drainConflictCount = 8

    nonisolated(nonsending) func run<Value>(
        on store: MetadataStore, _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        let priority = store.driver.priority
        var (conflicts, expiries, wasTooLarge, hasYielded) = ([[UInt8]](), ViewExpiries(), false, false)
        defer { if conflicts.count >= TicketQueue.conflictCount { priority.release() } }
        while true {
            if priority.isHeld { await priority.waitForPeer() }
            try await lock.lock()
            // If the sync fails, the checks below or the commit report the cause.
            if conflicts.count >= Self.drainConflictCount || wasTooLarge { try? await store.sync() }
            if let error = refusal(store, isRetry: !conflicts.isEmpty) {
                lock.unlock()
                throw error
            }
            let (view, transaction) = begin(store)
            let result = await transaction.run(body)
            view.close()
            if let failure = transaction.failure ?? refusal(store, isRetry: false) {
                lock.unlock()
                try expiries.tolerate(failure)
                continue
            }
            let request = transaction.draft.request
            // A standalone store's view is never stale, so reads of committed data need no validation.
            if request.writes.isEmpty, !store.isReplica, !transaction.draft.isSpeculative {
                lock.unlock()
                return try result.get()
            }
            encoded.removeAll(keepingAtMost: 65_536)
            request.encode(into: encoded)
            // A commit includes the uncommitted data that it has read. It may fit once its predecessors have committed.
            if encoded.count > Limits.embeddedWriteByteCountMax, transaction.draft.isSpeculative, !wasTooLarge {
                wasTooLarge = true
                lock.unlock()
                continue
            }
            // Each commit yields to one client at most, so that a series of tickets cannot starve it.
            hasYielded = !hasYielded && priority.isClaimedByClient(commit: encoded)
            if hasYielded {
                lock.unlock()
                await priority.wait(toSubmit: .multi, request.encode)
                continue
            }
            pipeline.append(&transaction.draft)
            guard let index = try await commitAndUnlock(request, store) else { return try result.get() }
            conflicts.append(request.reads[index].path)
            if conflicts.count >= TicketQueue.conflictCount { priority.claim = request.claim(conflicts: conflicts) }
            if conflicts.count == TicketQueue.conflictCount { priority.request(in: store.own) }
        }
    }

    private func refusal(_ store: MetadataStore, isRetry: Bool) -> AviaryError? {
        if store.isClosed.load(ordering: .acquiring) { return .closed }
        return CallLimit.isSet && CallLimit.isOver || isRetry && Task.isCancelled ? CallLimit.error("transaction") : nil
    }

    private func begin(_ store: MetadataStore) -> (LocalView, WriteTransaction) {
        let (formerCount, limits) = (commits.count, store.options.viewLimits)
        let opened = store.tree.withLock { tree in
            while commits.first?.isSettled(in: tree) == true { commits.removeFirst() }
            return limits.open(in: &tree)
        }
        let view = LocalView(opened, of: store.tree)
        let draft = pipeline.begin(view, settledCount: formerCount - commits.count)
        return (view, WriteTransaction(draft, dataByteCountMax: store.options.dataByteCountMax))
    }

    /// Submits the request, which is in `encoded`. Returns the index of the read that conflicted, if any.
    private func commitAndUnlock(_ request: CommitRequest, _ store: MetadataStore) async throws(AviaryError) -> Int? {
        let (tracked, isLimited) = (TrackedWrite(), CallLimit.isSet)
        commits.append(tracked)
        var shouldYield = false
        func submit(_ waiter: WriteCompletion) {
            shouldYield = store.driver.submit(
                kind: OpCode.multi.rawValue, session: store.own, completion: tracked.completion(resuming: waiter),
                mayDrive: !isLimited, body: { [encoded] in $0.append(encoded.bytes) }, afterQueueing: { lock.unlock() })
        }
        let outcome: WriteOutcome?
        if isLimited || store.isReplica {
            outcome = await LimitedCall.run(grace: CallLimit.writeGrace, holding: store.own) { submit(.limited($0)) }
        } else {
            outcome = .some(await withUnsafeContinuation { submit(.writer($0)) })
        }
        if shouldYield { await store.driver.yield() }
        if outcome == nil, request.writes.isEmpty { throw CallLimit.error("transaction") }
        if case .applied(.marshallingError, _) = outcome { throw .transactionsNeedUpgrade }
        let known = outcome ?? .unknown("no result has arrived yet, and \(CallLimit.reason)")
        return try request.conflict(in: known.body(of: "transaction"))
    }
}
