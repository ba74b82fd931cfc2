import CLMDB
import CoreTypes
import Glibc
import LMDB
import PosixIO
import SystemPackage
import TestSupport
import Testing

/// A file that the library has written, with keys of all lengths and some values in overflow pages.
private final class SampleFile {
    let directory: ScratchDirectory
    let rows: [[[UInt8]]]
    let file: MappedFile
    let database: Database
    private let copies = PageCopies()

    init(pageByteCount: Int, rowCount: Int) throws {
        var random = SplitMix64(seed: UInt64(pageByteCount))
        let keys = (0..<rowCount).map { number in
            let count = Int.random(in: 1...(number % 10 == 0 ? 511 : 40), using: &random)
            return (0..<count).map { _ -> UInt8 in random.next() % 6 == 0 ? 0xC3 : 0 }
        }
        rows = Set(keys).sorted { $0.lexicographicallyPrecedes($1) }.enumerated().map { number, key in
            let count = Int.random(in: 0...(number % 20 == 0 ? 70_000 : 300), using: &random)
            return [key, [UInt8](repeating: UInt8(number % 251), count: count)]
        }
        directory = try ScratchDirectory("lmdb")
        let path = directory.file("file")
        try EmptyDataFile.write(path, pageByteCount: pageByteCount)
        let builder = try FileBuilder(path.string, databaseCount: 1, byteCountMax: 1 << 26)
        try builder.beginDatabase(named: "rows")
        for (key, value) in rows.map({ ($0[0], $0[1]) }) { try builder.append(key.span.bytes, value.span.bytes) }
        try builder.commit()
        let bytes = try directory.read("file")
        let metas = [0, pageByteCount].compactMap { MetaPage(bytes.span.bytes.extracting(droppingFirst: $0)) }
        let meta = try #require(metas.max { $0.transaction < $1.transaction })
        file = try MappedFile(path.string, meta.geometry)
        database = file.database(root: try file.root(ofDatabaseNamed: "rows", mainRoot: meta.mainRoot) ?? 0)
    }

    func scan(from key: [UInt8], isBackward: Bool = false, countMax: Int = .max) throws -> [[[UInt8]]] {
        var cursor = try Cursor(database, at: key.span.bytes, isBackward: isBackward)
        var found: [[[UInt8]]] = []
        while cursor.isAtRow, found.count < countMax {
            found.append([[UInt8](copying: cursor.key), [UInt8](copying: try cursor.value.verified())])
            try cursor.advance()
        }
        return found
    }

    func find(_ key: [UInt8]) throws -> [UInt8]? {
        try database.find(key.span.bytes, using: copies).map { [UInt8](copying: try $0.verified()) }
    }

    func probe(_ keys: [[UInt8]]) -> [[UInt8]?] {
        var probe = PageProbe()
        for key in keys { probe.add(key.span.bytes, in: database) }
        probe.run()
        return keys.indices.map {
            if case .found(let value) = probe.outcome(of: $0) { [UInt8](copying: value.bytes) } else { nil }
        }
    }

    func findWithLibrary(_ keys: [[UInt8]]) throws -> [[UInt8]?] {
        var environment: OpaquePointer?
        var transaction: OpaquePointer?
        var handle: MDB_dbi = 0
        mdb_env_create(&environment)
        defer { mdb_env_close(environment) }
        mdb_env_set_maxdbs(environment, 1)
        try #require(mdb_env_open(environment, file.path, UInt32(MDB_NOSUBDIR | MDB_NOLOCK | MDB_RDONLY), 0) == 0)
        mdb_txn_begin(environment, nil, UInt32(MDB_RDONLY), &transaction)
        defer { mdb_txn_abort(transaction) }
        mdb_dbi_open(transaction, "rows", 0, &handle)
        return keys.map { key in
            key.withUnsafeBytes { bytes in
                var key = MDB_val(mv_size: bytes.count, mv_data: .init(mutating: bytes.baseAddress))
                var value = MDB_val()
                guard mdb_get(transaction, handle, &key, &value) == 0 else { return nil }
                return Array(UnsafeRawBufferPointer(start: value.mv_data, count: value.mv_size))
            }
        }
    }
}

@Suite("A finished LMDB file")
struct LMDBFileTests {
    @Test("gives searches, probes and cursors the rows that the library finds", arguments: [4_096, 16_384, 32_768])
    func agreesWithLibrary(pageByteCount: Int) throws {
        let sample = try SampleFile(pageByteCount: pageByteCount, rowCount: 2_000)
        let rows = sample.rows
        let keys = rows.flatMap { row -> [[UInt8]] in [row[0], row[0] + [0], [UInt8](row[0].prefix(row[0].count - 1))] }
        let expected = try sample.findWithLibrary(keys)
        #expect(sample.file.geometry.pageByteCount == pageByteCount)
        #expect(try keys.map(sample.find) == expected)
        #expect(zip(sample.probe(keys), expected).allSatisfy { $0 == $1 || $0 == [] && $1?.count ?? 0 > 1_500 })
        #expect(try sample.scan(from: []) == rows)
        #expect(try sample.scan(from: [0xFF], isBackward: true).map { $0[0] } == rows.reversed().map { $0[0] })
        for (index, key) in rows.map({ $0[0] }).enumerated() {
            let next = try sample.scan(from: key + [0], countMax: 1).first?[0]
            let previous = try sample.scan(from: key, isBackward: true, countMax: 1).first?[0]
            #expect(next == rows.dropFirst(index + 1).first?[0] && previous == rows.prefix(index).last?[0])
        }
    }

    @Test("is never read out of bounds, even if its pages change after their verification")
    func corruptPages() throws {
        let sample = try SampleFile(pageByteCount: 4_096, rowCount: 300)
        let handle = try sample.directory.fileSystem.open(sample.directory.file("file"), .write)
        var random = SplitMix64(seed: 12)
        var counts = (found: 0, refused: 0)
        for round in 0..<10_000 {
            let page = Int.random(in: 2..<sample.file.geometry.pageCount, using: &random)
            let offset = Int.random(in: 0..<(round % 8 == 0 ? 64 : 4_096), using: &random)
            let byte = [UInt8.random(in: 0...255, using: &random)]
            try handle.write(byte.span.bytes, at: UInt64(page * 4_096 + offset))
            let key = sample.rows[round % sample.rows.count][0]
            #expect(sample.probe([key])[0]?.count ?? 0 < 4_096)
            if (try? sample.find(key)) != nil { counts.found += 1 }
            if (try? sample.scan(from: key, isBackward: round % 2 == 0, countMax: 8)) == nil { counts.refused += 1 }
        }
        #expect(counts.found > 0 && counts.refused > 0)
    }

    @Test("reports a page that cannot be read, instead of crashing")
    func unreadable() throws {
        let sample = try SampleFile(pageByteCount: 4_096, rowCount: 300)
        try sample.directory.fileSystem.open(sample.directory.file("file"), .write).resize(to: 8_192)
        #expect(#expect(throws: LMDBError.self) { try sample.scan(from: []) }?.kind == .corrupted)
        #expect(
            #expect(throws: LMDBError.self) { try MappedFile(sample.file.path, sample.file.geometry) }?.kind
                == .truncated)
    }

    @Test("a child process does not inherit a file that is being built")
    func closeOnExec() throws {
        let directory = try ScratchDirectory("lmdb-exec")
        let path = directory.file("file").string
        let builder = try FileBuilder(path, databaseCount: 1, byteCountMax: 1 << 20)
        var file = stat()
        try #require(stat(path, &file) == 0)
        let descriptors = (Int32(0)..<65_536).filter { descriptor in
            var opened = stat()
            return fstat(descriptor, &opened) == 0 && opened.st_dev == file.st_dev && opened.st_ino == file.st_ino
        }
        #expect(Set(descriptors.map { fcntl($0, F_GETFD) }) == [FD_CLOEXEC])
        try builder.commit()
    }

    @Test("takes no key out of order")
    func order() throws {
        let directory = try ScratchDirectory("lmdb-order")
        let builder = try FileBuilder(directory.file("file").string, databaseCount: 1, byteCountMax: 1 << 20)
        let key: [UInt8] = [1]
        try builder.beginDatabase(named: "rows")
        try builder.append(key.span.bytes, RawSpan())
        #expect(#expect(throws: LMDBError.self) { try builder.append(key.span.bytes, RawSpan()) }?.kind == .invalidKey)
    }
}
