import Consensus
import CoreTypes
import PeerWire
import Testing

@testable import ReplicaEngine

@Suite("Two data directories with one server ID")
struct DuplicateServerTests {
    private let cluster: TestCluster
    private let leader: TestReplica
    private let voter: TestReplica
    /// The identity that `voter` gets when it is wiped.
    private let other: ReplicaIdentity

    init() throws {
        let cluster = try TestCluster.changeable()
        self.cluster = cluster
        leader = try #require(cluster.leader)
        voter = try #require(cluster.replicas.first { !$0.isServing })
        var other = voter.identity
        other.incarnation.value.high += 1
        self.other = other
    }

    private func start(_ replica: TestReplica) throws {
        try replica.start(now: cluster.now)
        for peer in cluster.replicas where peer !== replica {
            peer.engine?.peerConnected(replica.identity.replica)
            replica.engine?.peerConnected(peer.identity.replica)
        }
    }

    private var votesEverywhere: Bool {
        cluster.replicas.allSatisfy {
            $0.engine?.activeMemberships.allSatisfy { $0.voterIndex(of: voter.identity) != nil } == true
        }
    }

    @Test("a refused duplicate gets no vote, even after all servers have crashed, but the next empty directory does")
    func refusedDuplicate() throws {
        // One refusal by a follower is enough.
        cluster.replicas.first { $0 !== leader && $0 !== voter }?.engine?.peerRefused(asDuplicate: other)
        cluster.pass(milliseconds: 100)
        #expect(leader.engine?.refusal(of: other, as: ServerID(other.replica))?.contains("empty data") == true)
        for replica in cluster.replicas { replica.crash() }
        voter.wipe()
        #expect(voter.identity == other)
        for replica in cluster.replicas { try start(replica) }
        cluster.pass(milliseconds: 4_000)
        #expect(cluster.leader?.engine?.hasVoted(other) == false)
        voter.wipe()
        try start(voter)
        cluster.wait("the readmission", milliseconds: 10_000) { votesEverywhere }
    }

    @Test("a replacement that is refused for a dead server's connection still gets the vote")
    func refusedForDeadConnection() throws {
        voter.wipe()
        leader.engine?.peerRefused(asDuplicate: other)
        cluster.pass(milliseconds: 100)
        try start(voter)
        cluster.wait("the readmission", milliseconds: 10_000) { votesEverywhere }
    }

    @Test("displaced directories vote again, although they were refused while their successor ran")
    func displaced() throws {
        var shelf: [TestReplica.Directory] = []
        for _ in 0..<3 {
            shelf.append(voter.setAside())
            voter.wipe()
            try start(voter)
            cluster.wait("the replacement", milliseconds: 10_000) { votesEverywhere }
        }
        // The second one is neither an initial member nor in the previous membership.
        for directory in shelf.prefix(2).reversed() {
            leader.engine?.peerRefused(asDuplicate: directory.identity)
            cluster.pass(milliseconds: 100)
            voter.use(directory)
            try start(voter)
            cluster.wait("the readmission", milliseconds: 10_000) { votesEverywhere }
        }
        cluster.replicas.first { $0 !== leader && $0 !== voter }?.crash()
        leader.create("/after")
        cluster.wait("a write that needs its vote") { voter.has("/after") }
        cluster.expectAgreement()
    }

    @Test("an old image of a displaced directory is recognized")
    func oldImage() throws {
        let image = voter.setAside()
        try start(voter)
        leader.create("/forgotten")
        cluster.pass(milliseconds: 1_500)
        voter.wipe()
        try start(voter)
        cluster.wait("the replacement", milliseconds: 10_000) { votesEverywhere }
        voter.use(image)
        try start(voter)
        cluster.settle()
        #expect(voter.engine?.stopReason?.contains("old copy") == true)
    }

    @Test("the file of the peers has a fixed format in version 2, and any flipped bit is detected")
    func peersFile() {
        func directory(_ number: UInt8) -> ReplicaIdentity {
            ReplicaIdentity(
                replica: ReplicaID(rawValue: number), incarnation: Incarnation(Identifier128(high: 1, low: 2)))
        }
        let position = SyncedPosition(
            incarnation: directory(2).incarnation, promised: Ballot(round: 3, replica: ReplicaID(rawValue: 4)),
            slot: Slot(rawValue: 5))
        var file = PeersFile()
        file.earlier = [.init(replica: directory(2).replica, position: position)]
        (file.formerVoters, file.duplicates) = ([directory(6)], [directory(7)])
        let golden = """
            aviary-peers 2
            earlier 2 00000000000000010000000000000002 3 4 5
            voted 6 00000000000000010000000000000002
            duplicate 7 00000000000000010000000000000002
            crc32c e8b92b1e

            """
        #expect(file.text == golden && PeersFile(golden) == file)
        for offset in 0..<golden.utf8.count {
            var bytes = Array(golden.utf8)
            bytes[offset] ^= 1
            #expect(PeersFile(String(decoding: bytes, as: UTF8.self)) == nil)
        }
    }
}
