import CoreTypes
import PeerWire
import Testing
import ZnodeTree

@testable import Consensus
@testable import ReplicaEngine

@Suite("Ordinary accidents")
struct OutageTests {
    @Test("repeated stalls of the network raise the election timeout, and it falls again")
    func stallsRaiseTheTimeout() throws {
        let cluster = try TestCluster.serving()
        func stall(_ milliseconds: UInt64, count: Int) {
            for _ in 0..<count {
                cluster.loses = { _, _, _ in true }
                cluster.pass(milliseconds: milliseconds)
                cluster.loses = { _, _, _ in false }
                cluster.pass(milliseconds: 100)
            }
        }
        var timeouts: [UInt64?] { cluster.replicas.map { $0.engine?.consensus.state.electionTimeoutMilliseconds } }
        let ballot = cluster.leader?.engine?.consensus.state.promised
        stall(300, count: 1)
        #expect(timeouts == [400, 400, 400])
        stall(300, count: 2)
        stall(500, count: 3)
        stall(900, count: 3)
        #expect(timeouts == [1_600, 1_600, 1_600])
        #expect(cluster.leader?.engine?.consensus.state.promised == ballot)
        cluster.pass(milliseconds: 30_000)
        #expect(timeouts == [400, 400, 400])
    }

    @Test("a leadership transfer to a replica that lags far behind does not pause writes")
    func transferToLaggard() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let laggard = try #require(cluster.replicas.first { $0 !== leader }).identity.replica
        cluster[laggard.rawValue].engine?.peerConnected(leader.identity.replica)
        cluster.loses = { _, receiver, body in
            guard case .consensus(let message)? = try? PeerWire.decode(body.span.bytes).message else { return false }
            return receiver == laggard && message.carriedValue != nil
        }
        for number in 0...(leader.engine?.consensus.state.configuration.membershipDelaySlotCount ?? 0) {
            leader.create("/n\(number)")
            cluster.settle()
        }
        cluster.pass(milliseconds: 2_500)
        leader.engine?.transferLeadership(to: laggard)
        leader.create("/later")
        cluster.settle()
        #expect(leader.has("/later"))
    }

    @Test("repeated requests for a leadership transfer that fails do not pause writes for good")
    func repeatedTransfer() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let target = try #require(cluster.replicas.first { $0 !== leader }).identity.replica
        cluster.isolated = [target]
        leader.engine?.transferLeadership(to: target)
        leader.create("/later")
        for _ in 0..<4 {
            cluster.pass(milliseconds: 300)
            leader.engine?.transferLeadership(to: target)
        }
        #expect(leader.has("/later"))
    }

    @Test("a sole voter stays confirmed without its observer")
    func observerDown() throws {
        let cluster = try TestCluster.serving(count: 1, observers: 1)
        cluster[2].crash()
        cluster.pass(milliseconds: 3_000)
        #expect(cluster[1].engine?.unconfirmedMilliseconds ?? .max < 100)
    }

    @Test("one message with the highest ballot does not prevent later elections")
    func highestBallot() throws {
        let cluster = try TestCluster.serving()
        let body = ByteBuilder()
        let ballot = Ballot(round: 1 << 62, replica: cluster[3].identity.replica)
        PeerWire.append(.consensus(.reject(promised: ballot)), payload: RawSpan(), to: body)
        for replica in [cluster[1], cluster[2]] { try replica.engine?.receive(body.bytes, from: cluster[3].identity) }
        cluster[3].crash()
        cluster[1].engine?.campaign()
        cluster.pass(milliseconds: 100)
        cluster.wait("a leader") { cluster.leader != nil }
    }

    @Test("a leader that cannot propose keeps a bounded number of forwarded bytes")
    func waitingBytes() throws {
        let cluster = try TestCluster.serving()
        let (engine, batch) = (try #require(cluster.leader?.engine), ProposalBatch())
        let sender = try #require(cluster.replicas.first { $0 !== cluster.leader }).identity.replica
        let megabyte = [UInt8](repeating: 0, count: 1 << 20)
        batch.append(
            CommandHeader(.noOp, session: .none, attachment: .none), identities: RawSpan(), body: megabyte.span.bytes)
        let (bytes, countMax) = (batch.bytes, Limits.waitingByteCountMax >> 20)
        for _ in 0..<countMax + 3 {
            let commands = bytes.bytes.extracting(ProposalHeader.encodedByteCount...)
            engine.replication.forwarder.receive(commands, count: 1, from: sender)
        }
        #expect(engine.replication.intake.proposals.waiting.count == countMax)
    }
}
