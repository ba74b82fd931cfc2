import CoreTypes
import PosixIO
import Synchronization
import SystemPackage
import TestDoubles
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaDirectory
@testable import ReplicaEngine

@Suite("The journal")
final class JournalTests: Sendable {
    private let disk = MemoryFileSystem()
    private let time = Atomic<Int64>(0x100)
    private let folder: JournalFolder

    /// The deletion of /a at zxid 1 and time 9, without its ACL field.
    private static let change = "0000000000000001 0000000000000009 02 00000002 2f61"

    init() throws {
        try disk.createDirectory("/data")
        let directory = try DataDirectory("/data", logDirectory: nil, fileSystem: disk)
        folder = JournalFolder(directory, Incarnation(Identifier128(high: 1, low: 0xAB)))
    }

    private func open(at slot: UInt64) -> Journal {
        var options = JournalOptions()
        options.retentionMilliseconds = 1_000
        return Journal(folder, at: JournalPosition(slot: Slot(rawValue: slot), zxid: Zxid(rawValue: slot)), options) {
            WallClockTime(rawValue: self.time.load(ordering: .relaxed))
        }
    }

    /// Records and writes a slot that deletes /a. Its zxid equals its number.
    private func record(_ slot: UInt64, in journal: Journal, changeCount: Int = 1) {
        let output = ApplyOutput()
        output.changes = ChangeRecorder()
        let rest = Array(bytes(Self.change + "00000000").dropFirst(8))
        for _ in 0..<changeCount {
            output.changes?.bytes.append(bigEndian: slot)
            output.changes?.bytes.append(rest.span.bytes)
        }
        output.results = [
            CommandResult(
                CommandHeader(.reap, session: .none, attachment: .none), commandIndex: 0, zxid: Zxid(rawValue: slot))
        ]
        journal.record(Slot(rawValue: slot), lastZxid: Zxid(rawValue: slot), output)
        journal.flush()
    }

    private func bytes(_ text: String) -> [UInt8] {
        let digits = text.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
    }

    /// Returns nil if the position is too old.
    private func zxids(_ journal: Journal, after zxid: Int64) throws -> [Int64]? {
        var (cursor, found) = (FeedCursor(after: zxid), [Int64]())
        while true {
            let page = try journal.page(ChangePageRequest(path: [47], after: cursor.position), identities: nil)
            guard page.status == .ok else { return nil }
            found += try cursor.advance(over: page).joined().map(\.zxid)
            if page.position.zxid >= page.newestZxid { return found }
        }
    }

    @Test("a file and a page match their golden bytes, and every flipped byte becomes a gap")
    func golden() throws {
        record(1, in: open(at: 0))
        let path: FilePath = "/data/journal/j1-ab-0-0-1-1-100-6f-1"
        let golden = bytes(
            """
            67000000 7c3f62a9 0000000000000000 0000000000000000 0100000000000000 0100000000000000
            1c000000 1c000000 0100000000000000 00000000 01000000 0100000000000000 00000000
            1b000000 1b000000 \(Self.change) 00000000
            """)
        #expect(try disk.readFile(path, byteCountMax: 1_000) == golden)
        let (request, wire) = (ChangePageRequest(path: [47], after: FeedPosition(zxid: 0)), ByteBuilder())
        request.encode(into: wire)
        try open(at: 1).page(request, identities: nil).encode(into: wire)
        let (sent, reply) = (
            [UInt8](copying: wire.bytes), "00000000 0000000000000001 00000000 0000000000000001 0000001b"
        )
        #expect(sent == bytes("00000001 2f 0000000000000000 00000000 \(reply) \(Self.change) ffffffff"))
        for offset in golden.indices {
            let flipped = golden.indices.map { golden[$0] ^ ($0 == offset ? 0x80 : 0) }
            try disk.replaceFile(path, with: flipped.span.bytes)
            let journal = open(at: 1)
            #expect(try zxids(journal, after: 0) == nil && journal.takeNotice() != nil)
        }
    }

    @Test("slots after the checkpoint are recorded again without duplicates")
    func replay() throws {
        let first = open(at: 0)
        for slot in 1...4 as ClosedRange<UInt64> { record(slot, in: first) }
        #expect(try disk.list(folder.path).count == 1)
        let second = open(at: 2)
        #expect(try zxids(second, after: 0) == [1, 2])
        record(3, in: second)
        #expect(try zxids(open(at: 3), after: 0) == [1, 2, 3])
    }

    @Test("changes expire with time, and results with the log")
    func retention() throws {
        record(1, in: open(at: 0))
        time.add(999, ordering: .relaxed)
        let journal = open(at: 1)
        record(2, in: journal)
        #expect(try zxids(journal, after: 0) == [1, 2])
        time.add(1, ordering: .relaxed)
        journal.flush()
        #expect(try zxids(journal, after: 0) == nil && disk.list(folder.path).count == 2)
        journal.logBegins(at: Slot(rawValue: 3))
        journal.flush()
        #expect(try zxids(journal, after: 1) == [2] && disk.list(folder.path).count == 1)
    }

    @Test("frequent small writes do not keep old changes alive")
    func quietRetention() throws {
        let journal = open(at: 0)
        for slot in 1...13 as ClosedRange<UInt64> {
            time.add(100, ordering: .relaxed)
            record(slot, in: journal)
        }
        #expect(try zxids(journal, after: 0) == nil && zxids(journal, after: 3) == Array(4...13))
        #expect(journal.status.tooOldCount == 1 && journal.status.fileReadCount == 0)
    }

    @Test("the table of ACLs forgets its oldest entries at its limit, and says which")
    func forgottenACLs() throws {
        var acls = LatestACLs(byteCountMax: 16 * 256)
        let path = bytes("2f61")
        func find(_ czxid: Int64) -> [UInt8]? { unsafe acls.acl(of: path.span.bytes, czxid: czxid, after: 0) }
        for zxid in 1...1_000 as ClosedRange<Int64> {
            let change = ByteBuilder()
            change.append(bigEndian: zxid)
            change.append(bigEndian: Int64(9))
            change.append(bigEndian: ChangeRecord.Kind.accessChanged.rawValue)
            change.append(juteBytes: path)
            change.append(juteBytes: [UInt8(zxid % 2)])
            var stat = Stat()
            stat.czxid = zxid
            stat.encode(into: change)
            change.append(juteBytes: nil)
            try acls.add(change.bytes)
        }
        #expect((950..<1_000).contains(acls.forgottenZxid) && find(acls.forgottenZxid) == nil)
        for zxid in (acls.forgottenZxid + 1)...1_000 { #expect(find(zxid) == [UInt8(zxid % 2)]) }
        acls.forget(through: 1_000)
        #expect(find(1_000) == nil)
    }

    @Test("the pages of a large transaction read its file once")
    func largeTransaction() throws {
        record(1, in: open(at: 0), changeCount: 40_000)
        let journal = open(at: 1)
        #expect(try zxids(journal, after: 0)?.count == 40_000)
        #expect(journal.status.pageCount == 5 && journal.status.fileReadCount == 1)
    }
}
