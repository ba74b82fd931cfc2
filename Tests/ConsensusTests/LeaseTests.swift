import Consensus
import CoreTypes
import Testing

/// How long writes wait for leases.
@Suite struct LeaseTests {
    /// The leader's wait for a lease of 120 ms: 25% more, plus 2 ms.
    private let wait: UInt64 = 152

    /// A cluster in which the third replica has just received a lease.
    private func leased(voters: [UInt8] = [1, 2, 3]) -> TimedCluster {
        var cluster = TimedCluster(voters: voters, lease: 120)
        cluster.pass(250)
        cluster.renewLease(at: 2)
        #expect(cluster.hasLease(2))
        return cluster
    }

    private func isVoteOfHolder(_ flight: Flight) -> Bool {
        if case .accepted = flight.message { flight.sender == identity(3) } else { false }
    }

    @Test("a holder that keeps up keeps its lease, and no write waits")
    func healthyHolder() {
        var cluster = leased()
        cluster.reader = 2
        for _ in 0..<30 {
            cluster.pass(10)
            #expect(cluster.write() == 0)
            #expect(cluster.hasLease(2))
        }
    }

    @Test("a crashed holder delays writes once, for the rest of its lease", arguments: [0, 39, 151] as [UInt64])
    func deadHolder(age: UInt64) {
        var cluster = leased()
        cluster.nodes[2].crash()
        cluster.pass(age)
        #expect(cluster.write() == wait - age)
        #expect(cluster.write() == 0)
    }

    @Test("a holder that never acknowledges gets one renewal, and then no lease for 25 lease durations")
    func muteHolder() {
        var cluster = leased()
        cluster.reader = 2
        cluster.isLost = isVoteOfHolder
        #expect(cluster.write() == 120 / 3 + wait)
        cluster.pass(25 * 120 - wait)
        #expect(!cluster.hasLease(2))
        #expect(cluster.write() == 0)
        cluster.pass(120 / 3 + 2)
        #expect(cluster.hasLease(2))
    }

    @Test("a last-moment renewal by a holder that never acknowledges nearly doubles a write's wait")
    func muteHolderAtWorst() {
        var cluster = leased()
        cluster.isLost = isVoteOfHolder
        cluster.step(0, .propose(.named("B")))
        cluster.pass(wait - 1)
        cluster.renewLease(at: 2)
        cluster.reader = 2
        cluster.pass(wait - 1)
        #expect(cluster.nodes[0].applied.isEmpty)
        cluster.pass(1)
        #expect(cluster.nodes[0].applied.count == 1)
    }

    @Test("a new leader waits once, after a crash or a leadership transfer", arguments: [false, true])
    func newLeader(isHandedOver: Bool) {
        var cluster = leased()
        if isHandedOver {
            cluster.step(0, .transferLeadership(ReplicaID(rawValue: 2)))
        } else {
            cluster.nodes[0].crash()
            cluster.step(1, .campaign)
        }
        #expect(cluster.write(at: 1) == wait)
        #expect(cluster.write(at: 1) == 0)
    }

    @Test("a standalone replica schedules the ticks that end its lease wait")
    func alone() {
        var cluster = TimedCluster(voters: [1], count: 1, lease: 120)
        #expect(cluster.write() == wait)
    }

    @Test("a new leader does not mistake a long lease wait for a stalled catch-up")
    func longLease() {
        var replica = SingleReplica(voters: [1: [1, 2, 3]], lease: 1_000)
        replica.receive(SingleReplica.accept(1, .of(1, 3), "A"), from: 3)
        let ballot = replica.lead()
        replica.receive(.promise(Promise(ballot: ballot, chosenThrough: 1, entries: [], unknown: [])), from: 3)
        replica.persistAll()
        replica.receive(.accepted(ballot: ballot, first: 1, last: 1), from: 2)
        replica.idle(through: 1_270)
        #expect(replica.core.promised == ballot)
        #expect(replica.core.chosenThrough == 1)
    }

    @Test("an observer with a lease acknowledges the end of a full window once it has applied enough")
    func observerAtFullWindow() {
        var cluster = leased(voters: [1, 2])
        cluster.nodes[2].applyLimit = Slot.none
        #expect(cluster.write((1...4).map { .number($0) }) == 0)
        cluster.step(0, .propose(.number(5)))
        cluster.nodes[2].applyLimit = nil
        cluster.nodes[2].applyChosen()
        cluster.pass(1)
        #expect(cluster.nodes[0].applied.count == 5)
    }

    @Test("no write waits for a holder that is about to become a voter")
    func holderGetsVote() {
        var cluster = leased(voters: [1, 2])
        #expect(cluster.write([.members(.of([1, 2, 3], lease: 120))]) == 0)
        #expect(cluster.nodes[0].applied.count == 4)
        #expect(cluster.write() == 0)
    }

    @Test("a replica that lags too far to use a lease does not request one")
    func farBehind() {
        var replica = SingleReplica(voters: [1: [1, 2, 3]], lease: 120)
        replica.receive(.chosen(ballot: .of(1, 2), through: 1), from: 2)
        #expect(replica.core.isLeaseDue)
        replica.receive(.chosen(ballot: .of(1, 2), through: 100), from: 2)
        #expect(replica.step(.renewLease(ReadToken(rawValue: 1))).messages.isEmpty)
    }
}
