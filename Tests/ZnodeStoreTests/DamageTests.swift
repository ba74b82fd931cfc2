import CoreTypes
import LMDB
import PosixIO
import SystemPackage
import TestSupport
import Testing
import ZnodeTree

@testable import ZnodeStore

@Suite("A corrupt store")
struct StoreDamageTests {
    @Test("reports the file and key when a row corrupted while the store is open is read")
    func readsFault() throws {
        let directory = try ScratchDirectory("damage-read")
        let driver = try makeSampleStore(directory.path)
        let row = try #require(try driver.store.nodeRows().first { $0.key.suffix(3) == Array("z77".utf8) })
        let reader = try driver.store.makeReader()
        let buffer = ZnodeBuffer()
        let parent = NodeID(rawValue: row.key.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
        let name = Array("z77".utf8)
        let key = row.key.span.bytes.hexadecimal
        let isThere = try reader.read(parent: parent, keyName: name.span.bytes, includingLargeData: true, into: buffer)
        #expect(isThere)
        try flip(directory, finding: row.value, at: row.value.count - 1)
        let fault = #expect(throws: StorageFault.self) {
            try reader.read(parent: parent, keyName: name.span.bytes, includingLargeData: true, into: buffer)
        }
        #expect(fault?.location.contains(directory.path.string) == true)
        #expect(fault?.location.contains(key) == true)
        #expect(fault?.remedy.contains("rebuild") == true)
        let report = try driver.store.verify()
        #expect(report.findings.count == 1)
        #expect(report.findings.first?.what.contains("page") == true)
    }

    @Test("reports corrupt large data only to reads that request the data")
    func largeData() throws {
        let directory = try ScratchDirectory("damage-large")
        let driver = try makeSampleStore(directory.path)
        let chunk = try #require(try driver.store.chunkRows().first)
        try flip(directory, finding: Array(chunk.value.prefix(600)), at: 500)
        let reader = try driver.store.makeReader()
        let buffer = ZnodeBuffer()
        let name = Array("large".utf8)
        #expect(throws: StorageFault.self) {
            try reader.read(parent: .root, keyName: name.span.bytes, includingLargeData: true, into: buffer)
        }
        let isThere = try reader.read(parent: .root, keyName: name.span.bytes, includingLargeData: false, into: buffer)
        #expect(isThere)
        #expect(try driver.store.verify().findings.count == 1)
    }

    @Test(
        "is detected by the totals if a whole row is missing, stale or extra",
        arguments: ["child lost", "parent lost", "older row", "orphan piece", "session lost"])
    func rowsTogether(damage: String) throws {
        let directory = try ScratchDirectory("damage-together")
        let driver = try makeSampleStore(directory.path)
        let store = driver.store
        let nodes = try store.nodeRows()
        let child = try #require(nodes.first { $0.key.suffix(3) == Array("z50".utf8) })
        let parent = try #require(nodes.first { $0.key.suffix(3) == Array("dir".utf8) })
        let session = try #require(try store.systemRows().first { $0.key.first == UInt8(ascii: "s") })
        try driver.set("/dir/z50", [1, 2, 3])
        try driver.checkpoint()
        var rows = try store.allRows()
        var expected = "znodes"
        switch damage {
        case "child lost": rows[0].removeAll { $0.key == child.key }
        case "parent lost": rows[0].removeAll { $0.key == parent.key }
        case "older row":
            rows[0] = nodes
            expected = "digest of the znodes"
        case "orphan piece":
            rows[1].insert(StoredRow(key: [0, 0, 0, 0, 0, 0, 0, 9, 0, 0], value: [1]), at: 0)
            expected = "belongs to no znode"
        default:
            rows[2].removeAll { $0.key == session.key }
            expected = "sessions"
        }
        try ZnodeStore.build(rows, in: directory.path)
        let forged = try ZnodeStore.open(directory.path)
        let other = try ScratchDirectory("damage-copy")
        #expect(#expect(throws: StoreError.self) { try forged.copy(to: other.path) { _ in true } }?.kind == .damaged)
        let report = try forged.verify()
        #expect(report.findings.first?.what.contains(expected) == true, "\(report.findings)")
    }

    @Test("names the parent whose children do not match its row")
    func families() throws {
        let directory = try ScratchDirectory("damage-family")
        let driver = try makeSampleStore(directory.path)
        let store = driver.store
        let child = try #require(try store.nodeRows().first { $0.key.suffix(3) == Array("z50".utf8) })
        let parent = try #require(try store.nodeRows().first { $0.key.suffix(3) == Array("dir".utf8) })
        try ZnodeStore.build(try store.allRows().map { $0.filter { $0 != child } }, in: directory.path)
        let view = StoreView(try ZnodeStore.open(directory.path).tables)
        let faults = try FamilySearch.run(view)
        let key = parent.key.span.bytes.hexadecimal
        #expect(faults.count == 1)
        #expect(faults.first?.location.contains(key) == true)
        #expect(faults.first?.what.contains("202 children") == true || faults.first?.what.contains("201") == true)
    }

    @Test("is not confused with one of a newer version")
    func newerVersion() throws {
        let directory = try ScratchDirectory("damage-version")
        let manifest = try makeSampleStore(directory.path).store.tables.manifest.encoded()
        manifest.overwrite(at: 4, littleEndian: UInt32(9))
        for kind in [StoreError.Kind.damaged, .newerVersion(9)] {
            try directory.write(manifest.bytes.copied, to: "znodes/manifest")
            #expect(#expect(throws: StoreError.self) { try ZnodeStore.open(directory.path) }?.kind == kind)
            manifest.truncate(to: manifest.count - 4)
            manifest.append(littleEndian: crc32c(manifest.bytes))
        }
    }

    @Test("is detected by a scrub and at open if the manifest is stale, and keeps its tables")
    func staleManifest() throws {
        let directory = try ScratchDirectory("damage-stale")
        let store = try makeStoreWithRuns(directory.path).store
        let stale = try directory.read("znodes/manifest")
        try store.perform(.merge)
        let names = try directory.tableNames()
        try directory.write(stale, to: "znodes/manifest")
        #expect(try store.verify().findings.first?.what.contains("stale") == true)
        #expect(#expect(throws: StoreError.self) { try ZnodeStore.open(directory.path) }?.kind == .damaged)
        #expect(try directory.tableNames() == names)
    }

    @Test("is detected by a scrub if an earlier manifest is back with all of its tables")
    func earlierManifest() throws {
        let directory = try ScratchDirectory("damage-earlier")
        let driver = try makeStoreWithRuns(directory.path)
        let earlier = try directory.read("znodes/manifest")
        try driver.checkpoint()
        try directory.write(earlier, to: "znodes/manifest")
        #expect(try driver.store.verify().findings.first?.what == "the manifest is stale")
    }

    @Test("is not reported because of the files that a crash has left")
    func leftovers() throws {
        let directory = try ScratchDirectory("damage-leftover")
        _ = try ZnodeStore.open(directory.path)
        try directory.fileSystem.createDirectory(directory.file("znodes.new"))
        for name in ["znodes.mdb.new", "znodes.mdb.new-lock", "znodes.new/manifest", "znodes/00000001.mdb"] {
            try directory.write([1, 2, 3], to: name)
        }
        #expect(try makeSampleStore(directory.path).store.verify().isWhole)
        #expect(try directory.fileSystem.list(directory.path) == ["znodes"])
    }
}
