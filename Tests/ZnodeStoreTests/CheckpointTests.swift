import CoreTypes
import LMDB
import TestDoubles
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ZnodeStore

@Suite("A checkpoint")
struct CheckpointTests {
    @Test("survives close and open, with sessions and the meta row")
    func reopen() throws {
        let directory = try ScratchDirectory("store-reopen")
        var digest = TreeDigest()
        do {
            let driver = try StoreDriver(directory.path)
            try driver.open()
            try driver.create("/a", data: [1, 2, 3])
            try driver.create("/a/e", .ephemeral, data: [])
            try driver.create("/a/c", .container, data: nil)
            try driver.checkpoint()
            digest = driver.tree.digest()
            try driver.create("/after")
        }
        let driver = try StoreDriver(directory.path)
        #expect(driver.tree.digest() == digest)
        #expect(try driver.data("/a") == [1, 2, 3])
        #expect(driver.tree.sessionCount == 1)
        #expect(driver.tree.ephemeralCount == 1)
        #expect(throws: TreeFailure.self) { try driver.data("/after") }
    }

    @Test("holds the same rows as the model store after random operations")
    func model() throws {
        let seed: UInt64 = 0x5703_E000
        var random = SplitMix64(seed: seed)
        let directory = try ScratchDirectory("store-model")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        var paths = [""]
        for round in 0..<25 {
            for _ in 0..<60 { try step(driver, &paths, &random) }
            try driver.checkpoint()
            #expect(
                try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) }, "seed \(seed) round \(round)")
            let system = try driver.store.systemRows()
            #expect(system == driver.model.systemRows.map { StoredRow($0) }, "seed \(seed) round \(round)")
            #expect(try largeDataCount(driver.store) == driver.model.largeDataCount, "seed \(seed) round \(round)")
            let report = try driver.store.verify()
            #expect(report.findings == [], "seed \(seed) round \(round)")
            #expect(report.rowCount == driver.tree.nodeCount, "seed \(seed) round \(round)")
        }
        #expect(driver.model.largeDataCount > 0)
    }

    /// One random change: creates of every size and name length, sets, deletes.
    private func step(_ driver: StoreDriver, _ paths: inout [String], _ random: inout SplitMix64) throws {
        let path = paths.randomElement(using: &random) ?? ""
        let sizes = [0, 1, 100, 1_024, 1_025, 2_000, 2_001, 4_040, 4_072, 4_073, 7_000, 9_000]
        let size = sizes.randomElement(using: &random) ?? 0
        let data = [UInt8](repeating: UInt8.random(in: 0...255, using: &random), count: size)
        switch Int.random(in: 0..<10, using: &random) {
        case 0..<5:
            let lengths = [1, 2, 3, 20, 485, 486, 487, 502, 503, 504, 600, 3_000]
            let length = lengths.randomElement(using: &random) ?? 1
            let name = String(UInt64.random(in: 0..<40, using: &random)) + String(repeating: "n", count: length)
            if try driver.create(path + "/" + name, data: data) == .ok, path.utf8.count < 6_000 {
                paths.append(path + "/" + name)
            }
        case 5..<8:
            try driver.set(path.isEmpty ? "/" : path, data)
        default:
            if !path.isEmpty, try driver.delete(path) == .ok { paths.removeAll { $0 == path } }
        }
    }

    private func largeDataCount(_ store: ZnodeStore) throws -> Int {
        Set(try store.chunkRows().map { Array($0.key.prefix(8)) }).count
    }

    @Test("packs values of any size", arguments: [100, 1_000, 2_100, 4_096, 7_000, 100_000])
    func packing(dataByteCount: Int) throws {
        let directory = try ScratchDirectory("store-packing")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        for number in 0..<500_000 / dataByteCount {
            try driver.create("/\(number)", data: [UInt8](repeating: 7, count: dataByteCount))
        }
        try driver.checkpoint()
        let run = try #require(driver.store.tables.manifest.runs.first)
        #expect(run.geometry.byteCount < run.rowByteCount * 3 / 2)
    }

    @Test("that writes the same delta twice gives the same rows")
    func twice() throws {
        let directory = try ScratchDirectory("store-twice")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        try driver.create("/a", data: [UInt8](repeating: 1, count: 5_000))
        try driver.checkpoint()
        try driver.set("/a", [UInt8](repeating: 2, count: 7_000))
        try driver.create("/b", data: [UInt8](repeating: 3, count: 3_000))
        let delta = driver.tree.freeze()
        try driver.store.writeCheckpoint(delta)
        let once = (try driver.store.nodeRows(), try driver.store.chunkRows(), try driver.store.systemRows())
        try driver.store.writeCheckpoint(delta)
        #expect(try driver.store.nodeRows() == once.0)
        #expect(try driver.store.chunkRows() == once.1)
        #expect(try driver.store.systemRows() == once.2)
        #expect(try driver.store.verify().findings == [])
    }

    @Test("reports its row counts and duration")
    func status() throws {
        let directory = try ScratchDirectory("store-status")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        try driver.create("/a", data: [UInt8](repeating: 1, count: 5_000))
        try driver.checkpoint()
        let status = driver.store.status
        let last = try #require(status.last)
        #expect(last.rowCount == 5 && last.chunkCount == 2)
        #expect(status.readerCount == 1)
        #expect(status.usedByteCount > 0 && status.usedByteCount < 200_000)
    }

    @Test("omits the rows that commands have only read")
    func unchangedRows() throws {
        let directory = try ScratchDirectory("store-unchanged")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        for path in ["/a", "/a/b", "/a/b/c", "/d"] { try driver.create(path) }
        try driver.checkpoint()
        #expect(try driver.create("/d") == .nodeExists)
        try driver.set("/a/b/c", [2])
        try driver.checkpoint()
        #expect(driver.store.status.last?.rowCount == 1)
    }

    @Test("that exceeds the size limit reports that, and leaves the previous one intact")
    func mapFull() throws {
        let directory = try ScratchDirectory("store-full")
        var options = ZnodeStoreOptions()
        options.byteCountMax = 1 << 20
        let driver = try StoreDriver(directory.path, options: options)
        try driver.open()
        try driver.create("/a")
        try driver.checkpoint()
        let before = try driver.store.nodeRows()
        try driver.create("/b", data: [UInt8](repeating: 1, count: 1_000_000))
        try driver.create("/c", data: [UInt8](repeating: 1, count: 1_000_000))
        let delta = driver.tree.freeze()
        let error = #expect(throws: StoreError.self) { try driver.store.writeCheckpoint(delta) }
        #expect(error?.kind == .mapFull)
        #expect(try driver.store.nodeRows() == before)
        #expect(try driver.store.verify().findings == [])
        #expect(try directory.tableNames().count == 1)
        // Reads are still served from the deltas.
        #expect(try driver.data("/c").count == 1_000_000)
    }
}
