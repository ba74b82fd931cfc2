import CoreTypes
import TestDoubles
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ZnodeStore

extension StoreDriver {
    /// The lookups of these paths that would wait for the disk.
    @discardableResult
    func lookAhead(_ paths: [String]) -> LookupList? {
        var lookahead = Lookahead()
        for path in paths.map({ Array($0.utf8) }) { lookahead.add(path: path.span.bytes, .data, &tree) }
        return lookahead.finish(&tree)
    }

    /// Looks ahead at a proposal that sets these paths, and is never applied.
    func lookAhead(settingPaths paths: [String]) {
        let (proposal, body) = (ByteBuilder(), ByteBuilder())
        ProposalHeader(commandCount: UInt32(paths.count), time: .zero).append(to: proposal)
        for path in paths {
            body.removeAll()
            body.append(setDataRequest: path, data: [9], version: -1)
            let header = CommandHeader(kind: OpCode.setData.rawValue, session: .none, attachment: .none, sequence: 1)
            CommandWriter.append(header, identities: RawSpan(), body: body.bytes, to: proposal)
        }
        var lookahead = Lookahead()
        lookahead.add(proposal: proposal.bytes, &tree)
        lookahead.load(&tree)
    }
}

@Suite("Lookahead and views")
struct LookaheadTests {
    @Test("reads after a lookahead see the newest run, deletions and later checkpoints")
    func isNeverStale() throws {
        let directory = try ScratchDirectory("lookahead-runs")
        let driver = try makeStoreWithRuns(directory.path)
        let paths = (100..<700).map { "/dir/z\($0)" }
        var expected = paths.map { try? driver.data($0) }
        #expect(expected[0] == [3] && expected[502] == nil)
        for round in 1...6 {
            driver.lookAhead(paths)
            #expect(paths.map { try? driver.data($0) } == expected)
            for index in [0, 70 * round] {
                expected[index] = [UInt8](repeating: UInt8(round), count: 400 * round)
                try driver.set(paths[index], expected[index] ?? [])
            }
            try driver.delete(paths[round])
            expected[round] = nil
            try driver.checkpoint()
            try driver.store.perform(.merge)
            #expect(paths.map { try? driver.data($0) } == expected)
        }
    }

    @Test("a proposal's rows are loaded once, and a checkpoint skips those that no command has changed")
    func loadsRows() throws {
        let directory = try ScratchDirectory("lookahead-rows")
        let driver = try makeStoreWithRuns(directory.path)
        let paths = (100..<200).map { "/dir/z\($0)" }
        _ = driver.tree.takeLoadedRowCount()
        driver.lookAhead(paths)
        #expect(driver.tree.takeLoadedRowCount() == 0, "reads must not grow the delta")
        driver.lookAhead(settingPaths: paths + ["/dir/missing"])
        #expect(driver.tree.takeLoadedRowCount() == paths.count)
        for path in paths.prefix(10) { #expect(try driver.set(path, [5]) == .ok) }
        #expect(driver.tree.takeLoadedRowCount() == 0)
        try driver.checkpoint()
        #expect(driver.store.status.last?.rowCount == 10)
    }

    @Test("proposals that are never applied change no result, digest or stored row", arguments: 0..<UInt64(4))
    func isUnobservable(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let directories = try ["plain", "ahead"].map { try ScratchDirectory("lookahead-\($0)") }
        let drivers = try directories.map { try makeStoreWithRuns($0.path) }
        func path() -> String { "/dir/z\(100 + random.next() % 40)" + (random.next() % 3 == 0 ? "/child" : "") }
        for _ in 0..<400 {
            drivers[1].lookAhead(settingPaths: (0..<4).map { _ in path() })
            let (target, choice) = (path(), random.next() % 14)
            let data = [UInt8](repeating: UInt8(choice), count: Bool.random(using: &random) ? 10 : 3_000)
            let results = try drivers.map { driver -> ErrorCode? in
                switch choice {
                case 0..<4: return try driver.set(target, data)
                case 4..<8: return try driver.create(target, data: data)
                case 8..<12: return try driver.delete(target)
                default:
                    if let delta = driver.tree.frozenDelta {
                        try driver.store.writeCheckpoint(delta)
                        try driver.tree.dropFrozen()
                    } else {
                        _ = driver.tree.freeze()
                    }
                    return nil
                }
            }
            #expect(results[0] == results[1])
            #expect((try? drivers[0].data(target)) == (try? drivers[1].data(target)))
        }
        #expect(drivers[0].tree.digest() == drivers[1].tree.digest())
        #expect(try drivers[0].store.nodeRows() == drivers[1].store.nodeRows())
        #expect(try drivers[0].store.chunkRows() == drivers[1].store.chunkRows())
    }

    @Test("a page fault, or many misses that replace other pages, make no page count as cached")
    func aging() {
        var aging = CacheAging()
        func advance(seconds: UInt64, faultCount: Int, missCount: Int = 0, residentCount: Int = 0) -> Bool {
            aging.missCount += missCount
            return aging.advance(
                to: seconds * 1_000_000_000, majorFaultCount: { faultCount }, residentPageCount: { residentCount })
        }
        let afterFaults = [(1, 5), (2, 5), (3, 6), (4, 7), (33, 7), (34, 8)].map {
            advance(seconds: $0, faultCount: $1)
        }
        #expect(afterFaults == [false, false, true, false, false, true])
        let afterMisses = [(300, 0), (9_000, 0), (9_000, 9_000), (9_000, 10_000)].map {
            advance(seconds: 35, faultCount: 8, missCount: $0, residentCount: $1)
        }
        #expect(afterMisses == [false, true, false, true])
    }

    @Test(
        "a view gives the reply of its own zxid, whichever layers hold the znodes",
        arguments: [OpCode.getChildren2, .getAllChildrenNumber], [false, true])
    func view(operation: OpCode, isFrozenStored: Bool) throws {
        let directory = try ScratchDirectory("view")
        let driver = try makeStoreWithRuns(directory.path)
        try driver.delete("/dir/z101")
        for name in ["z102/a", "z103/a", "frozen", "gone"] { try driver.create("/dir/" + name) }
        let delta = driver.tree.freeze()
        if isFrozenStored { try driver.store.writeCheckpoint(delta) }
        for name in ["gone", "z104", "z103/a", "z103"] { try driver.delete("/dir/" + name) }
        for name in ["z101", "z103", "z102/a/b", String(repeating: "n", count: 600)] {
            try driver.create("/dir/" + name)
        }
        let (path, expected, found) = (Array("/dir".utf8), ByteBuilder(), ByteBuilder())
        if operation == .getChildren2 {
            try driver.tree.getChildren(path.span.bytes, identities: RawSpan(), withStat: true, into: expected)
        } else {
            expected.append(bigEndian: Int32(601))
        }
        let view = try SubtreeView(
            of: &driver.tree, directory: path.span.bytes.extracting(first: operation == .getChildren2 ? 4 : 0),
            for: RawSpan())
        if !isFrozenStored { try driver.store.writeCheckpoint(delta) }
        try driver.tree.dropFrozen()
        for name in ["frozen", "z101", "z500", "z102/a/b"] { try driver.delete("/dir/" + name) }
        try driver.store.writeCheckpoint(driver.tree.freeze())
        try view.read { tree in
            if operation == .getChildren2 {
                try tree.getChildren(path.span.bytes, identities: RawSpan(), withStat: true, into: found)
            } else {
                found.append(bigEndian: Int32(try tree.countBelow(path.span.bytes, identities: RawSpan())))
            }
        }
        let (left, right) = (found.bytes.copied, expected.bytes.copied)
        #expect(left == right)
    }
}
