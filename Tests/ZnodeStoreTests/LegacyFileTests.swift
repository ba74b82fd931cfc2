import CoreTypes
import PosixIO
import SystemPackage
import TestSupport
import Testing
import ZnodeTree

@testable import ZnodeStore

/// Earlier releases wrote the golden files: `makeSampleStore` with each LMDB release, and `makeStoreWithRuns`.
@Suite("The store file of releases up to 0.4")
struct LegacyFileTests {
    private static let name = "znodes.mdb"
    private static let goldenNames = ["lmdb-0.9", "lmdb-1.0", "store-version-2"]

    private func golden(_ name: String) throws -> [UInt8] {
        try RealFileSystem().readFile(
            FilePath(#filePath).removingLastComponent().appending("Golden/\(name).mdb"), byteCountMax: 1 << 24)
    }

    private func expectedRows(_ name: String) throws -> [[StoredRow]] {
        let directory = try ScratchDirectory("legacy-expected")
        return try (name.hasPrefix("lmdb") ? makeSampleStore(directory.path) : makeStoreWithRuns(directory.path)).store
            .allRows()
    }

    @Test("is read in place by tools, and converted with every row", arguments: goldenNames)
    func opens(name: String) throws {
        let directory = try ScratchDirectory("legacy")
        let expected = try expectedRows(name)
        try directory.write(try golden(name), to: Self.name)
        var options = ZnodeStoreOptions()
        options.isReadOnly = true
        #expect(try ZnodeStore.open(directory.path, options: options).nodeRows() == expected[0])
        #expect(try directory.fileSystem.list(directory.path) == [Self.name])
        for isConverted in [true, false] {
            let store = try ZnodeStore.open(directory.path, options: .miniature)
            #expect((store.conversionNotice != nil) == isConverted)
            #expect(try store.allRows() == expected)
            #expect(try store.verify().findings == [])
        }
        #expect(try directory.fileSystem.list(directory.path) == ["znodes"])
    }

    @Test("overrides leftover tables, which are set aside if they are newer", arguments: [false, true])
    func overrides(wasInterrupted: Bool) throws {
        let directory = try ScratchDirectory("legacy-overrides")
        let newer = try makeStoreWithRuns(directory.path).store.tables.manifest
        try directory.write(try golden("lmdb-0.9"), to: Self.name)
        let names = StoreDirectory(directory.path)
        if wasInterrupted { try names.rename(names.current.path, to: names.overridden) }
        #expect(try ZnodeStore.open(directory.path).allRows() == expectedRows("lmdb-0.9"))
        #expect(try directory.fileSystem.list(directory.path).sorted() == ["znodes", "znodes.damaged"])
        try names.reinstate("znodes.damaged") {}
        #expect(try names.current.open().manifest == newer)
    }

    @Test("does not override tables if it has no checkpoint")
    func empty() throws {
        let directory = try ScratchDirectory("legacy-empty")
        let expected = try makeStoreWithRuns(directory.path).store.allRows()
        var bytes = try golden("lmdb-0.9")
        // The other meta page describes the store before its only checkpoint.
        bytes[144] = 0
        try directory.write(bytes, to: Self.name)
        #expect(try ZnodeStore.open(directory.path).allRows() == expected)
    }

    @Test("is converted correctly or left as it is, whichever bit has flipped", arguments: goldenNames)
    func flips(name: String) throws {
        let intact = try golden(name)
        let expected = try expectedRows(name)
        var random = SplitMix64(seed: 0xDA_3A6E)
        var refusedCount = 0
        for round in 0..<120 {
            let directory = try ScratchDirectory("legacy-flip")
            var bytes = intact
            let page = Int.random(in: 2..<bytes.count / 4_096, using: &random)
            bytes[page * 4_096 + Int.random(in: round % 2 == 0 ? 8..<40 : 3_900..<4_096, using: &random)] ^=
                1 << (round % 8)
            try directory.write(bytes, to: Self.name)
            do {
                let rows = try ZnodeStore.open(directory.path).allRows()
                #expect(rows == expected, "round \(round)")
            } catch let error as StoreError {
                refusedCount += 1
                #expect(error.provesCorruption)
                #expect(try directory.fileSystem.list(directory.path) == [Self.name])
            }
        }
        #expect(refusedCount > 30)
    }
}
