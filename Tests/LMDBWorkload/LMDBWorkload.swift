import CoreTypes
import LMDB
import PosixIO
import SystemPackage
import TestSupport

/// Runs seeded random transactions: single and bulk writes, ordered and unordered; bulk deletes; values with overflow
/// pages; readers that hold old states; aborted transactions; and reopening the file.
struct LMDBWorkload {
    private let directory: FilePath
    private let fileSystem = RealFileSystem()
    private var random: SplitMix64
    private var environment: Environment?
    private var databases: [Database] = []
    private var readers: [Reader] = []
    private var putCount = 0
    private var removedCount = 0
    private var pageCountMax = 0

    /// Above this size, the workload deletes more than it writes.
    private static let byteCountHigh = 6 * 1_048_576
    private static let names = ["nodes", "chunks", "system", "long"]

    /// Holds one state, so that no page of it is reused.
    private final class Reader {
        let transaction: ReadTransaction
        init(_ environment: Environment) throws { transaction = try environment.beginReading() }
    }

    init(in directory: FilePath, seed: UInt64, pageByteCount: Int) throws {
        self.directory = directory
        random = SplitMix64(seed: seed)
        try fileSystem.createDirectory(directory)
        try EmptyDataFile.write(path, pageByteCount: pageByteCount)
        try open()
    }

    private var path: FilePath { directory.appending("znodes.mdb") }

    var summary: String {
        "\(putCount) rows written, \(removedCount) removed, up to \(pageCountMax) pages"
    }

    func removeFiles() throws {
        for name in try fileSystem.list(directory) { try fileSystem.remove(directory.appending(name)) }
    }

    // MARK: Files

    private mutating func open() throws {
        let environment = try Environment.open(path.string)
        let transaction = try environment.beginWriting()
        databases = try Self.names.map { try transaction.makeDatabase(named: $0) }
        try transaction.commit()
        self.environment = environment
    }

    // MARK: Transactions

    mutating func commit() throws {
        try changeReaders()
        if chance(1, of: 200) {
            readers = []
            environment = nil
            try open()
        }
        guard let environment else { return }
        // An aborted transaction must leave no trace.
        if chance(1, of: 20) { _ = try change(environment) }
        let transaction = try change(environment)
        try transaction.commit()
        pageCountMax = max(pageCountMax, environment.information.usedByteCount / environment.pageByteCount)
    }

    private mutating func changeReaders() throws {
        if !readers.isEmpty, chance(1, of: 12) { readers.remove(at: below(readers.count)) }
        if readers.count < 3, chance(1, of: 20), let environment { readers.append(try Reader(environment)) }
    }

    private mutating func change(_ environment: Environment) throws -> WriteTransaction {
        var transaction = try environment.beginWriting()
        for _ in 0...below(3) {
            let database = databases[below(databases.count)]
            let free = try environment.beginReading().freePageCount() * environment.pageByteCount
            let isFull = environment.information.usedByteCount - free > Self.byteCountHigh
            switch below(isFull ? 4 : 10) {
            case 0: try remove(&transaction, database, below(20) + 1)
            case 1: try remove(&transaction, database, below(200) + 1)
            case 2: try remove(&transaction, database, below(5_000) + 1)
            case 3: try remove(&transaction, database, .max)
            case 4, 5, 6: try put(&transaction, database, below(20) + 1)
            case 7: try put(&transaction, database, below(300) + 1)
            default: try append(&transaction, database, below(2_000) + 1)
            }
        }
        return transaction
    }

    /// Writes rows with random keys.
    private mutating func put(_ transaction: inout WriteTransaction, _ database: Database, _ count: Int) throws {
        for _ in 0..<count {
            let key = key(random.next() % 50_000, byteCount: chance(1, of: 10) ? 8 + below(500) : 16)
            let value = value(database)
            try transaction.put(database, key.span.bytes, value.span.bytes)
            putCount += 1
        }
    }

    /// Writes rows with consecutive keys, from a random start.
    private mutating func append(_ transaction: inout WriteTransaction, _ database: Database, _ count: Int) throws {
        let first = random.next() % 50_000
        let value = value(database)
        let count = min(count, 2 * 1_048_576 / (value.count + 1) + 1)
        for number in 0..<UInt64(count) {
            let key = key(first + number, byteCount: 16)
            try transaction.put(database, key.span.bytes, value.span.bytes)
            putCount += 1
        }
    }

    /// Removes consecutive rows, from a random start.
    private mutating func remove(_ transaction: inout WriteTransaction, _ database: Database, _ count: Int) throws {
        let start = count == .max ? [0] : key(random.next() % 50_000, byteCount: 16)
        var cursor = try transaction.cursor(database)
        var isAtRow = try cursor.move(toOrAfter: start.span.bytes)
        var left = count
        while isAtRow, left > 0 {
            try cursor.removeCurrent()
            removedCount += 1
            left -= 1
            isAtRow = try cursor.moveToNext()
        }
    }

    // MARK: Random values

    private func key(_ number: UInt64, byteCount: Int) -> [UInt8] {
        let digits = (0..<8).map { UInt8(truncatingIfNeeded: number >> (56 - 8 * UInt64($0))) }
        return digits + [UInt8](repeating: 0x2E, count: byteCount - 8)
    }

    /// A value no longer than the store's own rows. In the last database, most values are longer than a page.
    private mutating func value(_ database: Database) -> [UInt8] {
        let isLong = database == databases.last && !chance(1, of: 4)
        let byteCount = isLong ? below(60_000) : chance(1, of: 3) ? below(2_021) : below(200)
        return [UInt8](repeating: UInt8(truncatingIfNeeded: byteCount), count: byteCount)
    }

    private mutating func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }

    private mutating func chance(_ part: Int, of whole: Int) -> Bool { below(whole) < part }
}
