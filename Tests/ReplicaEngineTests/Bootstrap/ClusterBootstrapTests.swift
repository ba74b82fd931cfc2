import Consensus
import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Bootstrap")
struct ClusterBootstrapTests {
    private static func number(_ replica: UInt8) -> ReplicaID { ReplicaID(rawValue: replica) }

    private static func identity(_ replica: UInt8, _ incarnation: UInt64 = 1) -> ReplicaIdentity {
        ReplicaIdentity(
            replica: number(replica), incarnation: Incarnation(Identifier128(high: UInt64(replica), low: incarnation)))
    }

    private static let drawn = ClusterID(Identifier128(high: 7, low: 8))

    private static func record(_ voters: [ReplicaIdentity], observers: [ReplicaIdentity] = []) throws -> BootstrapRecord
    {
        let members =
            voters.map { Member(identity: $0, isVoter: true) } + observers.map { Member(identity: $0, isVoter: false) }
        return BootstrapRecord(cluster: drawn, membership: try #require(Membership(members)))
    }

    private func make(
        _ replica: UInt8, voters: [UInt8] = [1, 2, 3], observers: [UInt8] = [], base: RestoredBase? = nil,
        founding: BootstrapRecord? = nil, isInitializing: Bool = false, isJoining: Bool = false
    ) throws -> ClusterBootstrap {
        let configured = try #require(
            ConfiguredMembers(voters: voters.map(Self.number), observers: observers.map(Self.number)))
        return ClusterBootstrap(
            own: Self.identity(replica), configured: configured, base: base, founding: founding, drawn: Self.drawn,
            isInitializing: isInitializing, isJoining: isJoining)
    }

    private func facts(
        _ voters: [UInt8] = [1, 2, 3], _ founding: BootstrapRecord? = nil, base: RestoredBase? = nil
    ) -> BootstrapFacts {
        BootstrapFacts(configuredVoters: voters.map(Self.number), founding: founding, base: base)
    }

    private static func base(_ digest: UInt64) -> RestoredBase {
        RestoredBase(slot: Slot(rawValue: 9), zxid: Zxid(rawValue: 1 << 48), digest: digest)
    }

    /// Connects a peer and delivers its facts. Returns only the effects of the facts.
    private func meet(
        _ formation: inout ClusterBootstrap, _ peer: ReplicaIdentity, _ facts: BootstrapFacts
    ) -> [BootstrapEffect] {
        var effects: [BootstrapEffect] = []
        formation.connected(peer, into: &effects)
        effects.removeAll()
        formation.received(facts, from: peer, into: &effects)
        return effects
    }

    @Test("the lowest voter creates the record once all voters are connected and empty, and sends it once durable")
    func founding() throws {
        var formation = try make(1, observers: [4, 5])
        let record = try Self.record(
            [Self.identity(1), Self.identity(2), Self.identity(3)],
            observers: [
                Self.identity(4),
                ReplicaIdentity(replica: Self.number(5), incarnation: ClusterBootstrap.unknownIncarnation),
            ])
        #expect(meet(&formation, Self.identity(2), facts()) == [])
        #expect(formation.missingVoters == [Self.number(3)])
        #expect(meet(&formation, Self.identity(4), facts()) == [], "an observer is not waited for, nor does it count")
        #expect(meet(&formation, Self.identity(3), facts()) == [.found(record)])
        #expect(formation.founding == nil)
        var effects: [BootstrapEffect] = []
        formation.connected(Self.identity(5), into: &effects)
        #expect(effects == [], "nothing is told while the record is being written")
        formation.recordIsDurable(into: &effects)
        #expect(formation.founding == record)
        #expect(effects == [2, 3, 4, 5].map { .send(facts([1, 2, 3], record), to: Self.number($0)) })
    }

    @Test("a joining replica creates no record, and adopts one of other voters without a vote")
    func joiningOnly() throws {
        var formation = try make(1, voters: [1, 2], isJoining: true)
        #expect(meet(&formation, Self.identity(2), facts([1, 2])) == [])
        #expect(formation.missingVoters.isEmpty)
        let record = try Self.record([Self.identity(1, 9), Self.identity(2), Self.identity(3)])
        #expect(meet(&formation, Self.identity(2), facts([1, 2, 3], record)) == [.mustBeReadmitted(record)])
    }

    @Test("a standalone server keeps its cluster ID, and is the sole voter until the others get votes")
    func servedAlone() throws {
        let configured = try #require(ConfiguredMembers(voters: [1, 2, 3].map(Self.number), observers: []))
        let cluster = ClusterID(Identifier128(high: 5, low: 5))
        var formation = ClusterBootstrap(
            own: Self.identity(2), configured: configured, founding: nil, alone: cluster, drawn: Self.drawn)
        #expect(meet(&formation, Self.identity(1), facts()) == [])
        #expect(formation.missingVoters == [Self.number(3)])
        let members = [1, 2, 3].map { Member(identity: Self.identity($0), isVoter: $0 == 2) }
        let record = BootstrapRecord(cluster: cluster, membership: try #require(Membership(members)))
        #expect(meet(&formation, Self.identity(3), facts()) == [.found(record)])
        // The others adopt the record although they are configured as voters, and all accept it at the next start.
        var other = try make(1)
        #expect(meet(&other, Self.identity(2), facts([1, 2, 3], record)) == [.adopt(record)])
        #expect(try make(1, founding: record).ownRefusal == nil)
        #expect(try make(1, voters: [1, 2], founding: record).ownRefusal == nil)
        #expect(try make(1, voters: [1, 2, 4], founding: record).ownRefusal != nil)
        #expect(try make(1, voters: [1, 3], observers: [2], founding: record).ownRefusal != nil)
    }

    @Test("two standalone servers cannot both contribute their data")
    func bothStandalone() throws {
        let configured = try #require(ConfiguredMembers(voters: [1, 2, 3].map(Self.number), observers: []))
        var formation = ClusterBootstrap(
            own: Self.identity(3), configured: configured, founding: nil, alone: ClusterID(.none), drawn: Self.drawn)
        let refusal = BootstrapRefusal.bothStandalone(peer: Self.number(1))
        #expect(meet(&formation, Self.identity(1), facts([])) == [.refuse(refusal)])
        var empty = try make(2)
        #expect(meet(&empty, Self.identity(1), facts([])) == [], "it waits")
        #expect(empty.missingVoters == [1, 3].map(Self.number))
    }

    @Test("a standalone server does not join an existing cluster")
    func standaloneOutsideCluster() throws {
        let configured = try #require(ConfiguredMembers(voters: [1, 2, 3].map(Self.number), observers: []))
        var formation = ClusterBootstrap(
            own: Self.identity(3), configured: configured, founding: nil, alone: ClusterID(.none), drawn: Self.drawn)
        let record = try Self.record([Self.identity(1), Self.identity(2), Self.identity(3)])
        #expect(
            meet(&formation, Self.identity(1), facts([1, 2, 3], record))
                == [.refuse(.standaloneOutsideCluster(cluster: record.cluster))])
    }

    @Test("the other voters create no record, and adopt the one that lists them")
    func adopting() throws {
        var formation = try make(2)
        let record = try Self.record([Self.identity(1), Self.identity(2), Self.identity(3)])
        #expect(meet(&formation, Self.identity(1), facts()) == [])
        #expect(meet(&formation, Self.identity(3), facts()) == [])
        #expect(meet(&formation, Self.identity(1), facts([1, 2, 3], record)) == [.adopt(record)])
        var effects: [BootstrapEffect] = []
        formation.recordIsDurable(into: &effects)
        #expect(formation.founding == record)
    }

    @Test("the bootstrap waits again for a voter that disconnects before the last one connects")
    func disconnection() throws {
        var formation = try make(1)
        #expect(meet(&formation, Self.identity(2), facts()) == [])
        formation.disconnected(Self.number(2))
        #expect(meet(&formation, Self.identity(3), facts()) == [])
        #expect(formation.missingVoters == [Self.number(2)])
    }

    @Test("facts from an incarnation that is not connected are ignored")
    func staleFacts() throws {
        var formation = try make(2)
        let record = try Self.record([Self.identity(1), Self.identity(2), Self.identity(3)])
        var effects: [BootstrapEffect] = []
        formation.connected(Self.identity(1, 2), into: &effects)
        effects.removeAll()
        formation.received(facts([1, 2, 3], record), from: Self.identity(1), into: &effects)
        #expect(effects == [])
    }

    @Test("a replacement for a lost directory adopts the record without a vote, and creates none")
    func lostDirectory() throws {
        var formation = try make(1)
        let record = try Self.record([Self.identity(1, 9), Self.identity(2), Self.identity(3)])
        #expect(meet(&formation, Self.identity(2), facts([1, 2, 3], record)) == [.mustBeReadmitted(record)])
        var effects: [BootstrapEffect] = []
        formation.connected(Self.identity(3), into: &effects)
        #expect(effects == [], "nothing is told while the record is being written")
        #expect(meet(&formation, Self.identity(2), facts()) == [])
        #expect(meet(&formation, Self.identity(3), facts()) == [])
        #expect(formation.founding == nil)
        formation.recordIsDurable(into: &effects)
        #expect(formation.founding == record)
        #expect(effects == [2, 3].map { .send(facts([1, 2, 3], record), to: Self.number($0)) })
        #expect(!record.contains(Self.identity(1)))
    }

    @Test("a directory whose voters differ from the configuration is detected before it is opened")
    func ownRefusal() throws {
        let founded = try Self.record([Self.identity(1), Self.identity(2), Self.identity(3)])
        #expect(try make(1, founding: founded).ownRefusal == nil)
        #expect(try make(1).ownRefusal == nil)
        let numbers = { (replicas: [UInt8]) in replicas.map { Self.number($0) } }
        #expect(
            try make(1, voters: [1, 2, 3, 4], founding: founded).ownRefusal
                == .votersMismatch(configured: numbers([1, 2, 3, 4]), founded: numbers([1, 2, 3])))
    }

    @Test("a voter adopts no record from an observer")
    func observersRecord() throws {
        var formation = try make(2, observers: [4])
        let record = try Self.record(
            [Self.identity(1), Self.identity(2), Self.identity(3)], observers: [Self.identity(4)])
        #expect(meet(&formation, Self.identity(4), facts([1, 2, 3], record)) == [])
        #expect(formation.missingVoters == [Self.number(1), Self.number(3)])
    }

    @Test("an observer adopts the record, whether or not it was connected at the bootstrap")
    func observer() throws {
        let voters = [Self.identity(1), Self.identity(2), Self.identity(3)]
        var present = try make(4, observers: [4])
        let with = try Self.record(voters, observers: [Self.identity(4)])
        #expect(meet(&present, Self.identity(1), facts([1, 2, 3], with)) == [.adopt(with)])
        var absent = try make(4, observers: [4])
        let unknown = ReplicaIdentity(replica: Self.number(4), incarnation: ClusterBootstrap.unknownIncarnation)
        let without = try Self.record(voters, observers: [unknown])
        #expect(meet(&absent, Self.identity(1), facts([1, 2, 3], without)) == [.adopt(without)])
    }

    @Test("a new server adopts the record without a vote; an initial member must list the current voters")
    func newcomer() throws {
        let record = try Self.record([Self.identity(1), Self.identity(2, 9), Self.identity(3)])
        var newcomer = try make(4, voters: [1, 2, 3, 4])
        #expect(meet(&newcomer, Self.identity(1), facts([1, 2, 3], record)) == [.mustBeReadmitted(record)])
        // The cluster's servers have changed since, and the lost directory belonged to an initial member.
        var lost = try make(2, voters: [2, 4, 5])
        #expect(meet(&lost, Self.identity(4), facts([2, 4, 5], record)) == [.mustBeReadmitted(record)])
        var other = try make(2, voters: [2, 4, 5])
        let (configured, founded) = ([2, 4, 5].map { Self.number($0) }, [2, 4, 6].map { Self.number($0) })
        #expect(
            meet(&other, Self.identity(4), facts([2, 4, 6], record))
                == [.refuse(.votersMismatch(configured: configured, founded: founded))])
    }

    @Test("a new voter may have the ID of an initial observer", arguments: [[1, 2, 3], [1, 2, 3, 4]] as [[UInt8]])
    func observersID(current: [UInt8]) throws {
        let record = try Self.record(
            [Self.identity(1), Self.identity(2), Self.identity(3)], observers: [Self.identity(4, 9)])
        var newcomer = try make(4, voters: [1, 2, 3, 4, 5])
        #expect(meet(&newcomer, Self.identity(1), facts(current, record)) == [.adopt(record)])
    }

    @Test("the cluster's server list overrides the configuration")
    func list() throws {
        let record = try Self.record([Self.identity(1), Self.identity(2), Self.identity(3)])
        var founded = try make(1, voters: [1, 4, 5], founding: record)
        #expect(founded.ownRefusal != nil)
        let members = try #require(ConfiguredMembers(voters: [1, 4, 6].map { Self.number($0) }, observers: []))
        founded.follow(list: members)
        #expect(founded.ownRefusal == nil)
        var effects: [BootstrapEffect] = []
        founded.connected(Self.identity(6), into: &effects)
        #expect(effects == [.send(facts([1, 4, 6], record), to: Self.number(6))])
        #expect(meet(&founded, Self.identity(6), facts([1, 4, 6, 7])) == [], "it judges for itself")
    }

    @Test("mismatched voters are refused, whether in a peer's configuration, a received record or the local one")
    func otherVoters() throws {
        let three = [1, 2, 3].map { Self.number($0) }
        let two = [1, 2].map { Self.number($0) }
        var waiting = try make(1)
        let peer = BootstrapRefusal.peerVotersMismatch(peer: Self.number(2), own: three, theirs: two)
        #expect(meet(&waiting, Self.identity(2), facts([1, 2])) == [.refuse(peer)])
        #expect(meet(&waiting, Self.identity(3), facts()) == [], "whom it names otherwise is not there")
        #expect(!peer.isFatal)

        let record = try Self.record([Self.identity(1), Self.identity(2)])
        let own = BootstrapRefusal.votersMismatch(configured: three, founded: two)
        #expect(own.isFatal && own.description.contains("1, 2, 3") && own.description.contains("voters are 1, 2;"))
        #expect(meet(&waiting, Self.identity(2), facts([1, 2], record)) == [.refuse(own)])

        var founded = try make(1, founding: record)
        var effects: [BootstrapEffect] = []
        founded.start(into: &effects)
        #expect(effects == [.refuse(own)])
        effects.removeAll()
        founded.connected(Self.identity(2), into: &effects)
        #expect(effects == [], "it says nothing more")
    }

    @Test("another cluster, a duplicate server ID and, before the bootstrap, an unconfigured peer are refused")
    func strangers() throws {
        let record = try Self.record([Self.identity(1), Self.identity(2), Self.identity(3)])
        var other = record
        other.cluster = ClusterID(Identifier128(high: 7, low: 9))
        var formation = try make(2, founding: record)
        #expect(
            meet(&formation, Self.identity(1), facts([1, 2, 3], other))
                == [.refuse(.otherCluster(peer: Self.number(1), own: record.cluster, theirs: other.cluster))])
        #expect(meet(&formation, Self.identity(3), facts([1, 2, 3], record)) == [])
        var effects: [BootstrapEffect] = []
        formation.connected(Self.identity(2, 5), into: &effects)
        var waiting = try make(2)
        waiting.connected(Self.identity(8), into: &effects)
        #expect(
            effects == [.refuse(.sameReplica(Self.number(2))), .refuse(.notConfigured(peer: Self.number(8)))])
    }

    @Test("with --initialize, any voter bootstraps with a quorum, and absent voters have no vote")
    func initializing() throws {
        var formation = try make(2, isInitializing: true)
        let unknown = ReplicaIdentity(replica: Self.number(1), incarnation: ClusterBootstrap.unknownIncarnation)
        let record = try Self.record([unknown, Self.identity(2), Self.identity(3)])
        var effects: [BootstrapEffect] = []
        formation.start(into: &effects)
        #expect(effects == [])
        #expect(meet(&formation, Self.identity(3), facts()) == [.found(record)])
    }

    @Test("restored replicas bootstrap only with replicas restored from the same snapshot")
    func restored() throws {
        let record = try Self.record([Self.identity(1), Self.identity(2), Self.identity(3)])
        var formation = try make(1, base: Self.base(1))
        #expect(meet(&formation, Self.identity(2), facts(base: Self.base(1))) == [])
        for theirs in [nil, Self.base(2)] {
            #expect(
                meet(&formation, Self.identity(3), facts(base: theirs))
                    == [.refuse(.otherBase(peer: Self.number(3), own: Self.base(1), theirs: theirs))])
            #expect(formation.missingVoters == [Self.number(3)])
        }
        #expect(meet(&formation, Self.identity(3), facts(base: Self.base(1))) == [.found(record)])
        var empty = try make(1)
        #expect(
            meet(&empty, Self.identity(2), facts(base: Self.base(1)))
                == [.refuse(.otherBase(peer: Self.number(2), own: nil, theirs: Self.base(1)))])
    }

    @Test("a restored replica adopts only a record that lists its incarnation")
    func restoredAdopts() throws {
        let record = try Self.record(
            [Self.identity(1), Self.identity(2), Self.identity(3)], observers: [Self.identity(4)])
        for replica: UInt8 in [2, 4] {
            var named = try make(replica, observers: [4], base: Self.base(1))
            #expect(meet(&named, Self.identity(1), facts([1, 2, 3], record)) == [.adopt(record)])
        }
        let without = try Self.record(
            [Self.identity(1), Self.identity(2, 8), Self.identity(3)], observers: [Self.identity(4, 8)])
        for replica: UInt8 in [2, 4] {
            var unnamed = try make(replica, observers: [4], base: Self.base(1))
            #expect(
                meet(&unnamed, Self.identity(1), facts([1, 2, 3], without))
                    == [.refuse(.restoredOutsideCluster(cluster: Self.drawn))])
        }
    }

    @Test("records and facts round-trip, and malformed bytes are rejected")
    func codec() throws {
        let record = try Self.record([Self.identity(1), Self.identity(200)], observers: [Self.identity(7)])
        #expect(
            record.bytes.prefix(22) == [1, 7, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 1, 3, 1, 1, 1][...],
            "version, cluster, version, members, the first of them")
        #expect(try BootstrapRecord(record.bytes) == record)
        for facts in [facts([1, 200], record), facts([1, 2, 3]), facts(base: Self.base(7))] {
            #expect(try BootstrapFacts(facts.bytes) == facts)
        }
        let restored = facts([1], base: Self.base(7)).bytes
        let invertedDigest: [UInt8] = [248, 255, 255, 255, 255, 255, 255, 255]
        #expect(restored == [2, 1, 1, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0] + invertedDigest)
        for count in restored.indices {
            #expect(throws: BootstrapDecodingError.self) { try BootstrapFacts(Array(restored.prefix(count))) }
        }
        let bytes = facts([1, 200], record).bytes
        for count in bytes.indices where count != 4 {
            #expect(throws: BootstrapDecodingError.self) { try BootstrapFacts(Array(bytes.prefix(count))) }
        }
        #expect(throws: BootstrapDecodingError.self) { try BootstrapFacts(bytes + [0]) }
        #expect(throws: BootstrapDecodingError.self) { try BootstrapFacts([1, 2, 5, 5]) }
        #expect(throws: BootstrapDecodingError.self) { try BootstrapRecord([2] + record.bytes.dropFirst()) }
    }

    @Test("corrupt bytes never crash the decoder, and accepted bytes re-encode identically")
    func hostileBytes() throws {
        var random = SplitMix64(seed: 11)
        let whole = facts([1, 2, 3], try Self.record([Self.identity(1), Self.identity(2), Self.identity(3)])).bytes
        for _ in 0..<20_000 {
            var bytes = whole
            for _ in 0...(random.next() % 3) {
                bytes[Int(random.next() % UInt64(bytes.count))] = UInt8(truncatingIfNeeded: random.next())
            }
            if let read = try? BootstrapFacts(bytes) { #expect(read.bytes == bytes) }
        }
    }
}
