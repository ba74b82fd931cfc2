import Consensus
import CoreTypes
import PeerWire
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

@Suite("Writes on their way to the leader")
struct ForwardTests {
    /// The requests that a follower receives after a write is lost.
    enum Sequel: CaseIterable {
        case nothing
        /// Other clients open sessions, which are applied.
        case sessionsOfOthers
        /// The same session sends more writes, which are rejected as gaps.
        case writesOfTheSame
    }

    /// Loses the first batch that a follower forwards, and lets two seconds pass.
    ///
    /// - Returns: the follower's first reply.
    private func lose(then sequel: Sequel, isLinkBusy: Bool) throws -> String? {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        let engine = try #require(follower.engine)
        var lostCount = 0
        cluster.loses = { sender, _, body in
            guard lostCount == 0, sender == follower.identity.replica,
                case .forward? = try? PeerWire.decode(body.span.bytes).message
            else { return false }
            lostCount += 1
            return true
        }
        follower.create("/lost", data: Array(repeating: 7, count: 17_000))
        for number in 0..<20 {
            cluster.pass(milliseconds: 100)
            if isLinkBusy { engine.transferProgressed(.outgoing, with: leader.identity.replica) }
            switch sequel {
            case .nothing: break
            case .sessionsOfOthers:
                _ = engine.openSession(
                    engine.makeAttachment(for: follower), timeoutMilliseconds: 10_000, password: EngineDriver.password)
            case .writesOfTheSame: follower.create("/n\(number)")
            }
        }
        #expect(lostCount == 1)
        return follower.replies.first
    }

    @Test("a lost write is resent, whatever other traffic follows", arguments: Sequel.allCases, [false, true])
    func lost(sequel: Sequel, isLinkBusy: Bool) throws {
        #expect(try lose(then: sequel, isLinkBusy: isLinkBusy) == "executed 0")
    }

    @Test("a marker resends a lost batch and its session's later ones, but no other batch in transit")
    func selective() {
        var outstanding = OutstandingBatches()
        let attachments: [[UInt64]] = [[1], [2], [2], [1, 3], [3], [4]]
        for (number, owners) in zip(UInt64(1)..., attachments) {
            let batch = ProposalBatch()
            batch.number = number
            for owner in owners { batch.expect(AttachmentID(rawValue: owner), number) }
            outstanding.append(batch)
        }
        while outstanding.nextUnsent() != nil {}
        let wasOutstanding = outstanding.complete(AttachmentID(rawValue: 2), 2)
        #expect(wasOutstanding)
        #expect(outstanding.lost(through: 2).map(\.number) == [1, 4])
    }

    @Test("a write that is only delayed is sent once, however long that takes")
    func delayed() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        var queue: [[UInt8]] = []
        cluster.loses = { _, _, body in
            guard case .forward? = try? PeerWire.decode(body.span.bytes).message else { return false }
            queue.append(body)
            return true
        }
        follower.create("/once", data: Array(repeating: 7, count: 1_000))
        cluster.pass(milliseconds: 4_000)
        for body in queue { try leader.engine?.receive(body.span.bytes, from: follower.identity) }
        cluster.pass(milliseconds: 200)
        #expect(queue.count > 1 && queue.count { $0.count > 1_000 } == 1)
        #expect(follower.replies == ["executed 0"] && leader.engine?.counters.repeatedCommands == 0)
    }

    @Test("a write is not resent while the log is stalled")
    func stalled() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        var forwardCount = 0
        cluster.loses = { _, _, body in
            switch try? PeerWire.decode(body.span.bytes).message {
            case .consensus(.accepted): return true
            case .forward: forwardCount += 1
            default: break
            }
            return false
        }
        follower.create("/once")
        for _ in 0..<40 { cluster.pass(milliseconds: 100) }
        #expect(forwardCount == 1 && follower.replies.isEmpty)
        cluster.loses = { _, _, _ in false }
        for _ in 0..<10 { cluster.pass(milliseconds: 100) }
        #expect(follower.replies == ["executed 0"])
    }

    @Test("a lost write is resent although the log stalls again and again")
    func repeatedStalls() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        var (forwardCount, isStalled) = (0, false)
        cluster.loses = { _, _, body in
            let message = try? PeerWire.decode(body.span.bytes).message
            if case .consensus(.accepted) = message { return isStalled }
            guard case .forward = message else { return false }
            forwardCount += 1
            return forwardCount == 1
        }
        follower.create("/lost")
        for number in 0..<5 {
            isStalled = true
            leader.create("/n\(number)")
            for step in 0..<10 {
                isStalled = step < 6
                cluster.pass(milliseconds: 100)
            }
        }
        #expect(follower.replies == ["executed 0"])
    }
}
