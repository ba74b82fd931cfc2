public import AviaryCommon
package import CoreTypes
package import ZooKeeperWire

extension ZooKeeperClient: TransactionalStore {
    /// Opens a view on the connected server. Prefer `read`, which also closes the view.
    ///
    /// The view checks ACLs as they were at its zxid. It expires if the connection is lost.
    ///
    /// - Throws: `AviaryError`: `unsupported` if the server has no views; `tooLarge` if the client has 256 open views;
    ///   `timedOut`, `cancelled`, `closed`.
    public func openView() async throws(AviaryError) -> ReadView {
        if CallLimit.isOver { throw CallLimit.error("opening a view") }
        let outcome = await session.call(.openView, isRead: true, [])
        return ReadView(try RemoteView(outcome, session, chroot, owner: self), in: transactions.attempt)
    }

    /// Runs a serializable transaction. See `MetadataStore.write`.
    ///
    /// The closures of one client take turns, and their commits share syncs.
    /// The client needs read permission on every znode that the
    /// transaction touches, including the parent of a znode that it creates or deletes. Competing writers
    /// pause for a transaction that keeps conflicting.
    ///
    /// - Throws: the error that `body` throws, in which case nothing was written; or the errors of `openView` and `commit`.
    @discardableResult
    public nonisolated(nonsending) func write<Value>(
        _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        try await transactions.run(on: self, TransactionOptions(), body)
    }

    /// Runs a serializable transaction with options.
    ///
    /// - Throws: the errors of `write`; `conflict` at the retry limit.
    @discardableResult
    public nonisolated(nonsending) func write<Value>(
        _ options: TransactionOptions, _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        try await transactions.run(on: self, options, body)
    }
}

extension ZooKeeperClient: TransactionHost {
    package var dataByteCountMax: Int { options.requestByteCountMax }

    package func submitCommit(_ body: ByteBuilder) async throws(AviaryError) -> ResultBody? {
        // Apache ZooKeeper cannot decode a commit.
        guard views.areSupported, !CallLimit.isOver else { return nil }
        let outcome = await session.call(.multi, isRead: false, [UInt8](copying: body.bytes))
        if case .reply(.marshallingError, _, _) = outcome { return nil }
        return try outcome.body("transaction")
    }

    package func makeAttempt() -> any AttemptBackend { RemoteAttempt(self) }

    package func post(_ operation: OpCode, _ body: [UInt8]) {
        session.post(ClientCall(operation: operation, body: body) { _ in })
    }

    /// Has an enclosing transaction validate a direct read whose reply has no Stat. Call it before that read.
    func noteRead(_ aspect: OpenAttempt.Aspect, of path: String) async throws(AviaryError) {
        if let attempt = transactions.attempt { attempt.noteRead(aspect, of: path, try await statUnvalidated(path)) }
    }
}
