/// A store with read views and read-write transactions. `MetadataStore` and `ZooKeeperClient` conform.
public protocol TransactionalStore: CoordinationStore {
    /// Opens a view of the whole tree at its current zxid. Prefer `read`, which also closes the view.
    func openView() async throws(AviaryError) -> ReadView

    /// Runs a serializable transaction, and repeats it after a conflict.
    @discardableResult
    nonisolated(nonsending) func write<Value>(
        _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value

    /// Runs a serializable transaction with options.
    @discardableResult
    nonisolated(nonsending) func write<Value>(
        _ options: TransactionOptions, _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value
}

extension TransactionalStore {
    /// The default for a conforming type that has no options.
    ///
    /// - Throws: `unsupported` unless the options are the default ones.
    @discardableResult
    public nonisolated(nonsending) func write<Value>(
        _ options: TransactionOptions, _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        guard options == TransactionOptions() else {
            throw AviaryError(.unsupported, "\(Self.self) takes no transaction options; implement write(_:_:) for it")
        }
        return try await write(body)
    }

    /// Like `write`, and also returns the zxid of the commit. Without writes, that is a zxid at which the reads held.
    public nonisolated(nonsending) func writeReturningZxid<Value>(
        _ options: TransactionOptions = TransactionOptions(),
        _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> (value: Value, zxid: Int64) {
        let (value, transaction) = try await write(options) { (try await body($0), $0) }
        return (value, transaction.zxid)
    }

    /// Runs a closure that sees the whole tree at one zxid. Writes continue in the meantime.
    ///
    /// ```swift
    /// let (host, port) = try await store.read { view in
    ///     (try await view.get("/db/host").text, try await view.get("/db/port").text)
    /// }
    /// ```
    ///
    /// - Throws: the errors of `openView` and `sync`, or the error that `body` throws.
    public nonisolated(nonsending) func read<Value>(
        _ consistency: ReadConsistency = .local, _ body: nonisolated(nonsending) (ReadView) async throws -> Value
    ) async throws -> Value {
        let view = try await reading(consistency) { () throws(AviaryError) in try await openView() }
        defer { view.close() }
        return try await body(view)
    }

    /// Returns the result of a read, and then a new result whenever it changes.
    ///
    /// ```swift
    /// for try await names in store.observe({ try await $0.childNames(of: "/services") }) { print(names) }
    /// ```
    public func observe<Value: Equatable & Sendable>(
        _ body: @escaping @Sendable (ReadView) async throws -> Value
    ) -> ObservedValues<Value> {
        ObservedValues(store: self, body: body)
    }
}
