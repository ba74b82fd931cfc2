public import AviaryCommon

/// A session with ephemerals of its own, beside that of the client that opened it: see `Session`, which is the same for an
/// embedded store. It goes when it is closed, or when its program has been gone for as long as its timeout says.
public final class ZooKeeperSession: CoordinationSession {
    private let client: ZooKeeperClient

    init(_ client: ZooKeeperClient) { self.client = client }

    /// Whether its ephemerals are there for all to see, as far as this program can know: false after an expiry, and when no
    /// server has answered for two thirds of its timeout. It stays false then, so that whoever relied on it is not deceived.
    public var isOpen: Bool { client.isOpen }

    /// Returns when `isOpen` is false, or when the task is cancelled.
    public func waitForEnd() async { await client.waitForEnd() }

    /// Creates a znode; an ephemeral one is this session's.
    ///
    /// - Throws: as `ZooKeeperClient.create`, and `sessionExpired`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .ephemeral, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await client.create(path, data, mode: mode, access: access)
    }

    /// Builds and commits a transaction, in which ephemerals are this session's.
    ///
    /// - Throws: as `ZooKeeperClient.transaction`, and `sessionExpired`.
    @discardableResult
    public nonisolated(nonsending) func transaction(
        _ build: (inout Transaction) throws -> Void
    ) async throws -> [Transaction.Outcome] {
        try await client.transaction(build)
    }

    /// Commits a transaction that was put together; ephemerals are this session's.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await client.commit(transaction)
    }

    /// Ends it: its ephemerals are deleted, in one step.
    ///
    /// - Throws: as `ZooKeeperClient.close`.
    public func close() async throws(AviaryError) { try await client.close() }

    /// The same, without waiting for it.
    public func closeSoon() { client.closeSoon() }
}
