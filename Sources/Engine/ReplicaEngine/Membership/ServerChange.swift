internal import CoreTypes
package import ZnodeTree
package import ZooKeeperWire

/// What somebody wants of the list of servers, by `reconfig`, `aviaryctl` or the library.
package struct ServerChange: Sendable {
    /// Lines of a `ServerList`.
    package var joining: [String] = []
    /// Numbers.
    package var leaving: [String] = []
    /// Whoever is not among `joining` leaves.
    package var replacesAll = false
    /// Of the list that is to be changed; nil for any.
    package var fromVersion: UInt64?
    /// It is made though those who are to vote are no healthy quorum.
    package var risksOutage = false
    /// What ZooKeeper asks of its clients.
    package var needsAllPorts = false
    package var voterCountMin = 1

    package init(joining: [String] = [], leaving: [String] = []) {
        self.joining = joining
        self.leaving = leaving
    }
}

/// Why the list is not changed: what a client is told, and what a person.
package struct ServerChangeRefusal: Error {
    package var code: ErrorCode
    package var reason: String

    package init(_ code: ErrorCode, _ reason: String) {
        self.code = code
        self.reason = reason
    }
}

/// A change that was judged, and can be submitted.
package struct ServerChangePlan: Sendable {
    package let present: ServerList
    package let next: ServerList
    package let command: SetServersBody
    /// Those of `next` that keep up with the leader.
    let healthy: [ReplicaID]

    /// What will happen, a sentence each.
    package var steps: [String] {
        var steps = next.servers.flatMap(steps)
        for entry in present.servers where next[entry.member.replica] == nil {
            steps.append("server \(entry.member.id) leaves, and sends its clients to the others")
        }
        let (before, after) = (present.policy.lines, next.policy.lines)
        steps += before.filter { !after.contains($0) }.map { "\($0) ends" }
        steps += after.filter { !before.contains($0) }.map { "\($0) begins" }
        let (voters, quorumCount) = (next.voters, next.voters.count / 2 + 1)
        if present.voters.count == 1, voters.count > 1, voters.contains(present.voters[0]) {
            steps.append(
                "the configuration of server \(present.voterIDs.listed) must name the others afterwards, as a dynamicConfigFile will"
            )
        }
        let spare = voters.count(where: healthy.contains) - quorumCount
        let outlook = spare < 0 ? "too few of them are healthy" : "\(spare) of those that are healthy now may fail"
        return steps + ["the voters will be \(next.voterIDs.listed): a write needs \(quorumCount), and \(outlook)"]
    }

    private func steps(for entry: ServerEntry) -> [String] {
        let (member, name) = (entry.member, "server \(entry.member.id)")
        let when = healthy.contains(member.replica) ? "" : " when it is there and has caught up"
        guard var former = present[member.replica] else {
            return ["\(name) joins" + (member.isObserver ? " as an observer" : ", and gets a vote\(when)")]
        }
        var steps: [String] = []
        if former.member.isObserver != member.isObserver {
            steps.append(member.isObserver ? "\(name) becomes an observer" : "\(name) gets a vote\(when)")
        }
        former.member.isObserver = member.isObserver
        if former.text != entry.text { steps.append("\(name) moves; restart it there: \(entry.text)") }
        return steps
    }
}
