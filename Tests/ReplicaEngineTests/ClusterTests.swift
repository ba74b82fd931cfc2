import Consensus
import CoreTypes
import DurableLog
import PeerWire
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

@Suite("Several replicas")
struct ClusterTests {
    @Test("a leader is elected, and writes through any replica reach all replicas", arguments: [3, 5])
    func writes(count: Int) throws {
        let cluster = try TestCluster.serving(count: count)
        for replica in cluster.replicas { replica.create("/r\(replica.identity.replica.rawValue)") }
        cluster.settle()
        for replica in cluster.replicas { #expect(replica.replies == ["executed 0"]) }
        cluster.expectAgreement()
        for replica in cluster.replicas { #expect((1...count).allSatisfy { replica.has("/r\($0)") }) }
    }

    @Test("no write is acknowledged before a quorum has synced it")
    func durableAtQuorum() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        cluster.isolated = Set(cluster.replicas.map(\.identity.replica)).subtracting([leader.identity.replica])
        leader.create("/alone")
        cluster.settle()
        #expect(leader.replies.isEmpty)
        #expect(!leader.has("/alone"))
        cluster.isolated = []
        cluster.wait("the write") { leader.replies == ["executed 0"] }
        cluster.expectAgreement()
    }

    @Test("a follower never syncs on its driver's thread, and acknowledges a value only when it is on disk")
    func followerWrites() throws {
        let cluster = try TestCluster.serving()
        cluster.settle()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        let engine = try #require(follower.engine)
        leader.create("/a")
        leader.engine?.endOfInput()
        let accepts = leader.outbox.filter { $0.receiver == follower.identity.replica }
        for message in accepts { try engine.receive(message.body.span.bytes, from: leader.identity) }
        let durable = engine.log.durableSequence
        let hasWritten = engine.endOfInput(writesLog: true)
        engine.processCompletions()
        #expect(!hasWritten && engine.log.durableSequence == durable)
        #expect(follower.outbox.isEmpty)
        #expect(engine.stepLogWriter())
        engine.processCompletions()
        #expect(follower.outbox.map(\.receiver) == [leader.identity.replica])
    }

    @Test("replicas with clients learn of a chosen slot before the leader responds to its own client")
    func othersFirst() throws {
        let cluster = try TestCluster.serving()
        cluster.settle()
        let leader = try #require(cluster.leader)
        let others = Set(cluster.replicas.map(\.identity.replica)).subtracting([leader.identity.replica])
        leader.unhurried.removeAll()
        leader.later.removeAll()
        for number in 1...3 {
            leader.create("/\(number)")
            cluster.settle()
            #expect(leader.replies.count == number)
            #expect(leader.toldBeforeReply == others)
        }
        #expect(leader.unhurried.isEmpty && leader.later.isEmpty)
    }

    @Test("a read sees a slot that was announced as chosen earlier in the same iteration")
    func readsSeeWhatIsKnown() throws {
        let cluster = try TestCluster.serving()
        cluster.settle()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        leader.create("/new")
        cluster.settle(without: follower)
        #expect(leader.replies == ["executed 0"])
        #expect(!follower.has("/new"))
        follower.engine?.catchUpForReads()
        #expect(follower.has("/new"))
    }

    @Test("when the leader crashes, writes through other replicas are applied exactly once")
    func leaderDies() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let others = cluster.replicas.filter { $0 !== leader }
        for replica in others {
            for number in 0..<20 { replica.create("/\(replica.identity.replica.rawValue)-\(number)") }
        }
        for replica in others { replica.work() }
        leader.crash()
        for replica in others { replica.engine?.peerDisconnected(leader.identity.replica) }
        for replica in others { replica.create("/\(replica.identity.replica.rawValue)-20") }
        cluster.wait("all answers") { others.allSatisfy { $0.replies.count == 21 } }
        for replica in others { #expect(replica.replies == Array(repeating: "executed 0", count: 21)) }
        try leader.start(now: cluster.now)
        cluster.expectAgreement()
        #expect(leader.has("/\(others[0].identity.replica.rawValue)-20"))
    }

    @Test("a disconnected replica catches up from its peers' logs")
    func catchUp() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let away = try #require(cluster.replicas.first { $0 !== leader })
        cluster.isolated = [away.identity.replica]
        for number in 0..<300 {
            leader.create("/n\(number)")
            if number % 10 == 9 { cluster.settle() }
        }
        #expect(leader.replies.count == 300)
        #expect(!away.has("/n0"))
        cluster.isolated = []
        cluster.wait("the last znode") { away.has("/n299") }
        cluster.expectAgreement()
    }

    @Test("a replica with a full disk accepts no values, and catches up once space is freed")
    func fullDisk() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let full = try #require(cluster.replicas.first { $0 !== leader })
        full.limitDisk(toByteCount: 1)
        for number in 0..<60 {
            leader.submit(.create) { $0.append(createRequest: "/n\(number)", data: Array(repeating: 7, count: 8_000)) }
            cluster.settle()
        }
        #expect(leader.replies.count == 60)
        cluster.pass(milliseconds: 2_000)
        #expect(!full.has("/n59"))
        #expect(full.engine?.checkHealth()[.diskFull]?.description.contains("free space") == true)
        full.limitDisk(toByteCount: .max)
        cluster.wait("the last znode", milliseconds: 30_000) { full.has("/n59") }
        cluster.expectAgreement()
        full.crash()
        try full.start(now: cluster.now)
        cluster.expectAgreement()
    }

    @Test("a leader with a full disk transfers leadership")
    func fullLeader() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let other = try #require(cluster.replicas.first { $0 !== leader })
        leader.limitDisk(toByteCount: 1)
        for number in 0..<60 {
            other.submit(.create) { $0.append(createRequest: "/n\(number)", data: Array(repeating: 7, count: 8_000)) }
            cluster.settle()
        }
        cluster.wait("all answers", milliseconds: 60_000) { other.replies.count == 60 }
        #expect(cluster.leader !== leader)
        leader.limitDisk(toByteCount: .max)
        cluster.wait("the last znode", milliseconds: 30_000) { leader.has("/n59") }
        cluster.expectAgreement()
    }

    @Test("two replicas that attach to one session concurrently both succeed, one after the other")
    func attachRace() throws {
        let cluster = try TestCluster.serving()
        let session = cluster.replicas[0].session
        cluster.replicas[1].attach(session)
        cluster.replicas[2].attach(session)
        cluster.wait("both") {
            cluster.replicas[1].sessionEvents.contains(.attached)
                && cluster.replicas[2].sessionEvents.contains(.attached)
        }
        #expect(!cluster.replicas.contains { $0.sessionEvents.contains(.refused) })
        #expect(cluster.replicas.filter { $0.sessionEvents.last == .attached }.count == 1)
    }

    @Test("a former leader remembers when a quorum last confirmed it")
    func formerLeader() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        cluster.pass(milliseconds: 60_000)
        leader.engine?.transferLeadership()
        cluster.settle()
        #expect(leader.isServing == false)
        #expect((leader.engine?.unconfirmedMilliseconds ?? .max) < 500)
    }

    @Test("acknowledged writes survive a simultaneous crash of all replicas")
    func allDie() throws {
        let cluster = try TestCluster.serving()
        let writer = cluster.replicas[2]
        for number in 0..<50 { writer.create("/n\(number)") }
        cluster.wait("answers") { writer.replies.count == 50 }
        for replica in cluster.replicas { replica.crash() }
        for replica in cluster.replicas { try replica.start(now: cluster.now) }
        cluster.wait("a leader") { cluster.leader != nil }
        cluster.expectAgreement()
        for replica in cluster.replicas { #expect((0..<50).allSatisfy { replica.has("/n\($0)") }) }
    }

    @Test("sync sees writes that another replica acknowledged earlier")
    func syncBarrier() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let others = cluster.replicas.filter { $0 !== leader }
        let (writer, reader) = (others[0], others[1])
        // The isolated reader does not learn that the write is chosen.
        cluster.isolated = [reader.identity.replica]
        writer.create("/seen")
        cluster.settle()
        #expect(writer.replies == ["executed 0"])
        #expect(!reader.has("/seen"))
        reader.sync(1)
        cluster.settle()
        #expect(reader.replies.isEmpty)
        cluster.isolated = []
        cluster.wait("the barrier") { reader.replies == ["sync 1"] }
        #expect(reader.has("/seen"))
    }

    @Test("a client that disconnects in the iteration in which it asked for a session blocks no later sync")
    func syncAfterEarlyDisconnect() throws {
        let cluster = try TestCluster.serving()
        for replica in cluster.replicas {
            let engine = try #require(replica.engine)
            let probe = engine.makeAttachment(for: replica)
            _ = engine.openSession(probe, timeoutMilliseconds: 10_000, password: EngineDriver.password)
            engine.detach(probe)
            replica.sync(1)
            cluster.wait("the sync") { replica.replies == ["sync 1"] }
            cluster.wait("the batch is released") { engine.status.pendingByteCount == 0 }
        }
    }

    @Test("a sync completes before a later write, even if the leader's read index never arrives")
    func syncBeforeWrite() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        cluster.loses = { _, _, body in
            guard case .consensus(.readIndexReply)? = try? PeerWire.decode(body.span.bytes).message else {
                return false
            }
            return true
        }
        follower.create("/before")
        follower.sync(1)
        follower.create("/behind")
        cluster.pass(milliseconds: 100)
        #expect(follower.replies == ["executed 0", "sync 1", "executed 0"])
    }

    @Test("one connection's syncs complete in order when the response to the first is lost")
    func syncsInOrder() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        var lossCount = 0
        cluster.loses = { _, _, body in
            guard case .consensus(.readIndexReply)? = try? PeerWire.decode(body.span.bytes).message else {
                return false
            }
            lossCount += 1
            return lossCount == 1
        }
        follower.sync(1)
        follower.sync(2)
        cluster.pass(milliseconds: 3_000)
        #expect(lossCount > 1)
        #expect(follower.replies == ["sync 1", "sync 2"])
    }

    @Test("a sync does not complete before an earlier write of the same iteration")
    func syncBehindWrite() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        follower.create("/before")
        follower.sync(1)
        cluster.settle(without: follower)
        #expect(follower.replies.isEmpty)
        cluster.wait("answers") { follower.replies == ["executed 0", "sync 1"] }
    }

    @Test("lost messages only delay writes")
    func losses() throws {
        let cluster = try TestCluster.serving()
        var generator = SplitMix64(seed: 3)
        cluster.loses = { _, _, _ in generator.next() % 5 == 0 }
        for round in 0..<20 {
            for replica in cluster.replicas { replica.create("/\(replica.identity.replica.rawValue)-\(round)") }
            cluster.pass(milliseconds: 50)
        }
        cluster.loses = { _, _, _ in false }
        cluster.wait("all answers", milliseconds: 30_000) { cluster.replicas.allSatisfy { $0.replies.count == 20 } }
        for replica in cluster.replicas { #expect(replica.replies == Array(repeating: "executed 0", count: 20)) }
        cluster.expectAgreement()
    }

    @Test("a new leader that is still catching up transfers leadership")
    func leaderBehind() throws {
        let cluster = try TestCluster.serving()
        let writer = try #require(cluster.leader)
        let late = try #require(cluster.replicas.first { $0 !== writer })
        cluster.isolated = [late.identity.replica]
        for number in 0..<20 {
            writer.create("/\(number)")
            cluster.pass(milliseconds: 10)
        }
        cluster.isolated = []
        // Drop all values sent to it, as a very slow link would.
        cluster.loses = { _, receiver, body in
            guard receiver == late.identity.replica,
                case .consensus(let message)? = try? PeerWire.decode(body.span.bytes).message
            else { return false }
            return message.carriedValue != nil
        }
        late.engine?.campaign()
        cluster.wait("the lead") { late.engine?.consensus.state.isLeader ?? false }
        writer.forgetReplies()
        writer.create("/after")
        cluster.wait("the write", milliseconds: 3_000) { writer.replies == ["executed 0"] }
    }

    @Test("a client moves from one replica to another with its session")
    func move() throws {
        let cluster = try TestCluster.serving()
        let (from, to) = (cluster.replicas[0], cluster.replicas[1])
        let session = from.session
        from.submit(.create) { $0.append(createRequest: "/e", data: nil, mode: .ephemeral) }
        cluster.settle()
        to.attach(session)
        cluster.wait("the session") { to.session == session }
        #expect(from.sessionEvents.last == .moved)
        to.create("/after")
        cluster.settle()
        #expect(to.replies == ["executed 0"])
        from.create("/refused")
        cluster.settle()
        #expect(!to.has("/refused"))
    }

    @Test("a duplicated attach attempt is not mistaken for the response to the next attempt")
    func repeatedAttempt() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let others = cluster.replicas.filter { $0 !== leader }
        let (from, to) = (others[0], others[1])
        let session = from.session
        var attempts: [[UInt8]] = []
        cluster.loses = { sender, _, body in
            guard sender == to.identity.replica, case .forward? = try? PeerWire.decode(body.span.bytes).message else {
                return false
            }
            attempts.append(body)
            return true
        }
        to.attach(session)
        cluster.settle()
        leader.attach(session)
        cluster.wait("the session") { leader.session == session }
        let first = try #require(attempts.first)
        for _ in 0..<2 {
            try leader.engine?.receive(first.span.bytes, from: to.identity)
            cluster.settle()
        }
        #expect(!to.sessionEvents.contains(.refused))
        cluster.loses = { _, _, _ in false }
        cluster.wait("the session", milliseconds: 20_000) { to.session == session }
    }

    @Test("an inactive session expires with its ephemerals, and a session active on any replica survives")
    func expiry() throws {
        let cluster = try TestCluster.serving()
        for replica in cluster.replicas {
            replica.submit(.create) {
                $0.append(
                    createRequest: "/e\(replica.identity.replica.rawValue)", data: nil, mode: .ephemeral)
            }
        }
        cluster.settle()
        let kept = try #require(cluster.replicas.first { $0 !== cluster.leader })
        let lease = SessionLease(kept.session, timeoutMilliseconds: 10_000, requestedAt: cluster.now)
        for _ in 0..<30 {
            cluster.pass(milliseconds: 500)
            kept.engine?.touch(lease, at: cluster.now)
        }
        cluster.settle()
        for replica in cluster.replicas {
            let number = replica.identity.replica.rawValue
            #expect(kept.has("/e\(number)") == (replica === kept))
        }
        cluster.expectAgreement()
    }

    @Test("an observer serves clients and has no vote")
    func observer() throws {
        let cluster = try TestCluster.serving(count: 3, observers: 1)
        let observer = cluster.replicas[3]
        observer.create("/o")
        cluster.settle()
        #expect(observer.replies == ["executed 0"])
        cluster.expectAgreement()
        let leader = try #require(cluster.leader)
        let third = try #require(cluster.replicas.dropLast().last { $0 !== leader })
        // Two of three voters are a quorum; one voter and the observer are not.
        cluster.isolated = Set(cluster.replicas.dropLast().map(\.identity.replica))
            .subtracting([leader.identity.replica])
        observer.forgetReplies()
        observer.create("/p")
        cluster.settle()
        #expect(observer.replies.isEmpty)
        cluster.isolated.remove(third.identity.replica)
        cluster.wait("the write") { observer.replies == ["executed 0"] }
    }

    @Test("writes in flight during a leadership transfer are answered exactly once")
    func handOver() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        for replica in cluster.replicas {
            for number in 0..<5 { replica.create("/\(replica.identity.replica.rawValue)-\(number)") }
        }
        leader.engine?.transferLeadership()
        cluster.wait("another leader") { cluster.leader != nil && cluster.leader !== leader }
        cluster.wait("answers") { cluster.replicas.allSatisfy { $0.replies.count == 5 } }
        for replica in cluster.replicas { #expect(replica.replies == Array(repeating: "executed 0", count: 5)) }
        cluster.expectAgreement()
    }
}
