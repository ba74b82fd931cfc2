import CoreTypes
import PosixIO
import SnapshotFile
import Synchronization
import SystemPackage
import TestDoubles
import Testing

@Suite("A snapshot file")
struct RoundTripTests {
    private let path = directory.appending("one")

    @Test("round-trips the header and every row", arguments: [1, 100, 4_096, 1 << 20])
    func roundTrip(blockByteCount: Int) throws {
        let fileSystem = try makeFileSystem()
        var pace = SnapshotPace()
        pace.blockByteCount = blockByteCount
        let rows = sampleRows(200, seed: 1)
        let footer = try write(rows, to: path, on: fileSystem, pace: pace)
        let reader = try SnapshotReader(path, fileSystem: fileSystem)
        #expect(reader.header == sampleHeader)
        #expect(reader.footer == footer)
        #expect(try readRows(reader) == rows)
        #expect(footer.rowCount(SnapshotSection(rawValue: 2)) == 200)
        #expect(footer.rowCount == 600)
        #expect(footer.digest == 0xD16E_5700_0000_0001)
        if blockByteCount == 1 { #expect(footer.blockCount == 600) }
    }

    @Test("can be read while it grows, and ends only with its footer", arguments: [1, 37, 1_000])
    func growing(pieceByteCount: Int) throws {
        let source = try makeFileSystem()
        var pace = SnapshotPace()
        pace.blockByteCount = 300
        let rows = sampleRows(20, seed: 2)
        let footer = try write(rows, to: path, on: source, pace: pace)
        let bytes = source.image.bytes(of: path)
        let target = try fileSystem(holding: Array(bytes.prefix(128)), at: path)
        let file = try target.open(path, [.write])
        let reader = try SnapshotReader(path, growingTo: UInt64(bytes.count), fileSystem: target)
        var found: [Row] = []
        for start in stride(from: 128, to: bytes.count, by: pieceByteCount) {
            #expect(!reader.isAtEnd)
            let piece = Array(bytes[start...].prefix(pieceByteCount))
            try file.write(piece.span.bytes, at: UInt64(start))
            try reader.noteGrowth(to: UInt64(start + piece.count))
            found += try readRows(reader)
            if start > bytes.count / 2 { #expect(!found.isEmpty) }
        }
        #expect(reader.isAtEnd && reader.footer == footer)
        #expect(found == rows)
    }

    @Test("may hold no row at all")
    func empty() throws {
        let fileSystem = try makeFileSystem()
        try write([], to: path, on: fileSystem)
        let reader = try SnapshotReader(path, fileSystem: fileSystem)
        #expect(try readRows(reader) == [])
        #expect(reader.fileByteCount == 128 + 96)
    }

    @Test("takes values far larger than a block, and refuses those beyond the format")
    func largeRows() throws {
        let fileSystem = try makeFileSystem()
        let rows = [
            Row(section: 1, key: [1], value: []),
            Row(section: 1, key: [2], value: [UInt8](repeating: 9, count: 3_000_000)),
            Row(section: 1, key: [3], value: [1]),
        ]
        try write(rows, to: path, on: fileSystem)
        #expect(try readRows(SnapshotReader(path, fileSystem: fileSystem)) == rows)

        let writer = try SnapshotWriter(directory.appending("two"), header: sampleHeader, fileSystem: fileSystem)
        let error = #expect(throws: SnapshotError.self) {
            try writer.append(Row(section: 1, key: [1], value: [UInt8](repeating: 0, count: 5_000_000)))
        }
        #expect(error?.kind == .rowTooLarge)
    }

    @Test(
        "refuses rows that are not in ascending order",
        arguments: [
            [Row(section: 2, key: [1], value: []), Row(section: 1, key: [2], value: [])],
            [Row(section: 1, key: [1], value: []), Row(section: 1, key: [1], value: [])],
            [Row(section: 1, key: [1, 0], value: []), Row(section: 1, key: [1], value: [])],
        ])
    func order(rows: [Row]) throws {
        let fileSystem = try makeFileSystem()
        let error = #expect(throws: SnapshotError.self) { try write(rows, to: path, on: fileSystem) }
        #expect(error?.kind == .rowOutOfOrder)
        #expect(fileSystem.image.paths.isEmpty, "the temporary file is removed")
    }

    @Test("is synced in small portions, and calls the pacing callback after each block")
    func pace() throws {
        let fileSystem = try makeFileSystem()
        let counter = Counter()
        var pace = SnapshotPace()
        pace.blockByteCount = 10_000
        pace.syncByteCount = 50_000
        pace.afterBlock = { counter.add($0) }
        let rows = (0..<100).map { number -> Row in
            var random = SplitMix64(seed: UInt64(number))
            return Row(
                section: 1, key: [UInt8(number)], value: (0..<9_000).map { _ in .random(in: 0...255, using: &random) })
        }
        let footer = try write(rows, to: path, on: fileSystem, pace: pace)
        #expect(counter.calls == 100)
        #expect(UInt64(counter.sum) == footer.storedByteCount)
        #expect(fileSystem.callCount(.sync) >= 15)
    }

    @Test("can be cancelled, and then leaves no file")
    func cancelled() throws {
        let fileSystem = try makeFileSystem()
        var pace = SnapshotPace()
        pace.blockByteCount = 100
        pace.afterBlock = { _ in false }
        let error = #expect(throws: SnapshotError.self) {
            try write(sampleRows(50, seed: 2), to: path, on: fileSystem, pace: pace)
        }
        #expect(error?.kind == .cancelled)
        #expect(fileSystem.image.paths.isEmpty)
    }

    @Test("a rate limit returns the remaining delay, and carries over at most a second of idle time")
    func rateLimit() {
        var limit = RateLimit(byteCountPerSecond: 1_000_000, nowNanoseconds: 0)
        #expect(limit.pause(after: 500_000, nowNanoseconds: 100_000_000) == 400_000_000)
        #expect(limit.pause(after: 0, nowNanoseconds: 600_000_000) == 0)
        #expect(limit.pause(after: 500_000, nowNanoseconds: 20_000_000_000) == 0)
        // Only half of the one second of credit remains.
        #expect(limit.pause(after: 2_000_000, nowNanoseconds: 20_000_000_000) == 1_500_000_000)
    }
}

/// Counts calls of a closure that is sent to the writer.
final class Counter: Sendable {
    private let state = Mutex((calls: 0, sum: 0))
    var calls: Int { state.withLock { $0.calls } }
    var sum: Int { state.withLock { $0.sum } }

    func add(_ count: Int) -> Bool {
        state.withLock {
            $0.calls += 1
            $0.sum += count
        }
        return true
    }
}
