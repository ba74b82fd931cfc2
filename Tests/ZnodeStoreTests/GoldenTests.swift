import CoreTypes
import LMDB
import PosixIO
import SnapshotFile
import SystemPackage
import TestSupport
import Testing
import ZnodeTree

@testable import ZnodeStore

/// Store format version 1. These rows must always remain readable. The file is a snapshot, which holds the store's rows
/// unchanged.
@Suite("The rows of the golden store")
struct StoreGoldenTests {
    private let golden = FilePath(#filePath).removingLastComponent().appending("Golden/store-version-1.snapshot")
    private let fileSystem = RealFileSystem()

    @Test("are restored to the tree they were written from")
    func reads() throws {
        let directory = try ScratchDirectory("golden-read")
        let restored = try ZnodeStore.restore(in: directory.path, from: SnapshotReader(golden, fileSystem: fileSystem))
        #expect(restored.nodeCount == 17)
        let driver = try StoreDriver(directory.path)
        #expect(try driver.data("/dir/z4") == [4, 4, 4, 4])
        #expect(try driver.data("/large").count == 10_000)
        #expect(try driver.data("/" + String(repeating: "long", count: 300)) == [1])
        #expect(driver.tree.ephemeralCount == 1 && driver.tree.sessionCount == 1)
        #expect(try driver.store.verify().findings == [])
    }

    @Test("are written again, byte for byte")
    func writes() throws {
        let directory = try ScratchDirectory("golden-write")
        let driver = try makeSampleStore(directory.path, znodes: 6)
        let path = directory.file("snapshot")
        _ = try driver.store.writeSnapshot(to: path, origin: sampleOrigin, fileSystem: fileSystem)
        let found = try rows(path)
        let isThere = try fileSystem.exists(golden)
        if !isThere {
            _ = try driver.store.writeSnapshot(to: golden, origin: sampleOrigin, fileSystem: fileSystem)
            Issue.record("the golden file was missing and was written: look at it before it is committed")
        }
        #expect(try found == rows(golden))
    }

    @Test("the keys of large data have these bytes")
    func bytes() {
        let key = ByteBuilder()
        ChunkKey.replace(key, node: NodeID(rawValue: 0x0102_0304_0506_0708), index: 0x090A)
        let bytes = key.bytes.copied
        #expect(bytes == [1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
    }

    @Test("are read from the tables and the manifest of store format 3, which is encoded again byte for byte")
    func tables() throws {
        let directory = try ScratchDirectory("golden-tables")
        let driver = try makeStoreWithRuns(directory.path, tableByteCount: 30_000)
        try driver.store.claim(for: sampleOrigin.cluster)
        try driver.create("/large", data: [UInt8](repeating: 5, count: 7_000))
        try driver.checkpoint()
        let path = golden.removingLastComponent().appending("store-version-3")
        if try fileSystem.exists(path) == false {
            try fileSystem.rename(directory.path, to: path)
            Issue.record("the golden store was missing and was written: look at it before it is committed")
        }
        var options = ZnodeStoreOptions()
        options.isReadOnly = true
        let store = try ZnodeStore.open(path, options: options)
        #expect(try store.allRows() == driver.store.allRows())
        #expect(try store.verify().findings == [])
        let manifest = store.tables.manifest
        #expect(manifest.runs.count == 3 && manifest.partitions.count == 2 && manifest.owner == sampleOrigin.cluster)
        let encoded = manifest.encoded()
        let bytes = encoded.bytes.copied
        #expect(try bytes == fileSystem.readFile(path.appending("znodes/manifest"), byteCountMax: 1 << 20))
        let filters = [store, driver.store].map { store in
            store.tables.manifest.runs.map { store.tables.tables[$0.number]?.filter.map { $0.bytes.copied } }
        }
        #expect(filters[0] == filters[1])
    }

    private func rows(_ path: FilePath) throws -> [StoredRow] {
        let reader = try SnapshotReader(path, fileSystem: fileSystem)
        var rows: [StoredRow] = []
        while try reader.moveToNext() { rows.append(StoredRow(key: reader.key.copied, value: reader.value.copied)) }
        return rows
    }
}
