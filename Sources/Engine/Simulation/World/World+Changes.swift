internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ReplicaEngine

/// Somebody changes the list of servers, at any replica, whether the last change is complete or not.
///
/// All replicas run and have clients all the time, members or not: whoever answers must answer rightly. In every second world any
/// number may vote, and no disk is damaged or lost; in the others at least three are to vote, and one copy of anything may be.
extension World {
    func changeServers() {
        guard phase == .safety else { return }
        schedule(.change, after: generator.around([50_000, 500_000, 2_000_000][generator.index(3)]))
        let asked = replicas[generator.index(replicas.count)]
        guard let engine = asked.engine, !asked.isPaused, let plan = try? engine.plan(drawChange()) else { return }
        tellStory("replica \(asked.id.rawValue) is asked for \(plan.next.lines)")
        counters.changesAsked += 1
        asked.setClocks(now)
        engine.submit(plan)
        dueTurnEnd(asked)
    }

    private func drawChange() -> ServerChange {
        let countMin = options.mayVoteAlone ? 1 : 3
        let voterCount = countMin + generator.index(replicas.count - countMin + 1)
        let drawn = replicas.shuffled(using: &generator)
        var change = ServerChange()
        change.replacesAll = true
        change.risksOutage = generator.oneIn(4)
        for (index, replica) in drawn.enumerated() where index < voterCount || generator.oneIn(2) {
            change.joining.append(replica.entry(isObserver: index >= voterCount).text)
        }
        for key in [ClusterPolicy.leadersKey, ClusterPolicy.neverLeadKey] {
            change.joining.append("\(key)=" + (generator.oneIn(3) ? "\(1 + generator.index(replicas.count))" : ""))
        }
        change.joining.append("\(ClusterPolicy.leaseKey)=\([0, 0, 100, 400][generator.index(4)])")
        return change
    }

    /// Whether a replica that has applied all that anybody has says that the last change is complete.
    var isChangeComplete: Bool {
        replicas.contains { $0.engine?.appliedSlot == agreement.highestSlot && $0.engine?.changeUnderWay == nil }
    }

    /// Every replica starts as a member.
    func wasRemoved(_ replica: SimulatedReplica, by engine: ReplicaEngine) -> Bool {
        engine.listedServers.map { $0[replica.id] == nil } ?? false
    }

    /// Counts what was changed, when its slot is applied for the first time.
    func noteVoters(of engine: ReplicaEngine) {
        knownServers = engine.listedServers
        guard engine.voters != knownVoters else { return }
        if !knownVoters.isEmpty { counters.votersChanged += 1 }
        knownVoters = engine.voters
        for replica in replicas where knownVoters == [replica.id] { replica.hasVotedAlone = true }
        tellStory("the voters are to be \(knownVoters.listed)")
    }

    // MARK: Bugs

    /// - Returns: whether the message is to go its way, too.
    func tamperWithChanges(_ body: [UInt8], from replica: SimulatedReplica, to receiver: ReplicaID) -> Bool {
        guard let mutant = options.mutant, let engine = replica.engine,
            case .consensus(let message)? = decode(body)?.message
        else { return true }
        switch (mutant, message) {
        case (.learnerVotes, .accepted) where !engine.voters.contains(replica.id):
            for voter in replicas where voter.id != receiver && engine.voters.contains(voter.id) {
                transmit(body, from: voter, to: receiver)
            }
        case (.leaseUnnoted, .askLease(let token, let ballot)):
            let lease = Message.lease(token: token, ballot: ballot, floor: engine.appliedSlot)
            transmit(encode(.consensus(lease), payload: []), from: replicas[Int(receiver.rawValue) - 1], to: replica.id)
            return false
        default: break
        }
        return true
    }
}
