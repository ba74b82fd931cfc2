import Consensus
import CoreTypes

/// Membership changes in the simulation.
extension Simulation {
    /// The minimum number of voters. A corrupt or lost disk is survivable only with at least two other voters.
    private var voterCountMin: Int { options.damagePeriod + options.wipePeriod > 0 ? 3 : 1 }

    /// Picks a new target set of voters, and possibly a new lease duration.
    mutating func wantOtherVoters() {
        let count = voterCountMin + Int(draw(UInt64(nodes.count - voterCountMin + 1)))
        wantedVoters = nodes.map(\.replica).shuffled(using: &generator).prefix(count).sorted()
        guard options.leaseMilliseconds > 0, draw(2) == 0 else { return }
        wantedLeaseMilliseconds = draw(4) == 0 ? 0 : UInt16(20 + draw(300))
    }

    /// Sends each replica's progress report to all the others once a second, as the engine does.
    mutating func sendProgressReports() {
        let index = Int(now.rawValue % 1_000 / 100)
        guard now.rawValue % 100 == 0, index < nodes.count, let core = nodes[index].core else { return }
        for peer in nodes.indices where peer != index && !isBlocked[index][peer] {
            nodes[peer].step(.peerReportedChosen(through: core.appliedThrough, from: nodes[index].replica))
            collect(peer)
        }
    }

    /// Lets a serving leader propose the next step towards the target voters.
    mutating func changeMembers(_ index: Int) {
        guard let core = nodes[index].core, core.isServing, let present = core.memberships.last?.membership else {
            return
        }
        let next: Membership?
        if options.isHasty, isLossy {
            next = draw(10) == 0 ? hastyMembers() : nil
        } else {
            guard core.memberships.count == 1 else { return }
            next = nextMembers(from: present, leader: index)
            if next == present, !wantedVoters.contains(nodes[index].replica) {
                nodes[index].step(.transferLeadership(.none))
                return
            }
        }
        guard let next, next != present, nodes[index].step(.propose(.members(next))) != nil else { return }
        if next.leaseMilliseconds != present.leaseMilliseconds { counts.leaseChanges += 1 }
        counts.memberChanges += 1
    }

    /// A membership with new random voters, regardless of their progress. Each other replica is either an observer or
    /// omitted.
    private mutating func hastyMembers() -> Membership? {
        wantOtherVoters()
        let wanted = wantedVoters
        let members = nodes.compactMap { node in
            let isVoter = wanted.contains(node.replica)
            return isVoter || draw(2) == 0 ? Member(identity: node.configuration.identity, isVoter: isVoter) : nil
        }
        return Membership(members, leaseMilliseconds: wantedLeaseMilliseconds)
    }

    /// The next membership as the engine would choose it. A replica gets a vote once it has caught up, and the leader
    /// keeps its own vote until another replica leads.
    private func nextMembers(from present: Membership, leader: Int) -> Membership? {
        let applied = nodes[leader].applied.count
        var (members, readyCount) = ([Member](), 0)
        for (index, node) in nodes.enumerated() {
            let former = present.index(of: node.replica).map { present.members[$0] }
            var member = Member(identity: former?.identity ?? node.configuration.identity, isVoter: false)
            let isConnected = index == leader || node.isUp && !isBlocked[index][leader] && !isBlocked[leader][index]
            let isWanted = wantedVoters.contains(node.replica)
            if isWanted || index == leader {
                member.isVoter = former?.isVoter ?? false
                if !member.isVoter, isConnected {
                    guard node.applied.count + 16 >= applied else { return nil }
                    member = Member(identity: node.configuration.identity, isVoter: true)
                }
                if isConnected, isWanted { readyCount += 1 }
            }
            members.append(member)
        }
        guard readyCount > wantedVoters.count / 2, members.count(where: \.isVoter) >= voterCountMin else { return nil }
        return Membership(members, leaseMilliseconds: wantedLeaseMilliseconds)
    }

    /// Whether the voters are the target ones, each in its current incarnation.
    var areMembersSettled: Bool {
        nodes.allSatisfy { node in
            guard let newest = node.core?.memberships.last?.membership else { return false }
            guard options.isChanging else {
                return newest.members.contains { $0.identity == node.configuration.identity }
            }
            let isVoter = newest.voterIndex(of: node.configuration.identity) != nil
            return newest.voters == wantedVoters && isVoter == wantedVoters.contains(node.replica)
        }
    }
}
