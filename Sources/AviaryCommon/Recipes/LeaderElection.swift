/// Elects one of several programs, or of several tasks, to do what only one may do.
///
/// ```swift
/// let election = LeaderElection(store, "/leader", name: "host-7")
/// try await election.run { term in
///     try await schedule(fencedBy: term)
/// }
/// ```
public struct LeaderElection: Sendable {
    private let lock: ZnodeLock
    private let name: String

    /// - Parameters:
    ///   - store: where the election is held.
    ///   - path: of the znode whose children are the candidates; made if it is missing.
    ///   - name: what others are told who leads.
    ///   - sessionTimeoutMilliseconds: how long nobody leads after a leader was killed.
    public init(_ store: some CoordinationStore, _ path: String, name: String, sessionTimeoutMilliseconds: Int = 10_000)
    {
        lock = ZnodeLock(store, path, sessionTimeoutMilliseconds: sessionTimeoutMilliseconds)
        self.name = name
    }

    /// Waits until this one leads, and runs a closure. When it returns another one leads, and so does this call.
    ///
    /// - Parameter body: gets a number that rises with each leader, for fencing. Its task is cancelled if the lead is lost; then
    ///   this one is a candidate again, and the closure is run anew when it leads the next time.
    /// - Throws: what `body` throws, and whatever keeps this one from being a candidate.
    public func run(_ body: @escaping @Sendable (_ term: Int64) async throws -> Void) async throws {
        while true {
            let holding = try await lock.acquire(text: name)
            if let result = await holding.runUnlessLost({ try await body($0.fencingNumber) }) {
                return try result.get()
            }
        }
    }

    /// Who leads, as far as this store knows; nil if nobody does.
    public func leader() async throws(AviaryError) -> String? { try await lock.holders().first }
}
