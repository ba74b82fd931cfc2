package import CoreTypes
internal import ReplicaEngine
internal import Synchronization
package import ZooKeeperWire

extension MetadataStore: TransactionalStore {
    /// Opens a view of the local replica at its current zxid. Prefer `read`, which also closes the view.
    ///
    /// - Throws: `AviaryError`: `closed`; `notReady` if the replica is too far behind.
    /// - Complexity: O(1).
    public func openView() throws(AviaryError) -> ReadView {
        if isClosed.load(ordering: .acquiring) { throw .closed }
        try driver.staleness?.check("a view")
        let view = LocalView(of: tree, viewLimits)
        return ReadView(EmbeddedView(owner: self, view: view, history: driver.history), in: driver.transactions.attempt)
    }

    /// Runs a serializable transaction, and returns after its writes are synced and applied.
    ///
    /// ```swift
    /// try await store.write { transaction in
    ///     guard let job = try await transaction.childNames(of: "/pending", limit: 1).first else { return }
    ///     try await transaction.create("/running/\(job)", transaction.get("/pending/\(job)").data)
    ///     try await transaction.delete("/pending/\(job)")
    /// }
    /// ```
    ///
    /// The closure runs again if another writer changed something that it read, so it must have no side effects. The
    /// closures of one store take turns, and their commits share syncs. See ``TransactionOptions``.
    ///
    /// Inside the closure, use the transaction, and do not wait for other work. A direct read of the store is validated at
    /// commit. A direct write that changes what the closure has read throws `badArguments`, as does a nested `write`.
    /// A value or a view from before the closure is not validated, so do not compute an update from it.
    ///
    /// - Throws: the error that `body` throws, or `cancelled`, in which cases nothing was written; or the errors of `commit`.
    @discardableResult
    public nonisolated(nonsending) func write<Value>(
        _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        try await driver.transactions.run(on: self, TransactionOptions(), body)
    }

    /// Runs a serializable transaction with options.
    ///
    /// - Throws: the errors of `write`; `conflict` at the retry limit.
    @discardableResult
    public nonisolated(nonsending) func write<Value>(
        _ options: TransactionOptions, _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        try await driver.transactions.run(on: self, options, body)
    }
}

extension MetadataStore: TransactionHost {
    package var transactions: TransactionScheduler { driver.transactions }
    package var dataByteCountMax: Int { options.dataByteCountMax }

    package func submitCommit(_ body: ByteBuilder) async throws(AviaryError) -> ResultBody? {
        let outcome = try await submit(.multi, "transaction", in: own) { $0.append(body.bytes) }
        if case .applied(.marshallingError, _) = outcome { return nil }
        return try outcome.body(of: "transaction")
    }

    package func growthByteCountMax() async -> Int? { try? await onEngine { engine, _ in engine.growthByteCountMax } }

    package func makeAttempt() throws(AviaryError) -> any AttemptBackend {
        if isClosed.load(ordering: .acquiring) { throw .closed }
        return EmbeddedAttempt(self)
    }

    package func post(_ operation: OpCode, _ body: [UInt8]) {
        _ = driver.perform { [own] engine, gateway in
            let completion = TrackedWrite().completion(resuming: nil)
            let request = WriteRequest(kind: operation.rawValue, session: own, bytes: 0..<0, completion: completion)
            gateway.submit(request, body: body.span.bytes, to: engine)
        }
    }
}
