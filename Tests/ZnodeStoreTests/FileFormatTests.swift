import LMDB
import PosixIO
import SystemPackage
import TestSupport
import Testing

@testable import ZnodeStore

/// The golden files hold `makeSampleStore(znodes: 200)` as each LMDB release wrote it. Whichever release is linked, one of
/// them has the other format.
@Suite("The file formats of LMDB 0.9 and 1.0")
struct FileFormatTests {
    private static let name = "znodes.mdb"

    private func golden(_ format: FileFormat) throws -> [UInt8] {
        let name = format == .lmdb09 ? "Golden/lmdb-0.9.mdb" : "Golden/lmdb-1.0.mdb"
        return try RealFileSystem().readFile(
            FilePath(#filePath).removingLastComponent().appending(name), byteCountMax: 1 << 24)
    }

    private func foreignFormat() throws -> FileFormat {
        try #require(FileFormat.allCases.first { $0 != LibraryVersion.linked.fileFormat })
    }

    private func rows(_ store: ZnodeStore) throws -> [[StoredRow]] {
        [try store.nodeRows(), try store.chunkRows(), try store.systemRows()]
    }

    @Test("a store of either format opens with every row", arguments: FileFormat.allCases)
    func opens(format: FileFormat) throws {
        let (directory, other) = (try ScratchDirectory("format"), try ScratchDirectory("format-expected"))
        let expected = try rows(try makeSampleStore(other.path, znodes: 200).store)
        try directory.write(try golden(format), to: Self.name)
        for isConverted in [format != LibraryVersion.linked.fileFormat, false] {
            let store = try ZnodeStore.open(directory.path)
            #expect((store.conversionNotice != nil) == isConverted)
            #expect(try rows(store) == expected)
            #expect(try store.verify().findings == [])
        }
        #expect(try directory.fileSystem.list(directory.path) == [Self.name])
    }

    @Test("a conversion keeps the runs, and the progress of their merge")
    func runs() throws {
        let directory = try ScratchDirectory("format-runs")
        func makeRows() throws -> [[StoredRow]] {
            let store = try makeStoreWithRuns(directory.path).store
            _ = try store.maintain()
            return try rows(store)
        }
        let expected = try makeRows()
        try StoreConversion.run(in: directory.path, RealFileSystem())
        let store = try ZnodeStore.open(directory.path)
        #expect(store.status.runCount == 2)
        #expect(try rows(store) == expected)
        #expect(try store.verify().findings == [])
    }

    @Test("a read-only open refuses the other format, changes nothing and does not call it corrupt")
    func readOnly() throws {
        let directory = try ScratchDirectory("format-read-only")
        let bytes = try golden(try foreignFormat())
        try directory.write(bytes, to: Self.name)
        let error = #expect(throws: StoreError.self) { try ZnodeStore.checkpointSlot(in: directory.path) }
        #expect(error?.kind == .needsConversion)
        #expect(try directory.read(Self.name) == bytes)
    }

    @Test("a failed conversion leaves the old file as it was")
    func failedConversion() throws {
        let directory = try ScratchDirectory("format-failed")
        let bytes = Array(try golden(try foreignFormat()).prefix(40_960))
        try directory.write(bytes, to: Self.name)
        let error = #expect(throws: StoreError.self) { try ZnodeStore.open(directory.path) }
        #expect(error?.kind == .damaged)
        // So the offline tools can repair it.
        #expect(try ZnodeStore.checkpointSlot(in: directory.path) == nil)
        #expect(try directory.fileSystem.list(directory.path) == [Self.name])
        #expect(try directory.read(Self.name) == bytes)
    }

    @Test("the audit finds a page of LMDB 1.0 that claims an uncommitted transaction")
    func futureTransaction() throws {
        let directory = try ScratchDirectory("format-future")
        var bytes = try golden(.lmdb10)
        try directory.write(bytes, to: Self.name)
        try ZnodeStore.checkPages(in: directory.path)
        let root = try MetaPage.read(try directory.fileSystem.open(directory.file(Self.name), [])).main.root
        bytes[Int(root) * 4_096 + 8] += 1
        try directory.write(bytes, to: Self.name)
        let error = #expect(throws: StoreError.self) { try ZnodeStore.checkPages(in: directory.path) }
        #expect(error?.what.contains("never committed") == true)
    }
}
