internal import CoreTypes
internal import PosixIO
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree

/// A durable tree of znodes stored in a directory, either standalone or as a replica of a cluster.
///
/// ```swift
/// let store = try await MetadataStore.open("data")
/// try await store.create("/config", Array("v1".utf8))
/// let node = try store.get("/config")
/// try await store.set("/config", Array("v2".utf8), version: node.stat.version)
/// try await store.close()
/// ```
///
/// **Writes** are asynchronous and batched: writes submitted while the disk is busy share the next sync. A write
/// returns after it is synced to disk and applied. **Reads** are synchronous, can be called from any thread, and never
/// wait for disk writes. A read sees every write that returned before the read began.
///
/// After a crash, the store holds every write that returned. Each write that was in flight is either complete or
/// absent.
///
/// The directory is locked, so only one process can open it. A store closes in the background when its last reference
/// is released, so keep a reference for as long as the store must run.
///
/// **In a cluster**, any replica accepts writes. A write returns after a majority of the voters has synced it and the
/// local replica has applied it. It is applied exactly once, even across leader changes and failures. Without a quorum,
/// a write waits. Reads are local: they see this replica's own writes, but can briefly miss writes made through other
/// replicas. Once they could miss one for a third of the session timeout, they throw `notReady`; see ``ReadConsistency``. A read
/// after `sync` sees every write acknowledged before the `sync`.
public final class MetadataStore: Sendable {
    let directory: String
    let driver: EngineDriver
    let tree: SharedTree
    let options: StoreOptions
    let viewLimits: ViewLimits
    package let pipeline = EmbeddedPipeline()
    /// The store's built-in session, which is hidden from the caller. Writes made directly on the store run in it.
    let own: LocalSession
    /// Whether the store is part of a cluster, so that writes depend on peers that may be unavailable.
    package let isReplica: Bool
    /// Set when closing begins. Reads fail from then on.
    let isClosed = Atomic<Bool>(false)
    /// The `replacementCount` of the newest tree in which a read has met corruption.
    let corruptTree = Atomic(-1)

    private static let closedBefore = "closed before"

    private init(
        _ directory: String, driver: EngineDriver, tree: SharedTree, options: StoreOptions, own: LocalSession,
        isReplica: Bool
    ) {
        self.directory = directory
        self.driver = driver
        self.tree = tree
        self.options = options
        viewLimits = options.viewLimits
        self.own = own
        self.isReplica = isReplica
        tree.expectReaders()
    }

    deinit { drop() }

    /// Closes the store in the background unless it is already closed. The next `open` of the directory waits until the
    /// store has finished closing.
    private func drop() {
        guard !isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
        let holder = DroppedStores.Holder(directory)
        // Register this store as closing before stopping its driver. An `open` that finds the directory still locked
        // then also finds `holder`, and can wait on it for the lock to be released.
        DroppedStores.add(holder)
        if !driver.stop({ _ in holder.end() }) { holder.end() }
        holder.setThread(driver.takeThread())
    }

    /// Opens the store in a directory, creating an empty store if necessary.
    ///
    /// Opening replays the transaction log from the last checkpoint, so its duration does not depend on the size of the
    /// tree. Opening never deletes anything.
    ///
    /// In a cluster, the call returns when this replica has caught up with the leader. A cluster's first start waits
    /// for all voters, and initializes each empty directory as a new replica. From then on, the directory is tied to
    /// that cluster and replica number.
    ///
    /// - Parameters:
    ///   - directory: the data directory, which is created if it is missing. Its parent must exist.
    ///   - cluster: the cluster to run a replica of, or nil for a standalone store.
    ///   - options: size limits, and checkpoint and snapshot settings.
    /// - Throws: `AviaryError`, and the store is not open:
    ///   - `directoryInUse`, `newerVersion`, `damaged` or `diskFull`.
    ///   - `directoryNotUsable`, including when the directory belongs to another cluster, another replica or no
    ///     cluster.
    ///   - `badArguments` if the configuration is invalid.
    ///   - `notReady` if the cluster does not start serving in time.
    ///   - `timedOut` or `cancelled`, as described for `withTimeout`.
    ///   - `system` if the replica cannot listen on its peer port.
    public static func open(
        _ directory: String, cluster: ClusterConfiguration? = nil, options: StoreOptions = StoreOptions()
    ) async throws(AviaryError) -> MetadataStore {
        try cluster?.check()
        try options.check()
        if directory.isEmpty { throw AviaryError(.badArguments, "the directory path must not be empty") }
        if Task.isCancelled { throw CallLimit.error("opening \(directory.short)") }
        let opening = Opening(directory: directory, cluster: cluster, options: options)
        let result = await LimitedCall.run { late in
            if let store = try? late.get() { store.drop() }
            opening.lateEnded()
        } _: { () -> Result<MetadataStore, AviaryError> in
            // Opening blocks on disk I/O, so it runs on a dedicated thread.
            let outcome = await withUnsafeContinuation { (done: UnsafeContinuation<Opened, Never>) in
                opening.run { done.resume(returning: $0) }
            }
            opening.join()
            switch outcome {
            case .failed(let error, let driver):
                driver?.join()
                return .failure(error)
            case .opened(let driver, let tree, let own):
                await driver.staleness?.awaitConfirmation()
                return .success(
                    MetadataStore(
                        directory, driver: driver, tree: tree, options: options, own: own, isReplica: cluster != nil))
            }
        }
        if result == nil { opening.giveUp() }
        guard let result else {
            let error = CallLimit.error("opening \(directory.short)")
            throw opening.diskProblem.withLock { $0 }.map { AviaryError(error.code, "\(error.message); \($0)") }
                ?? error
        }
        return try result.get()
    }

    /// Finishes the writes in flight, takes a checkpoint and closes the directory. Later calls throw `closed`.
    ///
    /// In a cluster, the store first closes its sessions, so that other programs do not wait for them to expire. A
    /// leader also transfers leadership. Without a quorum, the store skips both steps and does not wait.
    ///
    /// - Throws: `AviaryError`: `closed` if the store is already closed; `stopped` if it could not shut down cleanly.
    ///   No acknowledged write is lost in that case.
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

    /// The port on which the store serves ZooKeeper clients, or nil. See `StoreOptions.clientPort`.
    public var clientPort: Int? { driver.server?.port }

    /// Returns the current status of the store.
    ///
    /// - Throws: `AviaryError`: `closed`.
    public func status() async throws(AviaryError) -> StoreStatus {
        try await onEngine { engine, gateway in
            StoreStatus(
                engine.status, engine.checkHealth(), watchCount: gateway.watches.count,
                cluster: gateway.member.map { ClusterStatus(engine, $0) })
        }
    }

    /// Runs `job` on the driver thread and returns its result.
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
    /// Whether reads can be stale, because other replicas also accept writes.
    public var readsMayBeStale: Bool { isReplica }

    /// Returns the first `limit` child names of a znode, in the order of their UTF-8 bytes.
    ///
    /// - Throws: the same errors as `children`.
    public func childNames(of path: String, limit: Int) throws(AviaryError) -> [String] {
        try children(of: path, after: nil, limit, false, as: nil).names
    }

    /// Commits a transaction atomically.
    ///
    /// - Throws: the same errors as `transaction`.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await commit(transaction, in: own)
    }
}

extension MetadataStore {
    /// Sets one deadline for all calls inside a closure: writes, `sync`, `open`, session calls and everything built on
    /// them. Without a deadline, these calls wait indefinitely, for example while a cluster has no quorum.
    ///
    /// ```swift
    /// try await MetadataStore.withTimeout(.seconds(2)) {
    ///     try await store.set("/config", value)
    /// }
    /// ```
    ///
    /// A call that misses the deadline throws `timedOut` if it was not applied and never will be. It throws
    /// `outcomeUnknown` if it may have been applied or may be applied later.
    ///
    /// Cancelling the task has the same effect, with `cancelled` in place of `timedOut`. A cancelled task submits no further
    /// write, except in `withCleanup`. It still receives results that arrive within 100 ms, or within one second for writes. A
    /// submitted write still waits for the local disk. Only a timeout ends that wait.
    ///
    /// - Parameters:
    ///   - timeout: the time from now until the deadline. An earlier enclosing deadline still applies.
    ///   - body: the closure to run, which may be isolated to an actor.
    public nonisolated(nonsending) static func withTimeout<Value>(
        _ timeout: Duration, _ body: () async throws -> Value
    ) async rethrows -> Value {
        try await CallLimit.run(timeout, body)
    }
}
