/// Elects one leader among several programs or tasks, for work that must run in only one place.
///
/// ```swift
/// let election = LeaderElection(store, "/leader", name: "host-7")
/// try await election.lead { term in
///     try await term.set("/schedule", plan)
/// }
/// ```
public struct LeaderElection: Sendable {
    private let lock: ZnodeLock
    private let name: String

    /// Creates a candidate for an election.
    ///
    /// - Parameters:
    ///   - store: the store or client to use.
    ///   - path: the parent of the candidates' znodes, which is created if it is missing.
    ///   - name: this candidate's name, which `leader()` returns while it leads.
    ///   - sessionTimeoutMilliseconds: how long a dead leader keeps its role. An embedded cluster uses at least 1,000.
    public init(_ store: some CoordinationStore, _ path: String, name: String, sessionTimeoutMilliseconds: Int = 10_000)
    {
        lock = ZnodeLock(store, path, sessionTimeoutMilliseconds: sessionTimeoutMilliseconds)
        self.name = name
    }

    /// Waits until this candidate is elected, then runs a closure. When the closure returns, leadership passes on and
    /// this call returns.
    ///
    /// - Parameter body: receives the term, whose writes commit only while this candidate leads. If leadership is lost, its task is
    ///   cancelled and this candidate rejoins the election. The closure runs again when the candidate is next elected.
    /// - Throws: the error that `body` throws, or an error from joining the election.
    public func lead(_ body: @escaping @Sendable (_ term: ZnodeLock.Holding) async throws -> Void) async throws {
        while true {
            let holding = try await lock.acquire(text: name)
            if let result = await holding.runUnlessLost(body) { return try result.get() }
        }
    }

    /// Like `lead`, but the closure receives only the term's fencing token, which increases with each leader.
    public func run(_ body: @escaping @Sendable (_ term: Int64) async throws -> Void) async throws {
        try await lead { try await body($0.fencingToken) }
    }

    /// Returns the name of the current leader according to a local read, or nil if there is no leader.
    public func leader() async throws(AviaryError) -> String? { try await lock.holders().first }
}
