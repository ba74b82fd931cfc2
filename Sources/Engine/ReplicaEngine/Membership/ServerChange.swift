internal import CoreTypes
package import ZnodeTree
package import ZooKeeperWire

/// A requested change to the server list, from `reconfig`, `aviaryctl` or the library.
package struct ServerChange: Sendable {
    /// The servers to add or update and the policy settings to apply, as lines of a `ServerList`.
    package var joining: [String] = []
    /// The IDs of the servers to remove.
    package var leaving: [String] = []
    /// Whether to remove every server that is not in `joining`.
    package var replacesAll = false
    /// The version that the current list must have; nil for any version.
    package var fromVersion: UInt64?
    /// Whether to make the change even if the new voters have no healthy quorum.
    package var risksOutage = false
    /// Whether each entry must have an election port and a client port, as ZooKeeper's `reconfig` requires.
    package var needsAllPorts = false
    package var voterCountMin = 1

    package init(joining: [String] = [], leaving: [String] = []) {
        self.joining = joining
        self.leaving = leaving
    }
}

/// The reason why a change is rejected: an error code for the client, and a message for the operator.
package struct ServerChangeRefusal: Error {
    package var code: ErrorCode
    package var reason: String
    /// Whether the change becomes possible once the servers that are catching up have done so.
    package var awaitsCatchUp = false

    package init(_ code: ErrorCode, _ reason: String) {
        self.code = code
        self.reason = reason
    }
}

/// A validated change that is ready to be submitted.
package struct ServerChangePlan: Sendable {
    package let present: ServerList
    package let next: ServerList
    package let command: SetServersBody
    /// The servers in `next` that are up to date with the leader.
    let healthy: [ReplicaID]

    /// A description of the change's effects, one sentence per step.
    package var steps: [String] {
        var steps = next.servers.flatMap(steps)
        for entry in present.servers where next[entry.member.replica] == nil {
            steps.append("server \(entry.member.id) leaves, and sends its clients to the others")
        }
        let (before, after) = (present.policy.lines, next.policy.lines)
        steps += before.filter { !after.contains($0) }.map { "\($0) is removed" }
        steps += after.filter { !before.contains($0) }.map { "\($0) is set" }
        let (voters, quorumCount) = (next.voters, next.voters.count / 2 + 1)
        if present.voters.count == 1, voters.count > 1, voters.contains(present.voters[0]) {
            steps.append(
                """
                afterwards, the configuration of server \(present.voterIDs.listed) must list the other servers; a \
                dynamicConfigFile is updated automatically
                """
            )
        }
        let spare = voters.count(where: healthy.contains) - quorumCount
        let outlook = spare < 0 ? "too few of them are healthy" : "\(spare) of the healthy voters may fail"
        return steps + ["the voters will be \(next.voterIDs.listed): a write needs \(quorumCount), and \(outlook)"]
    }

    private func steps(for entry: ServerEntry) -> [String] {
        let (member, name) = (entry.member, "server \(entry.member.id)")
        let when = healthy.contains(member.replica) ? "" : " once it is running and has caught up"
        guard var former = present[member.replica] else {
            return ["\(name) joins" + (member.isObserver ? " as an observer" : ", and gets a vote\(when)")]
        }
        var steps: [String] = []
        if former.member.isObserver != member.isObserver {
            steps.append(member.isObserver ? "\(name) becomes an observer" : "\(name) gets a vote\(when)")
        }
        former.member.isObserver = member.isObserver
        if former.text != entry.text { steps.append("\(name) changes its address; restart it with: \(entry.text)") }
        return steps
    }
}
