package import CoreTypes
internal import ReplicaEngine
internal import Synchronization
package import ZooKeeperWire

extension MetadataStore: TransactionalStore {
    /// Opens a view of the local replica at its current zxid. Prefer `read`, which also closes the view.
    ///
    /// - Throws: `AviaryError`: `closed`.
    /// - Complexity: O(1).
    public func openView() throws(AviaryError) -> ReadView {
        if isClosed.load(ordering: .acquiring) { throw .closed }
        let view = tree.withViewLock { viewLimits.open(in: &$0) }
        return ReadView(EmbeddedView(store: self, view: LocalView(view, of: tree)), in: driver.transactions.attempt)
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
    /// - Throws: the error that `body` throws, in which case nothing was written; or the errors of `commit`.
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

private struct EmbeddedView: ViewBackend {
    /// Retained, so that the store stays open.
    let store: MetadataStore
    let view: LocalView

    var zxid: Int64 { view.zxid }
    var history: Int64 { store.driver.history }
    var isRemote: Bool { false }

    func znode(at path: String, wantsData: Bool) throws(AviaryError) -> ViewedZnode? {
        try read(path) { path throws(ViewFailure) in try view.znode(at: path, wantsData: wantsData) }
    }

    func children(of path: String, in range: ChildRange) throws(AviaryError) -> ViewedPage {
        try read(path) { path throws(ViewFailure) in try view.children(of: path, in: range) }
    }

    /// The embedding program may read every child.
    func values(of path: String, in range: ChildRange) throws(AviaryError) -> ViewedPage {
        try children(of: path, in: range)
    }

    func values(of path: String, named names: ArraySlice<[UInt8]>) throws(AviaryError) -> [ViewedZnode?] {
        try read(path) { path throws(ViewFailure) in try view.children(of: path, named: names) }
    }

    func count(of path: String, in range: ChildRange) throws(AviaryError) -> (count: Int, resumeKey: [UInt8]?) {
        try read(path) { path throws(ViewFailure) in try view.count(of: path, in: range) }
    }

    func close() { view.close() }

    private func read<Value>(_ path: String, _ body: ([UInt8]) throws(ViewFailure) -> Value) throws(AviaryError)
        -> Value
    {
        do throws(ViewFailure) {
            return try body(Array(path.utf8))
        } catch {
            throw store.isClosed.load(ordering: .acquiring) ? .closed : AviaryError(error, path: path)
        }
    }
}
