internal import CoreTypes
internal import ZnodeTree
internal import ZooKeeperWire

/// A session with ephemerals of its own, which go when it is closed, or when its process has been dead for as long as
/// the session's timeout says. In a cluster also when its store is closed, or was cut off from the others for as long:
/// the session is over then.
public final class Session: CoordinationSession {
    let store: MetadataStore
    let local: LocalSession

    init(_ store: MetadataStore, _ local: LocalSession) {
        self.store = store
        self.local = local
    }

    /// Its number, which is the owner of its ephemerals.
    public var id: Int64 { local.id.wireValue }

    /// Whether its ephemerals are there for all to see, as far as this program can know: false when it is over, and also
    /// when this store was cut off from the others for two thirds of its timeout, since they may end it soon.
    public var isOpen: Bool { !local.ending.isOver }

    /// Returns when `isOpen` is false, or when the task is cancelled.
    public func waitForEnd() async { await local.ending.wait() }

    /// Creates a znode; an ephemeral one is this session's.
    ///
    /// - Throws: as `MetadataStore.create`, and `sessionExpired`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .ephemeral, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await store.create(path, data, mode: mode, access: access, in: local)
    }

    /// Builds and commits a transaction, in which ephemerals are this session's.
    ///
    /// - Throws: as `MetadataStore.transaction`, and `sessionExpired`.
    @discardableResult
    public nonisolated(nonsending) func transaction(_ build: (inout Transaction) throws -> Void) async throws
        -> [Transaction.Outcome]
    {
        var transaction = Transaction()
        try build(&transaction)
        return try await store.commit(transaction, in: local)
    }

    /// Commits a transaction that was put together; ephemerals are this session's.
    ///
    /// - Throws: as `transaction`.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await store.commit(transaction, in: local)
    }

    /// Ends it: its ephemerals are deleted, in one step. Durable on return.
    ///
    /// - Throws: `AviaryError`: `sessionExpired` if it was over, `diskFull`, `stopped`, `closed`.
    public func close() async throws(AviaryError) {
        _ = try await store.write(.closeSession, "session", in: local) { _ in }
    }

    /// Ends it without waiting for that, whatever becomes of the task.
    public func closeSoon() {
        _ = store.driver.perform { [local] engine, gateway in gateway.close(local, on: engine) }
    }
}

extension MetadataStore {
    /// Opens a session.
    ///
    /// - Parameter timeoutMilliseconds: how long its ephemerals outlive this process if it is killed.
    /// - Throws: `AviaryError`: `timedOut`, `cancelled`, `diskFull`, `stopped`, `closed`.
    public func openSession(timeoutMilliseconds: Int = 10_000) async throws(AviaryError) -> Session {
        try await openSession(timeoutMilliseconds: timeoutMilliseconds, as: Identities.owner)
    }

    func openSession(timeoutMilliseconds: Int, as identities: [UInt8]) async throws(AviaryError) -> Session {
        let milliseconds = UInt32(clamping: max(timeoutMilliseconds, 1))
        let result = await LimitedCall.run { [driver] late in
            // Nobody will close it.
            guard let session = try? late.get() else { return }
            _ = driver.perform { engine, gateway in gateway.close(session, on: engine) }
        } _: { [driver] () -> Result<LocalSession, AviaryError> in
            await withUnsafeContinuation { done in
                let isTaken = driver.perform { engine, gateway in
                    gateway.open(timeoutMilliseconds: milliseconds, isHidden: false, on: engine) {
                        if case .success(let session) = $0 { session.identities = identities }
                        done.resume(returning: $0)
                    }
                }
                if !isTaken { done.resume(returning: .failure(.closed)) }
            }
        }
        guard let result else { throw CallLimit.error("a new session") }
        return Session(self, try result.get())
    }

}
