internal import CoreTypes
package import ZnodeTree
internal import ZooKeeperWire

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
