import CoreTypes
import TestDoubles
import Testing
import ZooKeeperWire

@testable import ZnodeTree

@Suite("Terms and the TTL clock")
struct TermTests {
    /// A tree with one session, whose proposals have the term and clocks that the test sets.
    private final class Driver {
        let base = ModelZnodeBase()
        var tree: ZnodeTree
        var term = TermTests.term(1)
        var tick: UInt64 = 500
        var wall: Int64 = 1_000_000
        var version = CommandVersion.terms
        private var sequence: UInt64 = 0

        static let session = SessionID(rawValue: 1 << 56 | 1)
        static let attachment = AttachmentID(rawValue: 1 << 56 | 4)

        init(version: UInt16 = CommandVersion.terms) throws {
            self.version = version
            tree = try ZnodeTree.open(base)
            try apply(CommandHeader(.openSession, session: Self.session, attachment: Self.attachment)) {
                OpenSessionBody(
                    replica: ReplicaID(rawValue: 1), timeoutMilliseconds: 1_000, password: goldenPassword,
                    isHidden: false
                ).append(to: $0)
            }
        }

        func apply(_ command: CommandHeader, _ fill: (ByteBuilder) -> Void = { _ in }) throws {
            let (proposal, body, time) = (ByteBuilder(), ByteBuilder(), WallClockTime(rawValue: wall))
            let trailer = ProposalTrailer(term: term, tick: Tick(rawValue: tick), wallClock: time)
            let header = ProposalHeader(
                commandCount: 1, time: time, version: version, trailer: version >= CommandVersion.terms ? trailer : nil)
            fill(body)
            header.append(to: proposal)
            CommandWriter.append(command, identities: RawSpan(), body: body.bytes, to: proposal)
            header.trailer?.append(to: proposal)
            try tree.apply(slot: tree.appliedSlot.next, proposal: proposal.bytes, into: ApplyOutput())
        }

        func write(_ operation: OpCode, _ fill: (ByteBuilder) -> Void) throws {
            sequence += 1
            try apply(
                CommandHeader(
                    kind: operation.rawValue, session: Self.session, attachment: Self.attachment, sequence: sequence),
                fill)
        }

        func createLease() throws {
            try write(.createTTL) {
                $0.append(createRequest: "/lease", data: [], mode: .persistentWithTTL, ttlMilliseconds: 1_000)
            }
        }

        /// Proposes the deletion of the TTL znode, and returns whether that took effect.
        func reaps(after milliseconds: UInt64) throws -> Bool {
            tick += milliseconds
            let (node, path) = try #require(tree.reapCandidates(now: 1 << 60, from: 0, placeCount: 10).found.first)
            try apply(CommandHeader(.reap)) { ReapBody.append(node: node, path: path.span.bytes, to: $0) }
            return tree.reapables.count == 0
        }

        func reopen() throws {
            base.writeCheckpoint(tree.freeze())
            tree = try ZnodeTree.open(base)
        }
    }

    private static func term(_ number: UInt64) -> Term {
        Term(firstSlot: Slot(rawValue: number), ballot: Ballot(round: number + 1, replica: ReplicaID(rawValue: 3)))
    }

    @Test(
        "a TTL follows the leader's monotonic clock, whatever the wall clock does", arguments: [-1 << 35, 0, 1 << 35])
    func elapsed(step: Int64) throws {
        let driver = try Driver()
        try driver.createLease()
        driver.wall += step
        #expect(try driver.reaps(after: 1_000) == false)
        try driver.reopen()
        #expect(try driver.reaps(after: 1))
    }

    @Test("a write restarts a TTL, unless its multi fails")
    func restart() throws {
        let driver = try Driver()
        try driver.createLease()
        driver.tick += 900
        try driver.write(.setData) { $0.append(setDataRequest: "/lease", data: [1], version: -1) }
        driver.tick += 900
        try driver.write(.multi) { body in
            for path in ["/lease", "/missing"] {
                MultiHeader(operation: .setData, error: ErrorCode(rawValue: -1)).encode(into: body)
                body.append(setDataRequest: path, data: [2], version: -1)
            }
            MultiHeader.end.encode(into: body)
        }
        try driver.reopen()
        #expect(try driver.reaps(after: 100) == false)
        #expect(try driver.reaps(after: 1))
    }

    @Test("the time between two terms does not count")
    func downtime() throws {
        let driver = try Driver()
        try driver.createLease()
        #expect(try driver.reaps(after: 600) == false)
        driver.term = Self.term(9)
        #expect(try driver.reaps(after: 1 << 30) == false)
        #expect(try driver.reaps(after: 400) == false)
        #expect(try driver.reaps(after: 1))
    }

    @Test("a TTL znode from before version 6 keeps the age that it had")
    func upgrade() throws {
        let driver = try Driver(version: CommandVersion.aclSettings)
        try driver.createLease()
        driver.wall += 600
        #expect(try driver.reaps(after: 0) == false)
        driver.version = CommandVersion.terms
        driver.wall = 1 << 40
        #expect(try driver.reaps(after: 0) == false)
        #expect(try driver.reaps(after: 400) == false)
        #expect(try driver.reaps(after: 1))
    }

    @Test("a past term's decisions are void and its clock is ignored, but its clients' writes take effect")
    func pastTerm() throws {
        let driver = try Driver()
        driver.term = Self.term(9)
        try driver.createLease()
        driver.tick += 2_000
        try driver.apply(CommandHeader(.noOp))
        let (clock, zxid) = (driver.tree.ttlClock, driver.tree.lastZxid)
        driver.term = Self.term(1)
        #expect(try driver.reaps(after: 5_000) == false)
        let expiry = CommandHeader(.expireSession, session: Driver.session, attachment: Driver.attachment)
        try driver.apply(expiry)
        try driver.write(.create) { $0.append(createRequest: "/late", data: []) }
        #expect(driver.tree.ttlClock == clock && driver.tree.lastZxid == zxid.next && driver.tree.sessionCount == 1)
        driver.term = Self.term(9)
        try driver.apply(expiry)
        #expect(driver.tree.sessionCount == 0)
    }

    @Test("a proposal with a trailer, the clock in the meta row and a TTL row match the golden file")
    func golden() throws {
        let golden = try goldenRecords("rows.txt")
        let trailer = ProposalTrailer(
            term: Self.term(1), tick: Tick(rawValue: 4), wallClock: WallClockTime(rawValue: 5))
        let header = ProposalHeader(commandCount: 0, time: WallClockTime(rawValue: 6), version: 6, trailer: trailer)
        let proposal = bytes {
            header.append(to: $0)
            trailer.append(to: $0)
        }
        #expect(proposal.hexadecimal == golden["proposal.withTrailer"])
        #expect(try ProposalHeader(proposal.span.bytes) == header)
        for count in proposal.indices {
            #expect(throws: CommandError.self) { try ProposalHeader(Array(proposal[..<count]).span.bytes) }
        }
        var meta = MetaRow()
        meta.ttlClock = TTLClock(trailer, after: header.time)
        let payload = bytes { meta.encode(into: $0) }
        #expect(payload[4] == 8 && Array(payload.suffix(33)).hexadecimal == golden["meta.ttlClock"])
        #expect(try MetaRow(payload: payload.span.bytes) == meta)
        let row = ReapableRow(path: Array("/a".utf8), writtenAt: 258)
        #expect(row.payload.hexadecimal == golden["ttl.payload"])
        #expect(row.path == Array("/a".utf8) && row.writtenAt == 258)
    }
}
