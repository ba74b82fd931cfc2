import CoreTypes
import LMDB
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing
import ZnodeTree

@testable import ZnodeStore

@Suite("The audit of a store's pages")
struct PageAuditTests {
    private static let name = "znodes.mdb"

    /// The long run is a command: `swift run -c release lmdb-workload 100000`.
    @Test("has no false positives on files that LMDB wrote", arguments: [4_096, 16_384, 32_768])
    func falseAlarms(pageByteCount: Int) throws {
        let program = try BuiltProgram.path("lmdb-workload")
        let (status, output) = try BuiltProgram.run(program, ["100", "4", "\(pageByteCount)"])
        #expect(status == 0, "\(output)")
    }

    @Test("accepts an overflow run that LMDB kept for a shorter value")
    func longRuns() throws {
        let directory = try ScratchDirectory("audit-runs")
        let environment = try Environment.open(directory.file(Self.name).string)
        var transaction = try environment.beginWriting()
        let database = try transaction.makeDatabase(named: "nodes")
        let key: [UInt8] = [1]
        for byteCount in [40_000, 5_000] {
            let value = [UInt8](repeating: 7, count: byteCount)
            try transaction.put(database, key.span.bytes, value.span.bytes)
        }
        try transaction.commit()
        #expect(try environment.beginReading().statistics(database).overflowPageCount == 10)
        try ZnodeStore.checkPages(in: directory.path)
    }

    @Test("accepts unwritten pages that one transaction allocated and freed, even at the end of the file")
    func unwrittenPages() throws {
        let directory = try ScratchDirectory("audit-unwritten")
        let environment = try Environment.open(directory.file(Self.name).string)
        let file = try RealFileSystem().open(directory.file(Self.name), [])
        let (short, long) = ([UInt8](repeating: 7, count: 100), [UInt8](repeating: 7, count: 40_000))
        let first: [UInt8] = [1]
        let second: [UInt8] = [2]
        var unwrittenCount = 0
        // LMDB frees this transaction's pages unwritten only once earlier transactions have left free pages.
        for _ in 0..<8 {
            var transaction = try environment.beginWriting()
            let database = try transaction.makeDatabase(named: "nodes")
            try transaction.put(database, first.span.bytes, short.span.bytes)
            try transaction.put(database, second.span.bytes, long.span.bytes)
            try transaction.remove(database, second.span.bytes)
            try transaction.commit()
            if try file.byteCount() < UInt64(environment.information.usedByteCount) { unwrittenCount += 1 }
            try ZnodeStore.checkPages(in: directory.path)
        }
        #expect(unwrittenCount > 0, "the case that this test is about")
    }

    @Test("reports an unreadable page as corruption, but not an inaccessible file")
    func unreadable() throws {
        let directory = try ScratchDirectory("audit-unreadable")
        do { _ = try makeSampleStore(directory.path) }
        let disk = try directory.copyInMemory()
        var options = ZnodeStoreOptions()
        options.fileSystem = disk
        disk.inject(FaultInjection(.read, errno: .ioError, isPersistent: true, offsets: 20_480..<20_481))
        let error = #expect(throws: StoreError.self) { try ZnodeStore.open(directory.path, options: options) }
        #expect(error?.provesCorruption == true && error?.description.contains("20480") == true)
        for errno in [Errno.tooManyOpenFiles, .noMemory, .permissionDenied] {
            disk.inject(FaultInjection(.open, errno: errno, isPersistent: true))
            let error = #expect(throws: StoreError.self) { try ZnodeStore.open(directory.path, options: options) }
            #expect(error?.kind == .failed)
        }
        disk.inject()
        let store = try ZnodeStore.open(directory.path, options: options)
        #expect(try store.verify().isWhole)
        disk.inject(FaultInjection(.read, errno: .ioError, isPersistent: true, offsets: 20_480..<20_481))
        #expect(try store.verify().findings.count == 1)
        disk.inject(FaultInjection(.open, errno: .tooManyOpenFiles, isPersistent: true))
        #expect(throws: StoreError.self) { try store.verify() }
    }

    @Test("and the store use the page size that the file records", arguments: [8_192, 16_384, 32_768])
    func pageSizes(pageByteCount: Int) throws {
        let directory = try ScratchDirectory("audit-sizes")
        try EmptyDataFile.write(directory.file(Self.name), pageByteCount: pageByteCount)
        do {
            let environment = try Environment.open(directory.file(Self.name).string)
            var transaction = try environment.beginWriting()
            let databases = try StoreDatabases(making: transaction)
            try StoreMarker().write(&transaction, databases)
            try transaction.commit()
        }
        do {
            let driver = try makeSampleStore(directory.path, znodes: 2_000)
            #expect(driver.store.file.environment.pageByteCount == pageByteCount)
            for number in 0..<1_500 { try driver.delete("/dir/z\(number)") }
            try driver.checkpoint()
            #expect(try driver.store.verify().findings == [])
            #expect(try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) })
        }
        let driver = try StoreDriver(directory.path)
        #expect(try driver.data("/large").count == 10_000)
        #expect(try driver.data("/dir/z1777").count == 1_777 % 120)
    }

    @Test("works with a small address space")
    func addressSpace() throws {
        let directory = try ScratchDirectory("audit-space")
        let program = try BuiltProgram.path("store-workload")
        let (status, output) = try BuiltProgram.run(
            "/bin/sh", ["-c", "ulimit -v 4000000; exec \(program) \(directory.path)"])
        #expect(status == 0, "\(output)")
    }
}
