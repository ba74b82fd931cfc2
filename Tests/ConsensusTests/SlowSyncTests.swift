import Consensus
import CoreTypes
import Testing

/// A slow sync must not be mistaken for a failure.
@Suite struct SlowSyncTests {
    private func leaders(of cluster: TimedCluster) -> [Int] {
        cluster.nodes.indices.filter { cluster.nodes[$0].core?.isServing == true }
    }

    /// A cluster whose leader has just been cut off. The others' syncs take these times.
    private func leaderless(syncs: [UInt64]) -> TimedCluster {
        let count = UInt8(syncs.count + 1)
        var cluster = TimedCluster(voters: Array(1...count), count: count, lease: 0)
        for (index, milliseconds) in syncs.enumerated() { cluster.syncMilliseconds[index + 1] = milliseconds }
        cluster.isLost = { $0.sender.replica.rawValue == 1 || $0.receiver.rawValue == 1 }
        return cluster
    }

    @Test(
        "an election takes the timeout and at most three of the slowest syncs",
        arguments: [
            [500, 500], [0, 3_000], [3_000, 0], [3_000, 3_000], [0, 0, 1_000, 1_000], [400, 900, 1_400, 1_900],
        ])
    func election(syncs: [UInt64]) {
        var cluster = leaderless(syncs: syncs)
        cluster.pass(700 + 3 * (syncs.max() ?? 0))
        #expect(leaders(of: cluster).count == 1)
    }

    @Test("a candidate whose disk has stalled does not hold up a quorum of fast ones")
    func stalledCandidate() {
        var cluster = leaderless(syncs: [1_000_000, 0, 0, 0])
        cluster.step(1, .campaign)
        cluster.pass(700)
        #expect(leaders(of: cluster).count == 1)
    }

    @Test("a campaign needs no support from voters that cannot promise yet")
    func joiningVoter() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 5: [1, 2, 3, 4]])
        replica.step(.campaign)
        replica.persistAll()
        let ballot = replica.core.promised
        for step: UInt64 in 1...30 {
            replica.step(.tick(Tick(rawValue: 100 * step)))
            replica.receive(.preVoteReply(ballot: ballot, isGranted: false, promised: ballot), from: 2)
        }
        #expect(replica.core.roleState == .candidate(ballot))
    }

    @Test("a candidate gives up when no quorum answers")
    func isolatedCandidate() {
        var cluster = leaderless(syncs: [0, 0])
        cluster.step(0, .campaign)
        cluster.pass(700)
        #expect(cluster.nodes[0].core?.roleState == .follower(leader: .none, ballot: .of(2, 1)))
    }

    @Test("the leader keeps writing until a successor with a slow disk takes over")
    func slowSuccessor() {
        var cluster = TimedCluster(lease: 0)
        cluster.syncMilliseconds[1] = 2_000
        cluster.step(0, .transferLeadership(ReplicaID(rawValue: 2)))
        #expect(cluster.write() < 500)
        cluster.pass(2_000)
        #expect(leaders(of: cluster) == [1])
    }

    @Test("a transfer waits for the proposals in flight on slow disks")
    func slowDrain() {
        var cluster = TimedCluster(lease: 0)
        cluster.syncMilliseconds = [0: 700, 1: 700, 2: 700]
        cluster.step(0, .propose(.named("A")))
        cluster.step(0, .transferLeadership(ReplicaID(rawValue: 3)))
        cluster.pass(3_600)
        #expect(leaders(of: cluster) == [2])
    }

    @Test("repeated prepares queue one promise behind a stalled disk")
    func onePromise() {
        var replica = SingleReplica()
        let prepare = Message.prepare(ballot: .of(3, 2), firstSlot: 1)
        #expect((0..<3).map { _ in replica.receive(prepare, from: 2).messages.count } == [1, 0, 0])
        replica.persistAll()
        #expect(replica.receive(prepare, from: 2).messages.count == 1)
    }

    @Test("copies of a large value back off while the followers sync it")
    func largeCopies() {
        var cluster = TimedCluster(lease: 0)
        cluster.syncMilliseconds = [1: 10_000, 2: 10_000]
        var count = 0
        cluster.isLost = { flight in
            if case .accept = flight.message, flight.receiver.rawValue == 2 { count += 1 }
            return false
        }
        cluster.step(0, .propose(ValueDescriptor(byteCount: 8 << 20, checksum: 1, commandCount: 1)))
        cluster.pass(6_000)
        #expect(count == 4)
    }

    @Test("a leader sends no second copy of a value that waits on a busy link", arguments: [false, true])
    func fetchInTransit(isBusy: Bool) {
        var leader = SingleReplica()
        let ballot = leader.lead()
        leader.idle(through: 50)
        leader.step(.propose(.named("A")))
        leader.persistAll()
        leader.receive(.accepted(ballot: ballot, first: 1, last: 1), from: 2)
        if isBusy { leader.step(.transferProgressed(.outgoing, with: ReplicaID(rawValue: 3))) }
        #expect(leader.receive(.fetch(first: 1, last: 1), from: 3).serve.isEmpty == isBusy)
    }
}
