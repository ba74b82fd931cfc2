import CoreTypes
import LMDB
import PosixIO
import SystemPackage
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ZnodeStore

/// The store is opened as a large one is, without verifying its pages first.
@Suite("Disk faults that are aimed at a store's pages")
final class AimedFaultTests {
    enum Fault: UInt64, CaseIterable { case flip, zeroedBlock, lostWrite, misdirectedWrite, truncation }

    private let directory: ScratchDirectory
    /// Earlier tables with the same keys in the same pages, which a lost write uncovers.
    private let formerTables: [[UInt8]]
    private let paths = stride(from: 100, to: 710, by: 10).map { "/dir/z\($0)" } + ["/dir/z602", "/large"]

    init() throws {
        let directory = try ScratchDirectory("aimed-faults")
        let driver = try makeStoreWithRuns(directory.path, tableByteCount: 24_000)
        formerTables = try directory.tableNames().map(directory.read)
        try driver.create("/large", data: [UInt8](repeating: 5, count: 20_000))
        for number in stride(from: 100, to: 700, by: 20) {
            try driver.set("/dir/z\(number)", [UInt8](repeating: 4, count: 300))
        }
        try driver.checkpoint()
        for _ in 0..<2 { try driver.store.perform(.merge) }
        self.directory = directory
    }

    private func open(isReadOnly: Bool = true) throws -> StoreDriver {
        var options = ZnodeStoreOptions.miniature
        options.pagesCheckedByteCountMax = 0
        options.isReadOnly = isReadOnly
        return try StoreDriver(directory.path, options: options)
    }

    /// Nil stands for a reported fault, and an empty value for "no node".
    private func answers(_ driver: StoreDriver, looksAhead: Bool) -> [[UInt8]?] {
        if looksAhead { driver.lookAhead(paths) }
        let values = paths.map { path -> [UInt8]? in
            do { return try driver.data(path) } catch { return error as? TreeFailure == .refused(.noNode) ? [] : nil }
        }
        // A scan does not check the rows, so only the pages' checksums protect this answer.
        var sum: UInt64 = 0
        let scanned: Void? = try? StoreView(driver.store.tables).forEachRow(.nodes) { key, value in
            sum &+= hash64(key) ^ hash64(value)
            return true
        }
        return values + [scanned.map { Array(String(sum).utf8) }]
    }

    private func apply(_ fault: Fault, to bytes: inout [UInt8], _ random: inout SplitMix64) throws {
        let start = Int.random(in: 0..<bytes.count, using: &random) / 4_096 * 4_096
        let block = start..<min(start + 4_096, bytes.count)
        func copy(from source: [UInt8], at offset: Int) {
            bytes.replaceSubrange(
                block,
                with: (source.dropFirst(offset).prefix(4_096) + repeatElement(0, count: 4_096)).prefix(block.count))
        }
        switch fault {
        case .flip:
            // The header and the first offsets, or the first entries.
            let part = Bool.random(using: &random) ? block.prefix(32) : block.suffix(200)
            bytes[Int.random(in: part, using: &random)] ^= 1 << (random.next() % 8)
        case .zeroedBlock: copy(from: [], at: 0)
        case .lostWrite:
            let former = try #require(formerTables.randomElement(using: &random))
            // A whole earlier file comes with its own checksums.
            if random.next() % 4 == 0 { bytes = former } else { copy(from: former, at: start) }
        case .misdirectedWrite: copy(from: bytes, at: Int.random(in: 0..<bytes.count, using: &random) / 4_096 * 4_096)
        case .truncation: bytes.removeSubrange(start...)
        }
    }

    @Test("give no wrong answer, and verification finds each of them", arguments: Fault.allCases)
    func reads(fault: Fault) throws {
        var random = SplitMix64(seed: 78 + fault.rawValue)
        let expected = answers(try open(), looksAhead: false)
        let names = try directory.tableNames() + ["znodes/manifest"]
        var counts = (faults: 0, refusedReads: 0)
        while counts.faults < 200 {
            let name = names[counts.faults % names.count]
            let intact = try directory.read(name)
            var bytes = intact
            try apply(name.hasSuffix(".mdb") || fault != .misdirectedWrite ? fault : .lostWrite, to: &bytes, &random)
            if bytes == intact { continue }
            counts.faults += 1
            try directory.write(bytes, to: name)
            do {
                let driver = try open()
                let found = answers(driver, looksAhead: Bool.random(using: &random))
                #expect(zip(found, expected).allSatisfy { $0 == nil || $0 == $1 }, "fault \(counts.faults)")
                let finding = try driver.store.verify().findings.first
                #expect(finding?.path.hasSuffix(name) == true, "fault \(counts.faults)")
                if found.contains(nil) { counts.refusedReads += 1 }
            } catch {
                #expect("\(error)".contains(name) && "\(error)".contains("rebuild"))
            }
            try directory.write(intact, to: name)
        }
        #expect(counts.refusedReads > 30 || fault == .truncation)
    }

    @Test(
        "get no valid checksum from a merge",
        arguments: [false, true])
    func merge(isRun: Bool) throws {
        let driver = try open(isReadOnly: false)
        #expect(answers(driver, looksAhead: true).allSatisfy { $0 != nil })
        let tables = driver.store.tables
        let table = try #require(
            isRun ? tables.manifest.runs.first : tables.manifest.partitions.last { $0.pendingByteCount > 0 }?.table)
        let path = try #require(tables.tables[table.number]).file.path
        // This shortens the root's list of entries, and leaves every row valid.
        let offset = UInt64(
            table.roots[0] * table.geometry.pageByteCount + table.geometry.format.pageHeaderByteCount - 4)
        let file = try directory.fileSystem.open(FilePath(path), .write)
        let byte = try file.read(byteCountMax: 1, at: offset).map { $0 - 2 }
        try file.write(byte.span.bytes, at: offset)
        #expect(#expect(throws: StoreError.self) { try driver.store.compact() }?.kind == .damaged)
        #expect(answers(driver, looksAhead: true).contains(nil))
    }

    @Test(
        "give no wrong answer when the kernel rereads a page that was verified before",
        arguments: Fault.allCases.filter { $0 != .truncation })
    func rereads(fault: Fault) throws {
        var random = SplitMix64(seed: 102 + fault.rawValue)
        let driver = try open()
        let expected = answers(driver, looksAhead: false)
        let names = try directory.tableNames()
        var refusedCount = 0
        for round in 0..<200 {
            let name = names[round % names.count]
            let intact = try directory.read(name)
            var bytes = intact
            try apply(fault, to: &bytes, &random)
            try driver.store.verifyPages(of: driver.store.tables, VerifyPace())
            // The fault comes before the lookahead, or between the lookahead and the reads.
            if round % 3 == 0 { driver.lookAhead(paths) }
            try overwrite(name, with: bytes)
            let found = answers(driver, looksAhead: round % 3 == 1)
            #expect(zip(found, expected).allSatisfy { $0 == nil || $0 == $1 }, "round \(round)")
            if found.contains(nil) { refusedCount += 1 }
            try overwrite(name, with: intact)
        }
        #expect(refusedCount > 30)
    }

    /// Changes a file under its map.
    private func overwrite(_ name: String, with bytes: [UInt8]) throws {
        try directory.fileSystem.open(directory.file(name), .write).write(bytes.span.bytes, at: 0)
    }
}
