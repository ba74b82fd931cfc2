import Clustering
import Consensus
import CoreTypes
import Logging
import PeerWire
import ReplicaEngine
import Testing

/// A member whose engine is never opened. It records the options that the engine would get.
private final class TestMember {
    struct NotOpened: Error {}

    let queues: PeerQueues
    let member: ClusterMember
    private(set) var founding: ReplicationOptions.BootstrapResult?
    private(set) var outcome: Result<ReplicaEngine, any Error>?
    private let opening: Opening

    private final class Opening {
        var founding: ReplicationOptions.BootstrapResult?
    }

    init(_ number: UInt8, of count: UInt8, in peers: InProcessPeers) throws {
        let opening = Opening()
        self.opening = opening
        let configured = try #require(
            ConfiguredMembers(voters: (1...count).map { ReplicaID(rawValue: $0) }, observers: []))
        let identity = ReplicaIdentity(
            replica: ReplicaID(rawValue: number), incarnation: Incarnation(Identifier128(high: 0, low: UInt64(number))))
        member = try ClusterMember(
            configured: configured, state: .awaitingBootstrap(identity), logger: Logger(label: "test")
        ) { options in
            opening.founding = options.founding
            throw NotOpened()
        }
        queues = PeerQueues(InProcessEndpoint(peers, replica: identity.replica)) {}
    }

    func start() throws {
        let isToConnect = member.prepare(queues) { [unowned self] in outcome = $0 }
        #expect(isToConnect)
        try queues.start(for: member)
        member.begin()
    }

    func step() {
        queues.deliver(to: member)
        founding = opening.founding
    }
}

@Suite("Cluster members connected in memory")
struct ClusterMemberTests {
    private func members(_ count: UInt8, _ peers: InProcessPeers) throws -> [TestMember] {
        try (1...count).map { try TestMember($0, of: count, in: peers) }
    }

    @Test("the bootstrap waits for every voter, and then the lowest one creates the record")
    func founding() throws {
        let peers = InProcessPeers()
        let members = try members(3, peers)
        for member in members.prefix(2) { try member.start() }
        for _ in 0..<4 { for member in members.prefix(2) { member.step() } }
        #expect(members[0].member.missingVoters == [ReplicaID(rawValue: 3)])
        #expect(members[0].member.isQuorumConnected)
        #expect(members.allSatisfy { $0.founding == nil })
        try members[2].start()
        for _ in 0..<4 { for member in members { member.step() } }
        let founding = try #require(members[0].founding)
        #expect(founding.membership.members.count == 3)
        #expect(founding.incarnation == members[0].member.identity.incarnation)
        #expect(members[0].outcome != nil, "told that it could not be opened")
        #expect(members[0].member.cluster == nil, "nothing is durable")
        for member in members { member.queues.stop() }
    }

    @Test("an isolated replica is disconnected, and reconnects when it rejoins")
    func isolation() throws {
        let peers = InProcessPeers()
        let members = try members(3, peers)
        peers.isolate(ReplicaID(rawValue: 1))
        for member in members { try member.start() }
        func connected() -> [[UInt8]] {
            for member in members { member.step() }
            return members.map { $0.member.connectedReplicas.map(\.rawValue) }
        }
        #expect(connected() == [[], [3], [2]])
        #expect(!members[0].member.isQuorumConnected)
        peers.rejoin(ReplicaID(rawValue: 1))
        #expect(connected() == [[2, 3], [1, 3], [1, 2]])
        members[2].queues.stop()
        #expect(connected().prefix(2) == [[2], [1]])
        #expect(throws: InProcessEndpoint.Taken.self) { try TestMember(1, of: 3, in: peers).start() }
        for member in members.prefix(2) { member.queues.stop() }
    }

    @Test("a peer whose inbox overflows is disconnected until the inbox has space")
    func overflow() throws {
        let peers = InProcessPeers()
        let members = try members(2, peers)
        for member in members { try member.start() }
        for member in members { member.step() }
        let message = ByteBuilder()
        let payload = [UInt8](repeating: 1, count: 1_000_000)
        PeerWire.append(.clock(count: 125_000), payload: payload.span.bytes, to: message)
        let (first, second) = (members[0], members[1])
        let peer = second.member.identity.replica
        var sentCount = 0
        while first.member.connectedReplicas == [peer], sentCount < 200 {
            let body = message.bytes
            first.queues.send(body, to: peer)
            first.queues.flush()
            first.step()
            sentCount += 1
        }
        #expect((100...104).contains(sentCount), "96 MiB of a million bytes each")
        #expect(first.member.connectedReplicas.isEmpty)
        first.step()
        #expect(first.member.connectedReplicas.isEmpty, "it would be too early")
        second.step()
        first.step()
        second.step()
        #expect(first.member.connectedReplicas == [peer])
        #expect(second.member.connectedReplicas == [first.member.identity.replica])
        for member in members { member.queues.stop() }
    }

    @Test("a message for a closed connection is not sent on the next one")
    func laterConnection() throws {
        let peers = InProcessPeers()
        let members = try members(2, peers)
        for member in members { try member.start() }
        for member in members { member.step() }
        let (first, second) = (members[0], members[1])
        // Neither member knows of the new connection yet.
        peers.isolate(ReplicaID(rawValue: 2))
        peers.rejoin(ReplicaID(rawValue: 2))
        let garbage = ByteBuilder()
        let noFacts: [UInt8] = [255, 255]
        PeerWire.append(.formation, payload: noFacts.span.bytes, to: garbage)
        func sendGarbage() {
            first.queues.send(garbage.bytes, to: second.member.identity.replica)
            first.queues.flush()
        }
        sendGarbage()
        second.step()
        first.step()
        // Had the garbage been delivered, the sender would have been disconnected.
        #expect(second.member.connectedReplicas == [first.member.identity.replica])
        #expect(first.member.connectedReplicas == [second.member.identity.replica])
        sendGarbage()
        second.step()
        second.step()
        #expect(second.member.connectedReplicas.isEmpty)
        for member in members { member.queues.stop() }
    }
}
