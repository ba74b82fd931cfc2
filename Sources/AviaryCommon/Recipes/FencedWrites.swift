/// Writes that commit only while no conflicting holder can have the lock. The store checks that in the same transaction.
///
/// A write on the store itself has that check only within the closure of `withLock`, `withSharedLock` or `lead`, and its tasks.
extension ZnodeLock.Holding {
    /// Sets the data of a znode, unless the lock is lost or released.
    ///
    /// - Throws: `sessionExpired` if it is, and nothing was written; the errors of `CoordinationStore.commit`.
    public func set(_ path: String, _ data: [UInt8]?) async throws {
        try await transaction { $0.set(path, data) }
    }

    /// Sets the data of a znode to UTF-8 text, unless the lock is lost or released.
    public func set(_ path: String, _ text: String) async throws { try await set(path, Array(text.utf8)) }

    /// Builds a transaction, and commits it unless the lock is lost or released. It also works with Apache ZooKeeper.
    ///
    /// - Throws: the errors of `set`, or the error that `build` throws.
    @discardableResult
    public nonisolated(nonsending) func transaction(_ build: (inout Transaction) throws -> Void) async throws
        -> [Transaction.Outcome]
    {
        var own = Transaction()
        try build(&own)
        return try await Fence(paths: [path]).commit(own) { all throws(AviaryError) in try await store.commit(all) }
    }

    /// Like `TransactionalStore.write`, but commits only if the lock is neither lost nor released.
    ///
    /// - Throws: `sessionExpired` if it is, and nothing was written; the errors of `write`.
    @discardableResult
    public nonisolated(nonsending) func write<Value>(
        _ options: TransactionOptions = TransactionOptions(),
        _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        guard let store = store as? any TransactionalStore else {
            throw AviaryError(
                .unsupported, "\(type(of: store)) has no read-write transactions; use transaction instead")
        }
        return try await store.write(options) { transaction in
            try await Fence(paths: [path]).check(in: transaction)
            return try await body(transaction)
        }
    }
}
