internal import CoreTypes
internal import PosixIO
internal import ReplicaEngine
internal import Synchronization

/// A durable tree of znodes in a directory: for this process alone, or as a replica of a cluster.
///
/// ```swift
/// let store = try await MetadataStore.open("data")
/// try await store.create("/config", Array("v1".utf8))
/// let node = try store.get("/config")
/// try await store.set("/config", Array("v2".utf8), version: node.stat.version)
/// try await store.close()
/// ```
///
/// **Writes** are asynchronous and batch with one another: whatever is submitted while the disk is busy shares the next
/// write. A write returns when it is on stable storage and applied. **Reads** are synchronous, may be called from any
/// thread, and never wait for the disk's writes; they see every write that returned before they began.
///
/// A process that is killed at any point finds on reopening exactly the writes that returned, plus possibly some that
/// were under way, each whole.
///
/// The directory is locked: one process has it open. A store that nobody refers to any more is closed in the background, so
/// hold on to it for as long as it is to serve.
///
/// **In a cluster** a write may be made at any replica. It returns when more than half of the voters have it on stable
/// storage and it was applied here, and it is done exactly once, whoever leads and whatever fails meanwhile; without
/// more than half of the voters it waits. Reads are of this replica: they see what it wrote itself, and what others wrote
/// up to a moment ago (`ClusterStatus.unconfirmedMilliseconds`); a read after `sync` sees everything that was
/// acknowledged anywhere before.
public final class MetadataStore: Sendable {
    private let directory: String
    let driver: EngineDriver
    let tree: SharedTree
    let options: StoreOptions
    /// The hidden session that the store's own writes run in.
    let own: LocalSession
    /// A write needs others, who may not be there.
    let isReplica: Bool
    /// Set when the end begins: nothing is read from then on.
    let isClosed = Atomic<Bool>(false)

    private static let closedBefore = "closed before"

    private init(
        _ directory: String, driver: EngineDriver, tree: SharedTree, options: StoreOptions, own: LocalSession,
        isReplica: Bool
    ) {
        self.directory = directory
        self.driver = driver
        self.tree = tree
        self.options = options
        self.own = own
        self.isReplica = isReplica
    }

    deinit { drop() }

    /// Closes it in the background, if it is not closed. Whoever opens the directory next waits.
    private func drop() {
        guard !isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
        let holder = DroppedStores.Holder(directory)
        // Before the end begins, so that nobody who finds the directory in use looks in vain.
        DroppedStores.add(holder)
        if !driver.stop({ _ in holder.end() }) { holder.end() }
        holder.setThread(driver.takeThread())
    }

    /// Opens a directory, or makes an empty store in it.
    ///
    /// Replays what the log has beyond the last checkpoint: the time that takes does not depend on the size of the tree.
    /// Nothing is ever deleted by opening.
    ///
    /// As a replica of a cluster, it returns when this replica has caught up with the leader. An empty directory becomes
    /// that of a new replica at the first start of a cluster, which waits for all of its voters; a directory belongs to
    /// its cluster and its number from then on.
    ///
    /// - Parameters:
    ///   - directory: where everything lies; made if it is missing.
    ///   - cluster: the cluster that the store is a replica of; nil for a store that stands alone.
    ///   - options: limits, and when checkpoints and snapshots are made.
    /// - Throws: `AviaryError`: `directoryInUse`, `newerVersion`, `directoryNotUsable` (also: it belongs to another cluster
    ///   or number, or to none), `damaged`, `diskFull`; `badArguments` if there can be no such cluster; `notReady` if the
    ///   cluster does not serve in time; `timedOut` and `cancelled` as `withTimeout` says; `system` if the peer port cannot be listened on. Nothing is open then.
    public static func open(
        _ directory: String, cluster: ClusterConfiguration? = nil, options: StoreOptions = StoreOptions()
    ) async throws(AviaryError) -> MetadataStore {
        try cluster?.check()
        try options.check()
        if directory.isEmpty { throw AviaryError(.badArguments, "the directory's name is empty: name one") }
        let opening = Opening(directory: directory, cluster: cluster, options: options)
        let result = await LimitedCall.run { late in
            if let store = try? late.get() { store.drop() }
            opening.lateEnded()
        } _: { () -> Result<MetadataStore, AviaryError> in
            // Opening blocks on the disk: it has a thread of its own for as long as it takes.
            let outcome = await withUnsafeContinuation { (done: UnsafeContinuation<Opened, Never>) in
                opening.run { done.resume(returning: $0) }
            }
            opening.join()
            switch outcome {
            case .failed(let error, let driver):
                driver?.join()
                return .failure(error)
            case .opened(let driver, let tree, let own):
                return .success(
                    MetadataStore(
                        directory, driver: driver, tree: tree, options: options, own: own, isReplica: cluster != nil))
            }
        }
        if result == nil { opening.giveUp() }
        guard let result else { throw CallLimit.error("opening \(directory.short)") }
        return try result.get()
    }

    /// Finishes the writes under way, takes a checkpoint and closes the directory. Later calls throw `closed`.
    ///
    /// In a cluster the sessions of this store are ended first, so that nobody waits for their timeouts, and a leader hands
    /// the lead over. Without more than half of the voters neither can be, and nobody is waited for.
    ///
    /// - Throws: `AviaryError`: `closed` if it was closed before; `stopped` if it could not end in order, which loses
    ///   nothing that was acknowledged.
    public func close() async throws(AviaryError) {
        isClosed.store(true, ordering: .releasing)
        let error: EngineError? = await withUnsafeContinuation { done in
            let isFirst = driver.stop { done.resume(returning: $0) }
            if !isFirst { done.resume(returning: EngineError(.stopped, Self.closedBefore)) }
        }
        if error?.description == Self.closedBefore { throw .closed }
        driver.join()
        if let error { throw AviaryError(.stopped, error.description) }
    }

    /// What the store is doing now.
    ///
    /// - Throws: `AviaryError`: `closed`.
    public func status() async throws(AviaryError) -> StoreStatus {
        try await onEngine { engine, gateway in
            StoreStatus(
                engine.status, watchCount: gateway.watches.count,
                cluster: gateway.member.map { ClusterStatus(engine, $0) })
        }
    }

    /// Takes a snapshot of everything acknowledged so far into one file, which can be copied away.
    ///
    /// Durable on return, and read back once. Writes go on meanwhile. A snapshot that stands at the path is replaced,
    /// anything else is not. `restore` makes a directory of the file.
    ///
    /// - Throws: `AviaryError`: `badArguments`, `diskFull`, `system`, `closed`.
    public func snapshot(to path: String) async throws(AviaryError) -> SnapshotInfo {
        if path.isEmpty { throw AviaryError(.badArguments, "the snapshot's name is empty: name a file") }
        let result: Result<SnapshotReport, MaintenanceFailure>? = await withUnsafeContinuation { done in
            let isTaken = driver.perform { engine, _ in
                engine.requestSnapshot(to: path) { done.resume(returning: $0) }
            }
            if !isTaken { done.resume(returning: nil) }
        }
        switch result {
        case nil: throw .closed
        case .success(let report): return SnapshotInfo(report)
        case .failure(let failure): throw AviaryError(failure.isOutOfSpace ? .diskFull : .system, failure.message)
        }
    }

    /// Runs something on the engine's thread and returns what it gives.
    func onEngine<Value: Sendable>(
        _ job: @escaping @Sendable (ReplicaEngine, EmbeddedGateway) -> Value
    ) async throws(AviaryError) -> Value {
        let value: Value? = await withUnsafeContinuation { done in
            let isTaken = driver.perform { engine, gateway in done.resume(returning: job(engine, gateway)) }
            if !isTaken { done.resume(returning: nil) }
        }
        guard let value else { throw .closed }
        return value
    }
}

extension AviaryError {
    static var closed: AviaryError { AviaryError(.closed, "the store is closed") }
}

extension MetadataStore: CoordinationStore, LeaseReading {
    /// Whether others write through other replicas.
    public var readsMayBeOld: Bool { isReplica }

    /// The names of the first children of a znode, sorted.
    ///
    /// - Throws: as `children`.
    public func childNames(of path: String, limit: Int) throws(AviaryError) -> [String] {
        try children(of: path, limit: limit).names
    }

    /// Commits a transaction that was put together: all of it takes effect, or nothing.
    ///
    /// - Throws: as `transaction`.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await commit(transaction, in: own)
    }
}

extension MetadataStore {
    /// Limits how long the calls of a closure may wait, all together: of writes, `sync`, `open`, sessions, and whatever is
    /// made of them. Without it they wait for as long as it takes, which without more than half of a cluster's voters has
    /// no end.
    ///
    /// ```swift
    /// try await MetadataStore.withTimeout(.seconds(2)) {
    ///     try await store.set("/config", value)
    /// }
    /// ```
    ///
    /// A call that has no result in time throws `timedOut` if it was not done and never will be, and `outcomeUnknown` if it
    /// may be done, now or later. The same holds for a task that is cancelled, with `cancelled` in place of `timedOut`; it
    /// still gets what is there within a tenth of a second, and of writes within a second, so that it can clean up. For
    /// this program's own disk a cancelled write waits all the same: only a timeout ends that.
    ///
    /// - Parameters:
    ///   - timeout: from now; a shorter one around it stays in force.
    ///   - body: may run on an actor.
    public nonisolated(nonsending) static func withTimeout<Value>(
        _ timeout: Duration, _ body: () async throws -> Value
    ) async rethrows -> Value {
        try await CallLimit.run(timeout, body)
    }
}
