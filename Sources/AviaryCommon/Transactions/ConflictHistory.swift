/// The failed attempts of one transaction, and what follows from them.
struct ConflictHistory {
    private let retryLimit: Int?
    private(set) var count = 0
    /// The paths of the latest conflicts, oldest first.
    private(set) var paths: [[UInt8]] = []
    private var hasConflictedWithItself = false
    /// Whether the next view must include the commits in flight.
    var awaitsCommits = false
    var expiries = ViewExpiries()

    /// After this many conflicts, a transaction waits for its predecessors. They may fail in a way that the pipeline cannot
    /// predict, for example on a quota.
    private static let drainCount = 8
    /// The default retry limit of a split commit. It has too many reads for priority to protect.
    private static let splitRetryLimit = 8
    private static let pathCountMax = 256

    init(retryLimit: Int?) { self.retryLimit = retryLimit }

    /// Throws if the transaction must not run again.
    ///
    /// - Parameter isOwn: whether a direct write of its own closure caused the conflict.
    mutating func add(_ path: [UInt8], name: String, isOwn: Bool, isSplit: Bool) throws(AviaryError) {
        count += 1
        paths = paths.suffix(Self.pathCountMax - 1) + [path]
        if count >= Self.drainCount { awaitsCommits = true }
        // An idempotent write conflicts only once.
        if isOwn, exchange(&hasConflictedWithItself, with: true) {
            throw AviaryError(
                .badArguments,
                """
                \(name): the transaction cannot commit, because its closure changes this znode directly and then reads \
                it; the direct writes were applied; write through the transaction instead
                """)
        }
        guard let limit = retryLimit ?? (isSplit ? Self.splitRetryLimit : nil), count > limit else {
            return
        }
        let remedy = isSplit ? "move the direct reads out of the closure" : "shorten the closure"
        throw AviaryError(
            .conflict,
            """
            \(name): the transaction was not applied, because another writer changed this znode or its children, and \
            the retry limit of \(limit) is reached; try again, or \(remedy)
            """)
    }
}
