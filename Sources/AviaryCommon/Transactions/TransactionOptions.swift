/// The options of one call of `TransactionalStore.write`.
public struct TransactionOptions: Hashable, Sendable {
    /// How often the closure may run again after a conflict, or nil for no limit. Beyond it, `write` throws `conflict`.
    public var retryLimit: Int?
    /// How long the other transactions of the store or client wait for this closure, up to the lifetime of a view. A
    /// slower closure continues beside them, and can conflict with them. With zero, it does not wait for them either.
    public var turnMilliseconds: Int

    /// Creates options.
    public init(retryLimit: Int? = nil, turnMilliseconds: Int = 100) {
        self.retryLimit = retryLimit
        self.turnMilliseconds = turnMilliseconds
    }

    /// Runs the closure beside all others. That is faster for a client whose transactions rarely touch the same znodes.
    public static let concurrent = TransactionOptions(turnMilliseconds: 0)
}
