/// The options of one call of `TransactionalStore.write`.
public struct TransactionOptions: Hashable, Sendable {
    /// How many times the closure may run again after a conflict, or nil for no limit. Beyond it, `write` throws `conflict`.
    /// For a closure with more direct reads than fit in a commit, nil means 8.
    public var retryLimit: Int?
    /// How long the closure may hold the transaction lock while others wait, up to the lifetime of a view. It then loses
    /// the lock, and runs concurrently with them. With zero, it does not take the lock.
    public var lockMilliseconds: Int

    /// Creates options.
    public init(retryLimit: Int? = nil, lockMilliseconds: Int = 100) {
        self.retryLimit = retryLimit
        self.lockMilliseconds = lockMilliseconds
    }

    /// Runs the closure concurrently with all others. That is faster for a client whose transactions rarely touch the same znodes.
    public static let concurrent = TransactionOptions(lockMilliseconds: 0)
}
