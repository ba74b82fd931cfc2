import CoreTypes
import LMDB
import PosixIO
import SystemPackage
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ZnodeStore

/// A partition has the value "older" for each znode, and a run has "newer". Then a leaf of the run changes under its map, after
/// it was verified.
@Suite("A page that the disk returns differently the second time")
final class RereadPageTests {
    enum Change: CaseIterable {
        /// The partition's page, whose rows have valid checksums.
        case stalePage
        /// The page loses its last row, which uncovers that of the partition.
        case hiddenRow
        /// The lengths of a tombstone, today and in store format 2.
        case lengthZero, lengthNine
        case longerLength
    }

    enum Read: CaseIterable { case search, lookaheadBefore, lookaheadAfter, scan }

    private let directory: ScratchDirectory
    private let driver: StoreDriver
    private let names = (100..<400).map { "z\($0)" }
    private let older = Array("older".utf8)
    private let newer = Array("newer".utf8)

    init() throws {
        directory = try ScratchDirectory("reread")
        driver = try StoreDriver(directory.path)
        try driver.open()
        for name in names { try driver.create("/" + name, data: older) }
        try driver.checkpoint()
        try driver.store.compact()
        for name in names { try driver.set("/" + name, newer) }
        try driver.checkpoint()
    }

    /// The offsets and contents of a table's leaves that hold a value.
    private func leaves(of table: Manifest.Table, with value: [UInt8]) throws -> [(offset: Int, bytes: [UInt8])] {
        let bytes = try directory.fileSystem.readFile(path(of: table), byteCountMax: 1 << 24)
        let size = table.geometry.pageByteCount
        return (0..<table.geometry.pageCount).map { ($0 * size, Array(bytes[$0 * size..<($0 + 1) * size])) }
            .filter { $0.bytes.contains(value) }
    }

    private func path(of table: Manifest.Table) -> FilePath {
        driver.store.directory.current.path(ofTable: table.number)
    }

    private func apply(_ change: Change) throws {
        let manifest = driver.store.tables.manifest
        let run = try #require(manifest.runs.first)
        var (offset, page) = try #require(leaves(of: run, with: newer).first)
        let header = run.geometry.format.pageHeaderByteCount
        let entry = Int(page.span.bytes.integer(at: header + 2, UInt16.self)) + (header == 16 ? 0 : header)
        switch change {
        case .stalePage: page = try #require(leaves(of: manifest.partitions[0].table, with: older).first).bytes
        case .hiddenRow: page[header - 4] &-= 2
        case .lengthZero: page[entry] = 0
        case .lengthNine: page[entry] = 9
        case .longerLength: page[entry] += 1
        }
        try directory.fileSystem.open(path(of: run), .write).write(page.span.bytes, at: UInt64(offset))
    }

    /// Nil stands for a reported fault, and an empty value for "no node".
    private func values() -> [[UInt8]?] {
        names.map { name in
            do { return try driver.data("/" + name) } catch {
                return error as? TreeFailure == .refused(.noNode) ? [] : nil
            }
        }
    }

    @Test("gives the right value or a fault", arguments: Change.allCases, Read.allCases)
    func reads(change: Change, read: Read) throws {
        #expect(values().allSatisfy { $0 == newer })
        let paths = names.map { "/" + $0 }
        if read == .lookaheadBefore { driver.lookAhead(paths) }
        try apply(change)
        if read == .lookaheadAfter { driver.lookAhead(paths) }
        if read == .scan {
            #expect(throws: StorageFault.self) {
                try driver.store.makeReader().forEachChild(of: .root, after: RawSpan()) { _, _ in true }
            }
        } else {
            #expect(Set(values()) == [newer, nil])
        }
    }

    @Test("does not change the rows of a scan that is in that page", arguments: Change.allCases)
    func duringScan(change: Change) throws {
        var newerCount = 0
        var hasChanged = false
        try driver.store.makeReader().forEachChild(of: .root, after: RawSpan()) { _, value in
            if !exchange(&hasChanged, with: true) { #expect(throws: Never.self) { try self.apply(change) } }
            if value.copied.suffix(newer.count).elementsEqual(newer) { newerCount += 1 }
            return true
        }
        #expect(newerCount == names.count)
    }
}
