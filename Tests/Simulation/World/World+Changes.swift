internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ReplicaEngine

/// Reconfigures the server list through a random replica, whether or not the previous change is complete.
///
/// All replicas, members or not, keep running and have clients, and every reply must be correct. In half of the runs
/// any number of servers may vote, and no log is corrupted or lost. In the others each list has at least three voters,
/// and one copy of any data may be damaged.
extension World {
    func changeServers() {
        guard phase == .safety else { return }
        schedule(.change, after: generator.around([50_000, 500_000, 2_000_000][generator.index(3)]))
        let asked = replicas[generator.index(replicas.count)]
        guard let engine = asked.engine, !asked.isPaused, let plan = try? engine.plan(drawChange()) else { return }
        logEvent("replica \(asked.id.rawValue) is asked to reconfigure to \(plan.next.lines)")
        counters.changesAsked += 1
        asked.setClocks(now)
        engine.submit(plan)
        scheduleIterationEnd(asked)
    }

    private func drawChange() -> ServerChange {
        let countMin = options.mayHaveSoleVoter ? 1 : 3
        let countMax = options.situation?.needsSoleVoter == true ? countMin : replicas.count
        let voterCount = countMin + generator.index(countMax - countMin + 1)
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

    /// Whether a replica that has applied every slot so far reports that the last change of the server list is
    /// complete.
    var isChangeComplete: Bool {
        replicas.contains { $0.engine?.appliedSlot == agreement.highestSlot && $0.engine?.changeInProgress == nil }
    }

    /// Whether `engine` has a server list that omits `replica`. Every replica starts as a member, so a missing entry
    /// means that the replica was removed.
    func wasRemoved(_ replica: SimulatedReplica, by engine: ReplicaEngine) -> Bool {
        engine.listedServers.map { $0[replica.id] == nil } ?? false
    }

    /// Records the current server list and voters, and counts a change of voters. Called when a slot is applied for the
    /// first time by any replica.
    func noteVoters(of engine: ReplicaEngine) {
        knownServers = engine.listedServers
        guard engine.voters != knownVoters else { return }
        if !knownVoters.isEmpty { counters.votersChanged += 1 }
        knownVoters = engine.voters
        for replica in replicas where knownVoters == [replica.id] { replica.wasSoleVoter = true }
        logEvent("the voters change to \(knownVoters.listed)")
    }

    // MARK: Mutants

    /// Injects the bugs `learnerVotes` and `leaseUnnoted` by forging messages when a replica sends `body`.
    ///
    /// - Returns: whether the original message should also be sent.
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
