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
    private static let name = "znodes.mdb"

    /// Scrubs a closed file. Returns the first error, or nil if the file is intact.
    private func scrub(_ directory: ScratchDirectory) throws -> StoreError? {
        do throws(StoreError) {
            try ZnodeStore.checkPages(in: directory.path)
            return try ZnodeStore.open(directory.path).verify().findings.first
        } catch {
            return error
        }
    }

    private func allRows(_ store: ZnodeStore) throws -> [[StoredRow]] {
        try [store.nodeRows(), store.chunkRows(), store.systemRows()] + store.runRows()
    }

    @Test("is detected for any flipped byte, unless the flip is harmless", arguments: [false, true])
    func flips(hasRuns: Bool) throws {
        let source = try ScratchDirectory("damage-source")
        let rows: [[StoredRow]]
        let used: Int
        do {
            let driver = try hasRuns ? makeStoreWithRuns(source.path) : makeSampleStore(source.path)
            if !hasRuns {
                try driver.delete("/dir/z9")
                try driver.checkpoint()
            }
            #expect((driver.store.status.runCount > 0) == hasRuns)
            used = driver.store.file.environment.information.usedByteCount / 4_096
            rows = try allRows(driver.store)
        }
        let bytes = Array(try source.read(Self.name).prefix(used * 4_096))
        var random = SplitMix64(seed: 0xDA_3A6E)
        var outcomes = (noticed: 0, harmless: 0)
        for page in 0..<used {
            for offset in interestingOffsets(Array(bytes[(page * 4_096)..<(page * 4_096 + 4_096)]), &random) {
                let directory = try ScratchDirectory("damage")
                var damaged = bytes
                let mask: UInt8 = 1 << UInt8.random(in: 0..<8, using: &random)
                damaged[page * 4_096 + offset] ^= mask
                try directory.write(damaged, to: Self.name)
                if let finding = try scrub(directory) {
                    outcomes.noticed += 1
                    #expect(finding.path.contains(Self.name) && !finding.remedy.isEmpty)
                    continue
                }
                outcomes.harmless += 1
                let found = try allRows(ZnodeStore.open(directory.path))
                #expect(found == rows, "page \(page) offset \(offset) mask \(mask) changed rows unnoticed")
            }
        }
        #expect(outcomes.noticed > outcomes.harmless)
    }

    @Test("is rejected at open if a page entry points elsewhere, before a row can appear missing")
    func pointer() throws {
        let source = try ScratchDirectory("damage-pointer")
        do { _ = try makeSampleStore(source.path) }
        let bytes = try source.read(Self.name)
        var pageCount = 0
        for page in stride(from: 8_192, to: bytes.count, by: 4_096) where bytes[page + format.flagsOffset] & 3 != 0 {
            let directory = try ScratchDirectory("damage-pointer")
            var damaged = bytes
            damaged[page + format.headerByteCount + 3] ^= 4
            try directory.write(damaged, to: Self.name)
            // Corruption of unused pages is harmless.
            guard (try? ZnodeStore.checkPages(in: directory.path)) == nil else { continue }
            pageCount += 1
            let error = #expect(throws: StoreError.self) { try ZnodeStore.open(directory.path) }
            #expect(error?.kind == .damaged && error?.description.contains("page \(page / 4_096)") == true)
        }
        #expect(pageCount > 2)
    }

    private var format: PageFormat { PageFormat(file: LibraryVersion.linked.fileFormat ?? .lmdb09) }

    /// The header, the pointers, the first bytes of entries, and some bytes anywhere.
    private func interestingOffsets(_ page: [UInt8], _ random: inout SplitMix64) -> [Int] {
        var offsets = Array(0..<(format.headerByteCount + 8))
        let lower = min(format.position(in: page.span.bytes, at: format.lowerOffset), 4_096)
        for pointer in stride(from: format.headerByteCount, to: lower - 1, by: 2).prefix(3) {
            let node = format.position(in: page.span.bytes, at: pointer)
            offsets += [pointer, pointer + 1]
            if node + 20 < 4_096 { offsets += Array(node..<(node + 20)) }
        }
        offsets += (0..<8).map { _ in Int.random(in: 0..<4_096, using: &random) }
        return Array(offsets.shuffled(using: &random).prefix(16))
    }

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
        #expect(report.findings.first?.what.contains(key) == true)
    }

    @Test("reports corrupt large data only to reads that request the data")
    func largeData() throws {
        let directory = try ScratchDirectory("damage-large")
        let driver = try makeSampleStore(directory.path)
        let chunk = try #require(try driver.store.chunkRows().dropFirst(2).first)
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
        var transaction = try store.file.environment.beginWriting()
        var expected = ""
        switch damage {
        case "child lost":
            try transaction.remove(store.file.databases.nodes, child.key.span.bytes)
            expected = "znodes"
        case "parent lost":
            try transaction.remove(store.file.databases.nodes, parent.key.span.bytes)
            expected = "znodes"
        case "older row":
            try transaction.put(store.file.databases.nodes, child.key.span.bytes, child.value.span.bytes)
            expected = "digest of the znodes"
        case "orphan piece":
            let key: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 9, 0, 0]
            try transaction.put(store.file.databases.chunks, key.span.bytes, key.span.bytes)
            expected = "belongs to no znode"
        default:
            try transaction.remove(store.file.databases.system, session.key.span.bytes)
            expected = "sessions"
        }
        try transaction.commit()
        let report = try store.verify()
        #expect(report.findings.first?.what.contains(expected) == true, "\(report.findings)")
    }

    @Test("names the parent whose children do not match its row")
    func families() throws {
        let directory = try ScratchDirectory("damage-family")
        let driver = try makeSampleStore(directory.path)
        let store = driver.store
        let child = try #require(try store.nodeRows().first { $0.key.suffix(3) == Array("z50".utf8) })
        let parent = try #require(try store.nodeRows().first { $0.key.suffix(3) == Array("dir".utf8) })
        var transaction = try store.file.environment.beginWriting()
        try transaction.remove(store.file.databases.nodes, child.key.span.bytes)
        try transaction.commit()
        let view = try StoreView(store.file)
        let faults = try FamilySearch.run(view)
        let key = parent.key.span.bytes.hexadecimal
        #expect(faults.count == 1)
        #expect(faults.first?.location.contains(key) == true)
        #expect(faults.first?.what.contains("202 children") == true || faults.first?.what.contains("201") == true)
    }

    @Test("is rejected at open for a newer version, another file type or a corrupt marker")
    func marker() throws {
        let directory = try ScratchDirectory("damage-marker")
        do {
            let driver = try makeSampleStore(directory.path)
            var marker = StoreMarker()
            marker.version = 9
            let value = marker.encode()
            var transaction = try driver.store.file.environment.beginWriting()
            let key = StoreMarker.key
            try transaction.put(driver.store.file.databases.system, key.span.bytes, value.bytes)
            try transaction.commit()
        }
        var error = #expect(throws: StoreError.self) { try ZnodeStore.open(directory.path) }
        #expect(error?.kind == .newerVersion(9))
        try directory.write([UInt8](repeating: 0x41, count: 50_000), to: Self.name)
        error = #expect(throws: StoreError.self) { try ZnodeStore.open(directory.path) }
        #expect(error?.kind == .notAStore)
    }

    @Test("that is truncated is rejected with the file's name")
    func cut() throws {
        let source = try ScratchDirectory("damage-cutsource")
        do { _ = try makeSampleStore(source.path) }
        let bytes = try source.read(Self.name)
        for count in [0, 1, 100, 4_096, 5_000, 8_192, 12_288, 40_000] {
            let directory = try ScratchDirectory("damage-cut")
            try directory.write(Array(bytes.prefix(count)), to: Self.name)
            let error = try scrub(directory)
            #expect(error?.path.contains(directory.path.string) == true, "cut to \(count)")
        }
    }

    @Test("a temporary file that a crash left is removed, and not mistaken for the store")
    func leftovers() throws {
        let directory = try ScratchDirectory("damage-leftover")
        try directory.write([1, 2, 3], to: "znodes.mdb.new")
        try directory.write([], to: "znodes.mdb.new-lock")
        let store = try ZnodeStore.open(directory.path)
        #expect(try store.meta() == nil)
        #expect(try store.verify().isWhole)
        #expect(try directory.fileSystem.list(directory.path) == ["znodes.mdb"])
    }
}
