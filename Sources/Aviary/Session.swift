internal import CoreTypes
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// A session that owns ephemeral znodes.
///
/// The session ends and its ephemeral znodes are deleted when it is closed, or when its process has been dead for the
/// session timeout. In a cluster, the session also ends when its store is closed or has been partitioned for the
/// session timeout.
public final class Session: CoordinationSession {
    let store: MetadataStore
    let local: LocalSession

    init(_ store: MetadataStore, _ local: LocalSession) {
        self.store = store
        self.local = local
    }

    /// The session ID, which appears as the owner in the Stat of its ephemeral znodes.
    public var id: Int64 { local.id.wireValue }

    /// Whether the session and its ephemeral znodes are known to exist.
    ///
    /// This is false after the session ends. In a cluster, it also becomes false before another store can see the end:
    /// when the session is being closed, or at the latest when the store has been partitioned or blocked for two thirds
    /// of the session timeout plus 600 ms. The session may survive that, so close it to delete its ephemeral znodes.
    public var isOpen: Bool { !local.deadline.hasPassed }

    /// Waits until `isOpen` is false or the task is cancelled.
    public func waitForEnd() async { await local.deadline.wait() }

    /// Creates a znode. An ephemeral znode belongs to this session.
    ///
    /// - Throws: the errors of `MetadataStore.create`, and `sessionExpired`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .ephemeral, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await store.create(path, data, mode: mode, access: access, in: local)
    }

    /// Builds and commits a transaction. Ephemeral znodes that it creates belong to this session.
    ///
    /// - Throws: the errors of `MetadataStore.transaction`, and `sessionExpired`.
    @discardableResult
    public nonisolated(nonsending) func transaction(_ build: (inout Transaction) throws -> Void) async throws
        -> [Transaction.Outcome]
    {
        var transaction = Transaction()
        try build(&transaction)
        return try await store.commit(transaction, in: local)
    }

    /// Commits a transaction atomically. Ephemeral znodes that it creates belong to this session.
    ///
    /// - Throws: the same errors as `transaction`.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await store.commit(transaction, in: local)
    }

    /// Closes the session and deletes its ephemeral znodes atomically. The change is durable when the call returns.
    ///
    /// - Throws: `AviaryError`: `sessionExpired` if the session has already ended, `diskFull`, `stopped`, `closed`.
    public func close() async throws(AviaryError) {
        _ = try await store.write(.closeSession, "session", in: local) { _ in }
    }

    /// Closes the session in the background. This works even if the calling task is cancelled.
    public func closeSoon() {
        _ = store.driver.perform { [local] engine, gateway in gateway.close(local, on: engine) }
    }
}

extension MetadataStore {
    /// Waits until the store's built-in session has ended, or the task is cancelled. A cluster ends that session after a long
    /// partition or suspension, and deletes its ephemeral znodes. The next write opens a new one.
    ///
    /// - Parameter id: the `ephemeralOwner` of a znode that this store has created. For any session but the current one, the call
    ///   returns at once.
    public func waitForEnd(ofSession id: Int64) async {
        let current = own.incarnation.withLock { $0 }
        if current.id.wireValue == id { await current.ending.wait() }
    }

    /// Opens a session.
    ///
    /// - Parameter timeoutMilliseconds: how long the session's ephemeral znodes remain if this process is killed. A
    ///   cluster uses at least 1,000.
    /// - Throws: `AviaryError`: `timedOut`, `cancelled`, `diskFull`, `stopped`, `closed`.
    public func openSession(timeoutMilliseconds: Int = 10_000) async throws(AviaryError) -> Session {
        try await openSession(timeoutMilliseconds: timeoutMilliseconds, as: Identities.owner)
    }

    func openSession(timeoutMilliseconds: Int, as identities: [UInt8]) async throws(AviaryError) -> Session {
        let milliseconds = UInt32(clamping: max(timeoutMilliseconds, 1))
        let result = await LimitedCall.run { [driver] late in
            // The session was opened after the caller timed out or was cancelled. The caller will never close the
            // session, so close it here.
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
        guard let result else { throw CallLimit.error("opening a session") }
        return Session(self, try result.get())
    }

}
