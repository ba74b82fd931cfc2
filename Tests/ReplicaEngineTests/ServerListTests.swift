import Consensus
import CoreTypes
import PeerWire
import Testing

@testable import ReplicaDirectory
@testable import ReplicaEngine

@Suite("The list of servers")
struct ServerListTests {
    private static let golden = """
        server.1=zk1:2888:3888:participant;0.0.0.0:2181
        server.2=[::1]:2888:2888:participant
        server.10=10.0.0.3:1:1:observer;[::]:2
        aviary.group.east=1:2
        aviary.leaders=east:10
        aviary.neverLead=2
        aviary.leaseMilliseconds=250
        """

    @Test("user input is normalized to the stored format, which round-trips")
    func format() throws {
        let lines = [
            "aviary.leaseMilliseconds=250", "10=10.0.0.3:1:OBSERVER;[::]:2", "aviary.neverLead=2",
            "server.2=[::1]:2888",
            "aviary.leaders=east, 10", "1=zk1:2888:3888;2181", "aviary.group.east=1:2",
        ]
        let list = try ServerList([]).changed(by: ServerChange(joining: lines))
        #expect(String(decoding: list.text, as: UTF8.self) == Self.golden)
        #expect(try ServerList(Array((Self.golden + "\nversion=7").utf8), version: 7).lines == list.lines)
    }

    @Test("any list that one server accepts is parsed identically by the others")
    func damagedLines() throws {
        var generator = SplitMix64(seed: 18)
        let list = try ServerList(Array(Self.golden.utf8), version: 1)
        var takenCount = 0
        for _ in 0..<1_000 {
            var line = Array(try #require(list.lines.randomElement(using: &generator)))
            for _ in 0..<2 {
                let character = try #require("=:;[], \n\\é0a".randomElement(using: &generator))
                line[Int.random(in: line.indices, using: &generator)] = character
            }
            guard let next = try? list.changed(by: ServerChange(joining: [String(line)])) else { continue }
            takenCount += 1
            #expect(try ServerList(next.text, version: 1).lines == next.lines)
        }
        #expect(takenCount > 0)
        #expect(throws: ServerEntryError.self) { try list.changed(by: ServerChange(joining: ["3=h:1;[ ]:2"])) }
    }

    @Test("a membership without leases has the same encoding as in the first release")
    func membershipBytes() throws {
        let identity = ReplicaIdentity(
            replica: ReplicaID(rawValue: 7), incarnation: Incarnation(Identifier128(high: 3, low: 4)))
        var membership = try #require(Membership([Member(identity: identity, isVoter: true)]))
        let members: [UInt8] = [1, 7, 1, 3, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0]
        #expect(MembershipCodec.encode(membership) == [1] + members)
        membership.leaseMilliseconds = 258
        #expect(MembershipCodec.encode(membership) == [2] + members + [2, 1])
        #expect(MembershipCodec.decode([2] + members + [2, 1]) == membership)
        #expect(MembershipCodec.decode([2] + members + [2]) == nil)
    }

    @Test("a removed server becomes stale in an idle cluster, so that its clients do not wait forever")
    func removedServerBecomesStale() throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader?.engine)
        let removed = try #require(cluster.replicas.first { $0.engine !== leader }?.engine)
        var change = ServerChange()
        change.leaving = ["\(removed.options.replica.rawValue)"]
        leader.submit(try leader.plan(change))
        cluster.wait("the end of the grace period") { leader.cluster.isCutOff(removed.options.replica) }
        cluster.pass(milliseconds: 1_000)
        #expect(removed.appliedSlot == leader.appliedSlot)
        #expect(try #require(removed.unconfirmedMilliseconds) >= 1_000)
    }

    @Test("a removed server that cannot catch up learns of its removal, and serves again once it is added")
    func removedServerLags() throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader?.engine)
        let removed = try #require(cluster.replicas.first { $0.engine !== leader }?.engine)
        let own = removed.options.replica
        cluster.loses = { _, receiver, body in
            guard case .consensus(let message)? = try? PeerWire.decode(body.span.bytes).message else { return false }
            return receiver == own && message.carriedValue != nil
        }
        leader.submit(try leader.plan(ServerChange(leaving: ["\(own.rawValue)"])))
        cluster.wait("the report") { removed.outage(ageMax: 1_000)?.kind == .notMember }
        #expect(removed.listedServers == nil && !removed.isVoting)
        cluster.loses = { _, _, _ in false }
        leader.submit(try leader.plan(ServerChange(joining: ["\(own.rawValue)=h:9"])))
        cluster.wait("its vote", milliseconds: 10_000) { removed.isVoting && removed.outage(ageMax: 1_000) == nil }
        cluster.expectAgreement()
    }

    @Test("a server in neverLead serves within three seconds if no other server can be elected")
    func barredServerLeads() throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader?.engine)
        let barred = try #require(cluster.replicas.first { !$0.isServing })
        let (former, own) = (leader.options.replica, barred.identity.replica)
        leader.submit(try leader.plan(ServerChange(joining: ["aviary.neverLead=\(own.rawValue)"])))
        cluster.pass(milliseconds: 500)
        cluster.loses = { sender, receiver, body in
            if sender == former || receiver == former { return true }
            guard case .consensus(.preVote)? = try? PeerWire.decode(body.span.bytes).message else { return false }
            return sender != own
        }
        cluster.pass(milliseconds: 1_400)
        #expect(!barred.isServing)
        cluster.pass(milliseconds: 1_600)
        #expect(barred.isServing)
    }

    @Test("a replica that waits for a snapshot does not let a peer wait for its own")
    func noCircularWait() throws {
        let cluster = try TestCluster.changeable()
        let replica = try #require(cluster.replicas.first { !$0.isServing })
        let engine = try #require(replica.engine)
        replica.isMaintenanceHeld = true
        #expect(engine.maintenance.jobs.requestSnapshotForPeer() && engine.maintenance.jobs.isSnapshotComing())
        engine.storeFailed("test")
        #expect(engine.isInstalling && !engine.maintenance.jobs.isSnapshotComing())
    }

    @Test("a leader can be removed by a change that fills the list")
    func fullList() throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader?.engine)
        cluster.loses = { _, receiver, _ in receiver.rawValue > 3 }
        var change = ServerChange(joining: (4...Membership.memberCountMax + 1).map { "\($0)=h:\($0):observer" })
        change.leaving = ["\(leader.options.replica.rawValue)"]
        leader.submit(try leader.plan(change))
        cluster.wait("the end of the change") {
            leader.isLeftOut && cluster.replicas.allSatisfy { $0.engine?.changeInProgress == nil }
        }
        #expect(cluster.leader?.engine?.members.count == Membership.memberCountMax)
    }

    @Test("a departing server is not released until a quorum of the remaining voters has its chosen values")
    func release() throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader?.engine)
        let others = leader.voters.filter { $0 != leader.options.replica }
        cluster.loses = { _, receiver, body in
            guard case .consensus(let message)? = try? PeerWire.decode(body.span.bytes).message else { return false }
            return receiver == others[0] && message.carriedValue != nil
        }
        leader.submit(try leader.plan(ServerChange(leaving: ["\(others[1].rawValue)"])))
        cluster.pass(milliseconds: 1_500)
        #expect(leader.voters.count == 2 && leader.consensus.state.memberships.count == 1 && !leader.hasReleasedLeavers)
        cluster.loses = { _, _, _ in false }
        cluster.wait("the end of the change") { cluster.replicas.allSatisfy { $0.engine?.changeInProgress == nil } }
        #expect(cluster[others[1].rawValue].engine?.isLeftOut == true)
    }

    @Test("a leader that loses its vote before it has recovered transfers leadership")
    func removedDuringRecovery() throws {
        let cluster = try TestCluster.changeable()
        let first = try #require(cluster.leader)
        let leader = try #require(first.engine)
        let removed = try #require(cluster.replicas.first { $0 !== first })
        let firstSlotBefore = leader.cluster.newestFirstSlot
        // The last slot of the old membership stays open, and no later value reaches the removed server.
        cluster.loses = { _, receiver, body in
            guard case .consensus(let message)? = try? PeerWire.decode(body.span.bytes).message,
                leader.cluster.newestFirstSlot > firstSlotBefore
            else { return false }
            let boundary = leader.cluster.newestFirstSlot
            if case .accepted(let ballot, _, let last) = message {
                return ballot.replica == first.identity.replica && last >= boundary.previous
            }
            return receiver == removed.identity.replica && message.carriedValue.map { $0.0 >= boundary } == true
        }
        leader.submit(try leader.plan(ServerChange(leaving: ["\(removed.identity.replica.rawValue)"])))
        cluster.pass(milliseconds: 100)
        first.create("/inherited")
        cluster.settle()
        removed.engine?.campaign()
        cluster.settle()
        #expect(removed.engine?.consensus.isLeading == true && removed.engine?.consensus.state.mayVote == false)
        #expect(cluster.leader == nil)
        let withholding = cluster.loses
        cluster.loses = { $1 == removed.identity.replica && withholding($0, $1, $2) }
        cluster.wait("another leader") { cluster.leader != nil }
        #expect(first.has("/inherited"))
    }
}
