public import AviaryCommon

/// An additional client session that owns its own ephemeral znodes, like `Session` in an embedded store. It ends when
/// it is closed, or when its program has been unreachable for the session timeout.
public final class ZooKeeperSession: CoordinationSession {
    private let client: ZooKeeperClient

    init(_ client: ZooKeeperClient) { self.client = client }

    /// Whether the session and its ephemeral znodes are known to exist.
    ///
    /// This is false after the session expires, or when no server has responded for two thirds of the session timeout.
    /// It then stays false, so that a caller cannot miss the interruption.
    public var isOpen: Bool { client.isOpen }

    /// Waits until `isOpen` is false or the task is cancelled.
    public func waitForEnd() async { await client.waitForEnd() }

    /// Creates a znode. An ephemeral znode belongs to this session.
    ///
    /// - Throws: the errors of `ZooKeeperClient.create`, and `sessionExpired`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .ephemeral, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await client.create(path, data, mode: mode, access: access)
    }

    /// Builds and commits a transaction. Ephemeral znodes that it creates belong to this session.
    ///
    /// - Throws: the errors of `ZooKeeperClient.transaction`, and `sessionExpired`.
    @discardableResult
    public nonisolated(nonsending) func transaction(
        _ build: (inout Transaction) throws -> Void
    ) async throws -> [Transaction.Outcome] {
        try await client.transaction(build)
    }

    /// Commits a transaction atomically. Ephemeral znodes that it creates belong to this session.
    @discardableResult
    public func commit(_ transaction: Transaction) async throws(AviaryError) -> [Transaction.Outcome] {
        try await client.commit(transaction)
    }

    /// Closes the session and deletes its ephemeral znodes atomically.
    ///
    /// - Throws: the same errors as `ZooKeeperClient.close`.
    public func close() async throws(AviaryError) { try await client.close() }

    /// Closes the session in the background.
    public func closeSoon() { client.closeSoon() }
}
