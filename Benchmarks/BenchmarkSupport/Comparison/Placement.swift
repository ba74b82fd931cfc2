/// Selects the replicas that the load generator connects to.
package enum Placement: String, Sendable, CaseIterable {
    /// All replicas round-robin, starting with the leader. A single connection therefore goes to the leader.
    case spread
    case leader
    case followers

    /// Returns the addresses to distribute connections over. Returns nil unless one replica leads and all others
    /// follow, or if a follower is needed and there is none.
    ///
    /// - Parameter states: the state that each replica reports, in the order of `addresses`.
    package func choose(among addresses: [ServerAddress], states: [String]) -> [ServerAddress]? {
        let known = Array(zip(addresses, states))
        let leaders = known.filter { $0.1 == "leader" }.map(\.0)
        let followers = known.filter { $0.1 == "follower" }.map(\.0)
        guard leaders.count == 1, leaders.count + followers.count == addresses.count else { return nil }
        switch self {
        case .spread: return leaders + followers
        case .leader: return leaders
        case .followers: return followers.isEmpty ? nil : followers
        }
    }
}
