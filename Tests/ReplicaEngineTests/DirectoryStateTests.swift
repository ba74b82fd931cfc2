import Consensus
import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import ReplicaDirectory
@testable import ReplicaEngine

@Suite("The identity file")
struct DirectoryStateTests {
    private static let cluster = ClusterID(Identifier128(high: 1, low: 0xABC))
    private static let own = identity(2)

    private static func identity(_ replica: UInt8) -> ReplicaIdentity {
        ReplicaIdentity(
            replica: ReplicaID(rawValue: replica),
            incarnation: Incarnation(Identifier128(high: 3, low: UInt64(replica))))
    }

    private static func membership() throws -> Membership {
        try #require(
            Membership([
                Member(identity: identity(1), isVoter: true), Member(identity: identity(2), isVoter: true),
                Member(identity: identity(9), isVoter: false),
            ]))
    }

    /// Every kind of state with the exact bytes of its file. These formats must remain readable forever.
    private static func golden() throws -> [(state: DirectoryState, text: String)] {
        let alone = DirectoryIdentity(cluster: cluster, incarnation: own.incarnation, replica: own.replica)
        var member = alone
        member.initialMembers = try membership()
        return upgraded(alone, member) + [
            (
                .founded(alone),
                """
                aviary-directory 1
                cluster 00000000000000010000000000000abc
                incarnation 00000000000000030000000000000002
                replica 2
                crc32c 395fd550

                """
            ),
            (
                .awaitingBootstrap(own),
                """
                aviary-directory 2
                cluster none
                incarnation 00000000000000030000000000000002
                replica 2
                crc32c 03a4f850

                """
            ),
            (
                .founded(member),
                """
                aviary-directory 2
                cluster 00000000000000010000000000000abc
                incarnation 00000000000000030000000000000002
                replica 2
                member 1 voter 00000000000000030000000000000001
                member 2 voter 00000000000000030000000000000002
                member 9 observer 00000000000000030000000000000009
                crc32c 0bb8eafc

                """
            ),
            (
                .restored(ReplicaIdentity(replica: .none, incarnation: own.incarnation), nil),
                """
                aviary-directory 3
                cluster none
                incarnation 00000000000000030000000000000002
                replica 0
                base none
                crc32c 622134c5

                """
            ),
            (
                .restored(own, RestoredBase(slot: Slot(rawValue: 12), zxid: Zxid(rawValue: 0xAB), digest: 0xCDEF)),
                """
                aviary-directory 3
                cluster none
                incarnation 00000000000000030000000000000002
                replica 2
                base 12 ab cdef
                crc32c 6c498e45

                """
            ),
        ]
    }

    /// The states whose logs may hold command versions above 1.
    private static func upgraded(
        _ alone: DirectoryIdentity, _ member: DirectoryIdentity
    ) -> [(state: DirectoryState, text: String)] {
        var (upgradedAlone, upgradedMember) = (alone, member)
        upgradedAlone.commandVersion = 2
        upgradedMember.commandVersion = 300
        return [
            (
                .founded(upgradedAlone),
                """
                aviary-directory 4
                cluster 00000000000000010000000000000abc
                incarnation 00000000000000030000000000000002
                replica 2
                commands 2
                crc32c f3e9c6a3

                """
            ),
            (
                .founded(upgradedMember),
                """
                aviary-directory 4
                cluster 00000000000000010000000000000abc
                incarnation 00000000000000030000000000000002
                replica 2
                member 1 voter 00000000000000030000000000000001
                member 2 voter 00000000000000030000000000000002
                member 9 observer 00000000000000030000000000000009
                commands 300
                crc32c b1d59a8b

                """
            ),
        ]
    }

    @Test("matches the golden files byte for byte, and round-trips")
    func goldens() throws {
        for (state, text) in try Self.golden() {
            #expect(state.text == text)
            #expect(try DirectoryState(text, file: "f") == state)
        }
    }

    @Test("fits the largest membership")
    func manyMembers() throws {
        let members = (1...Membership.memberCountMax).map { number in
            Member(identity: Self.identity(UInt8(number + 190)), isVoter: number == 1)
        }
        let membership = try #require(Membership(members))
        let full = DirectoryIdentity(
            cluster: Self.cluster, incarnation: Self.own.incarnation, replica: Self.own.replica,
            initialMembers: membership)
        let text = DirectoryState.founded(full).text
        #expect(text.utf8.count <= DirectoryState.byteCountMax)
        #expect(try DirectoryState(text, file: "f") == .founded(full))
    }

    @Test("reports every kind of corruption")
    func damage() throws {
        for (_, text) in try Self.golden() {
            let first = try #require(text.split(separator: "\n").first)
            let rest = text.dropFirst(first.count)
            #expect(kind(of: "") == .damaged)
            let newer = "aviary-directory 5\n" + rest.dropFirst().prefix { $0 != "c" } + "something new\n"
            #expect(kind(of: newer + "crc32c \(DirectoryState.checksum(newer))\n") == .newerVersion)
            #expect(kind(of: "aviary-directory 5" + rest) == .damaged)
            #expect(kind(of: "aviary-directory 0" + rest) == .damaged)
            for index in text.utf8.indices where text.utf8[index] != UInt8(ascii: "\n") {
                var bytes = Array(text.utf8)
                bytes[text.utf8.distance(from: text.utf8.startIndex, to: index)] ^= 1
                #expect(kind(of: String(decoding: bytes, as: UTF8.self)) != nil, "byte at \(index)")
            }
            for count in 0..<(text.utf8.count - 1) {
                #expect(kind(of: String(text.prefix(count))) == .damaged, "\(count) bytes of it")
            }
        }
    }

    /// The kind of error that parsing a text throws; nil if the text is valid.
    private func kind(of text: String) -> EngineError.Kind? {
        do throws(EngineError) {
            _ = try DirectoryState(text, file: "f")
            return nil
        } catch {
            #expect(error.description.hasPrefix("f: "))
            return error.kind
        }
    }

    // MARK: The directory's first steps

    private func open(_ fileSystem: MemoryFileSystem) throws -> DataDirectory {
        try DataDirectory("/data", logDirectory: nil, fileSystem: fileSystem)
    }

    @Test("an empty directory generates its incarnation once, keeps it, and joins a cluster once")
    func joining() throws {
        let fileSystem = MemoryFileSystem()
        try fileSystem.createDirectory("/data")
        var random = SplitMix64(seed: 1)
        let number = ReplicaID(rawValue: 2)
        var directory = try open(fileSystem)
        let mistaken = try directory.prepareMember(ReplicaID(rawValue: 1), using: &random)
        let first = try directory.prepareMember(number, using: &random)
        #expect(first.identity.incarnation != mistaken.identity.incarnation, "a corrected ID is a new directory")
        guard case .awaitingBootstrap(let own) = first else { throw EngineError(.damaged, "founded by nobody") }
        #expect(own.replica == number && own.incarnation != ClusterBootstrap.unknownIncarnation)
        directory.release()

        directory = try open(fileSystem)
        #expect(try directory.prepareMember(number, using: &random) == first, "drawn once")
        #expect(throws: EngineError.self, "not to be opened alone") { try directory.readIdentity() }
        let record = BootstrapRecord(cluster: Self.cluster, membership: try Self.membership())
        let founding = ReplicationOptions.BootstrapResult(
            cluster: record.cluster, incarnation: own.incarnation, membership: record.membership)
        #expect(try directory.readIdentity(of: founding.incarnation) == nil)
        try directory.write(
            DirectoryIdentity(
                cluster: record.cluster, incarnation: own.incarnation, replica: number,
                initialMembers: record.membership))
        directory.release()

        directory = try open(fileSystem)
        let identity = try #require(try directory.readIdentity())
        #expect(identity.founding == record && identity.incarnation == own.incarnation)
        #expect(try directory.prepareMember(number, using: &random) == .founded(identity))
        #expect(throws: EngineError.self) { try directory.prepareMember(ReplicaID(rawValue: 3), using: &random) }
        directory.release()
    }

    @Test("every start gets a unique run number, even if the counter file is corrupt")
    func lives() throws {
        let fileSystem = MemoryFileSystem()
        try fileSystem.createDirectory("/data")
        let directory = try open(fileSystem)
        #expect(try directory.takeRunNumber(atLeast: 4) == 4)
        #expect(try directory.takeRunNumber(atLeast: 1) == 5)
        #expect(try directory.takeRunNumber(atLeast: 9) == 9)
        let text = RunNumber(rawValue: 9).text
        #expect(text == "life 9\ncrc32c 31fd1c1e\n")
        for place in text.utf8.indices {
            var bytes = Array(text.utf8)
            bytes[text.utf8.distance(from: text.utf8.startIndex, to: place)] ^= 1
            #expect(RunNumber(String(decoding: bytes, as: UTF8.self)) == nil)
        }
        let damaged = Array("life 1\n".utf8)
        try fileSystem.replaceFile("/data/life", with: damaged.span.bytes)
        #expect(try directory.takeRunNumber(atLeast: 7) >= 7)
        directory.release()
    }

    @Test("a directory whose identity file was deleted gets no new identity if its log has a promise")
    func identityTakenAway() throws {
        let driver = try EngineDriver()
        driver.open()
        try driver.engine.close()
        try driver.fileSystem.remove("/data/identity")
        let directory = try DataDirectory("/data", logDirectory: nil, fileSystem: driver.fileSystem)
        var random = SplitMix64(seed: 1)
        #expect(throws: EngineError.self) { try directory.prepareMember(ReplicaID(rawValue: 1), using: &random) }
        directory.release()
    }
}
