internal import ReplicaDirectory

/// Which servers of an ensemble together are certain to hold every acknowledged write.
package struct ZooKeeperQuorum: Equatable, Sendable {
    let voters: Set<Int>
    /// Whether groups, weights or an oracle let a minority acknowledge a write.
    let needsAll: Bool

    package init(voters: [Int], needsAll: Bool) { (self.voters, self.needsAll) = (Set(voters), needsAll) }

    /// Parses the contents of `/zookeeper/config`; nil if they list no voter.
    init?(configuration: [UInt8]) {
        let lines = String(decoding: configuration, as: UTF8.self).split(separator: "\n")
        let voters = lines.filter { $0.hasPrefix("server.") && !$0.prefix { $0 != ";" }.hasSuffix(":observer") }
            .compactMap { Int($0.dropFirst("server.".count).prefix { $0 != "=" }) }
        if voters.isEmpty { return nil }
        self.init(voters: voters, needsAll: lines.contains { $0.hasPrefix("group.") })
    }

    var size: Int { needsAll ? voters.count : voters.count / 2 + 1 }

    func require(_ servers: [Int]) throws(EngineError) {
        let present = voters.intersection(servers)
        if present.count >= size { return }
        let missing = voters.subtracting(present).sorted().map { "\($0)" }.joined(separator: ", ")
        throw EngineError(
            .stopped,
            "acknowledged writes could be missing: the tails of \(size) voters are needed, but there are only "
                + "\(present.count); add tails from the servers \(missing)")
    }
}
