import Consensus
import CoreTypes
import Testing

@testable import ReplicaDirectory
@testable import ReplicaEngine

@Suite("Server IDs")
struct ServerIDTests {
    private let clusterID = ClusterID(Identifier128(high: 1, low: 0xABC))
    private let incarnation = Incarnation(Identifier128(high: 3, low: 4))

    private func id(_ value: Int) throws -> ServerID { try #require(ServerID(exactly: value)) }

    /// Server 1001 as the only voter.
    private func membership() throws -> Membership {
        let identity = ReplicaIdentity(replica: try id(1_001).replica, incarnation: incarnation)
        return try #require(Membership([Member(identity: identity, isVoter: true)]))
    }

    @Test("replica numbers never change, because stored data depends on them")
    func replicaNumbers() throws {
        for value in 1...254 { #expect(try id(value).replica.rawValue == UInt8(value)) }
        let numbers = try [0, 255, 380, 381, 1_001, Int.max].map { try id($0).replica.rawValue }
        #expect(numbers == [128, 129, 254, 128, 240, 128])
        #expect(ServerID("007") == ServerID("7"))
        for text in ["-1", "", "x", "9223372036854775808"] { #expect(ServerID(text) == nil) }
    }

    @Test("64 IDs at equal distances do not collide", arguments: [(0, 1), (255, 1), (1_000, 1_000), (300, 100)])
    func series(first: Int, distance: Int) throws {
        let ids = try (0..<Membership.memberCountMax).map { try id(first + $0 * distance) }
        #expect(ids.collision == nil)
    }

    @Test("a list is sorted by ID, and refuses two IDs with one replica number")
    func list() throws {
        let list = try ServerList([]).changed(
            by: ServerChange(joining: ["1001=h:3", "0=h:1", "7=h:2", "aviary.leaders=1001:0"]))
        #expect(
            list.lines.map { $0.prefix { $0 != "=" } } == ["server.0", "server.7", "server.1001", "aviary.leaders"])
        #expect(try ServerList(list.text, version: 1).lines == list.lines)
        #expect(throws: ServerEntryError.self) { try list.changed(by: ServerChange(joining: ["240=h:4"])) }
        #expect(try list.changed(by: ServerChange(leaving: ["240"])).ids == list.ids)
        #expect(try list.policy.rank(of: id(240)) == 2)
    }

    @Test("the founding record has the golden bytes")
    func foundingRecord() throws {
        let record = BootstrapRecord(
            cluster: clusterID, membership: try membership(), serverIDs: ServerIDTable([try id(1_001)]))
        let head: [UInt8] = [2, 1, 0, 0, 0, 0, 0, 0, 0, 0xBC, 0x0A, 0, 0, 0, 0, 0, 0]
        let ids: [UInt8] = [1, 0xE9, 3, 0, 0, 0, 0, 0, 0]
        let members: [UInt8] = [1, 1, 240, 1, 3, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0]
        #expect(record.bytes == head + ids + members)
        #expect(try BootstrapRecord(record.bytes) == record)
        // No IDs, an ID that is not extended, and a negative one.
        let invalid: [[UInt8]] = [[0], [1, 240, 0, 0, 0, 0, 0, 0, 0], [1, 0, 0, 0, 0, 0, 0, 0, 0x80]]
        for ids in invalid {
            #expect(throws: BootstrapDecodingError.self) { try BootstrapRecord(head + ids + members) }
        }
    }

    @Test("the identity file has the golden text")
    func identityFile() throws {
        var identity = DirectoryIdentity(
            cluster: clusterID, incarnation: incarnation, replica: try id(1_001).replica,
            initialMembers: try membership())
        identity.serverID = try id(1_001)
        identity.initialServerIDs = ServerIDTable([identity.serverID])
        identity.commandVersion = 5
        let text = """
            aviary-directory 5
            cluster 00000000000000010000000000000abc
            incarnation 00000000000000030000000000000004
            replica 240
            member 240 voter 00000000000000030000000000000004
            commands 5
            server-ids 1001 1001
            crc32c 67e1715b

            """
        #expect(DirectoryState.founded(identity).text == text)
        #expect(try DirectoryState(text, file: "f") == .founded(identity))
        (identity.commandVersion, identity.initialServerIDs) = (1, ServerIDTable())
        #expect(try DirectoryState(DirectoryState.founded(identity).text, file: "f") == .founded(identity))
    }

    /// Servers 1 to 3.
    private func cluster() throws -> TestCluster {
        let servers = try ServerList([]).changed(by: ServerChange(joining: ["1=h:1", "2=h:2", "3=h:3"]))
        let cluster = try TestCluster.serving { $0.cluster?.servers = servers }
        cluster.loses = { _, receiver, _ in receiver.rawValue > 3 }
        for replica in cluster.replicas {
            for other in cluster.replicas.map(\.identity.replica) where other != replica.identity.replica {
                replica.engine?.peerConnected(other)
            }
        }
        cluster.pass(milliseconds: 500)
        return cluster
    }

    private func refusal(of change: ServerChange, by engine: ReplicaEngine) -> String {
        do throws(ServerChangeRefusal) {
            _ = try engine.plan(change)
            return "none"
        } catch {
            return error.reason
        }
    }

    @Test("a replica number passes to another ID only after the first server has left")
    func reuse() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader?.engine)
        let (zero, joining) = (try id(0), ["128=h:5:observer"])
        leader.submit(try leader.plan(ServerChange(joining: ["0=h:4:observer"])))
        cluster.wait("server 0 to be a member") { leader.isMember(zero.replica) && leader.activeMemberships.count == 1 }
        let peer = ReplicaIdentity(replica: zero.replica, incarnation: incarnation)
        #expect(leader.refusal(of: peer, as: zero) == nil)
        #expect(try leader.refusal(of: peer, as: id(128)) != nil)
        #expect(refusal(of: ServerChange(joining: joining, leaving: ["0"]), by: leader).contains("stop server 0"))
        leader.submit(try leader.plan(ServerChange(leaving: ["0"])))
        cluster.wait("server 0 to leave") { !leader.isMember(zero.replica) }
        #expect(refusal(of: ServerChange(joining: joining), by: leader) == "none")
    }
}
