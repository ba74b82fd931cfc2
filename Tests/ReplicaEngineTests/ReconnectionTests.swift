import CoreTypes
import PeerWire
import Testing
import ZnodeTree

@testable import ReplicaEngine

@Suite("Reconnection in a cluster")
struct ReconnectionTests {
    @Test("a server that has yet to apply two earlier moves accepts the session")
    func laggingHost() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let host = try #require(cluster.replicas.first { $0 !== leader })
        let session = host.session
        var holder: AttachmentID? { leader.engine?.read { $0.session(session) }?.attachment }
        cluster.isolated = [try #require(host.engine).identity.replica]
        for _ in 0..<2 {
            leader.attach(session)
            cluster.wait("the move") { holder == leader.attachment }
        }
        cluster.isolated = []
        host.attach(session)
        cluster.pass(milliseconds: 1_000)
        #expect(holder == host.attachment && host.sessionEvents.last == .attached)
    }

    @Test("a connection that was answered early does not take its session back from a later one")
    func answeredAttachIsNotRetried() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let host = try #require(cluster.replicas.first { $0 !== leader })
        let session = host.session
        var holder: AttachmentID? { leader.engine?.read { $0.session(session) }?.attachment }
        // Only the first attempt reaches the leader. Its command answers the second attempt.
        var forwardCount = 0
        cluster.loses = { _, _, body in
            guard case .forward? = try? PeerWire.decode(body.span.bytes).message else { return false }
            forwardCount += 1
            return forwardCount > 1
        }
        host.attach(session)
        host.work()
        let first = host.attachment
        host.engine?.detach(first)
        host.attach(session)
        cluster.pass(milliseconds: 300)
        try #require(holder == first)

        leader.attach(session)
        cluster.wait("the move") { holder == leader.attachment }
        cluster.loses = { _, _, _ in false }
        cluster.pass(milliseconds: 3_000)
        #expect(holder == leader.attachment)
        #expect(host.sessionEvents.last == .refused)
    }
}
