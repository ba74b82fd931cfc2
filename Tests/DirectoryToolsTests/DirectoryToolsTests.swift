import Aviary
import CoreTypes
import DurableLog
import Foundation
import ReplicaEngine
import SystemPackage
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import DirectoryTools

/// A stopped data directory with a known history.
struct WrittenDirectory {
    let path: String
    /// The zxid of each write, by path.
    var zxids: [String: Int64] = [:]

    /// - Parameter isStopped: false to leave the directory as a killed process would.
    init(in scratch: String, isStopped: Bool) async throws {
        let live = "\(scratch)/live"
        // Disable timed checkpoints, because results are available only for commands after the last checkpoint.
        var options = StoreOptions()
        options.checkpointIntervalSeconds = 86_400
        let store = try await MetadataStore.open(live, options: options)
        try await store.create("/a", Array("top".utf8))
        for number in 0..<300 { zxids["/a/\(number)"] = try await store.create("/a/\(number)").stat.createdZxid }
        zxids["/a/7 again"] = try await store.set("/a/7", [1, 2, 3]).modifiedZxid
        await #expect(throws: AviaryError.self) { try await store.delete("/a/nothing") }
        await #expect(throws: AviaryError.self) {
            try await store.transaction {
                $0.create("/b")
                $0.delete("/a/8", version: 5)
            }
        }
        try await store.delete("/a/9")
        try await store.create("/mine", mode: .ephemeral)
        path = isStopped ? live : "\(scratch)/killed"
        if !isStopped { try copyOpenStore(live, to: path) }
        try await store.close()
    }
}

@Suite("Stopped directories")
struct DirectoryToolsTests {
    @Test("a summary matches the state after a start, and changes nothing", arguments: [true, false])
    func summary(isStopped: Bool) async throws {
        try await withScratchDirectory { scratch in
            let written = try await WrittenDirectory(in: scratch, isStopped: isStopped)
            let before = try contents(of: written.path)
            let summary = try DirectorySummary(StoppedDirectory(written.path, logDirectory: nil))
            #expect(try contents(of: written.path) == before)
            #expect(summary.problems.isEmpty)
            #expect(summary.log?.recovered.report.wasCleanStop == isStopped)
            let store = try await MetadataStore.open(written.path)
            let status = try await store.status()
            // The start deleted the previous process's ephemeral znode.
            #expect(summary.contents?.znodeCount == UInt64(status.znodeCount) + 1)
            #expect(throws: EngineError.self) { try StoppedDirectory(written.path, logDirectory: nil) }
            try await store.close()
        }
    }

    private func contents(of directory: String) throws -> [String: Data] {
        var found: [String: Data] = [:]
        // Skip the lock file, which records the last process that held it.
        for name in try FileManager.default.subpathsOfDirectory(atPath: directory) where !name.hasSuffix("LOCK") {
            found[name] = FileManager.default.contents(atPath: "\(directory)/\(name)")
        }
        return found
    }

    @Test("the command history reports commands and their results")
    func history() async throws {
        try await withScratchDirectory { scratch in
            let written = try await WrittenDirectory(in: scratch, isStopped: false)
            let directory = try StoppedDirectory(written.path, logDirectory: nil)
            func commands(_ change: (inout CommandHistory.Filter) -> Void) throws -> [LoggedCommand] {
                var (filter, found) = (CommandHistory.Filter(), [LoggedCommand]())
                change(&filter)
                try CommandHistory(directory, filter, withResults: true).run { entry in
                    if case .command(let command) = entry { found.append(command) }
                    return true
                }
                return found
            }
            let seven = try commands { $0.path = Array("/a/7".utf8) }
            #expect(seven.map(\.kind) == [.create, .set])
            #expect(seven.first?.result?.zxid?.wireValue == written.zxids["/a/7"])
            #expect(seven.last?.result?.zxid?.wireValue == written.zxids["/a/7 again"])
            #expect(seven.last?.operations.first?.byteCount == 3)
            let deletes = try commands { $0.kinds = [.delete] }
            #expect(deletes.map(\.result?.error) == [.noNode, .badVersion, .ok], "the second is inside a multi")
            let multi = try commands { $0.kinds = [.multi] }
            #expect(multi.map(\.result?.error) == [.badVersion])
            #expect(multi.first?.operations.map(\.name) == ["create", "delete"])
            #expect(try commands { $0.path = Array("/a".utf8) }.count == 300 + 1 + 1 + 2 + 1)
            #expect(try commands { $0.text = Array("noth".utf8) }.count == 1)
            let slot = try #require(seven.last?.slot.rawValue)
            #expect(try commands { $0.slots = slot...slot }.map(\.kind) == [.set])
            let last = try CommandHistory(directory, CommandHistory.Filter(), withResults: true).last(2)
            #expect(last.map(\.kind) == [.delete, .create] && last.allSatisfy { $0.result?.error == .ok })
        }
    }

    @Test("a walk visits every znode once, parents first, and totals each subtree")
    func walk() async throws {
        try await withScratchDirectory { scratch in
            let written = try await WrittenDirectory(in: scratch, isStopped: false)
            let tree = try StoppedDirectory(written.path, logDirectory: nil).openTree()
            try tree.advance()
            var (paths, ranking) = ([String](), ZnodeRanking(2))
            var walk = try ZnodeWalk(tree, from: Array("/".utf8), onLeave: { ranking.add($0) })
            while let place = try walk.next() { paths.append(String(decoding: place.path, as: UTF8.self)) }
            let children = written.zxids.keys.filter { !$0.hasSuffix(" again") && $0 != "/a/9" }.sorted()
            let system = ["/zookeeper", "/zookeeper/config", "/zookeeper/quota"]
            #expect(paths == ["/", "/a"] + children + ["/mine"] + system)
            #expect(ranking.mostChildren.entries.map(\.number) == [299, 3])
            #expect(
                ranking.oldestEphemerals.entries.map { String(decoding: $0.place.path, as: UTF8.self) } == ["/mine"])
            #expect(ranking.largest.entries.first?.number == Int64(paths.reduce(0) { $0 + $1.utf8.count }) + 3 + 3)
            #expect(try tree.contents(of: Array("/a/7".utf8)).data == [1, 2, 3])
            #expect(throws: EngineError.self) { try ZnodeWalk(tree, from: Array("/none".utf8)) }
        }
    }

    @Test("after any bit flip, reading returns the complete data or reports a problem")
    func damage() async throws {
        try await withScratchDirectory { scratch in
            let written = try await WrittenDirectory(in: scratch, isStopped: false)
            let ofStore = try FileManager.default.contentsOfDirectory(atPath: "\(written.path)/store/znodes").sorted()
            let names = ["log/log-0000000000000001", "identity"] + ofStore.map { "store/znodes/\($0)" }
            for (number, name) in names.enumerated() {
                let file = try #require(FileHandle(forUpdatingAtPath: "\(written.path)/\(name)"))
                let bytes = [UInt8](try #require(try file.readToEnd()))
                let usedCount = bytes.withUnsafeBytes { bytes in (bytes.lastIndex { $0 != 0 } ?? 0) + 1 }
                var random = SplitMix64(seed: UInt64(number))
                for _ in 0..<30 {
                    let offset = Int(random.next() % UInt64(usedCount))
                    try write(bytes[offset] ^ UInt8(1 << (random.next() % 8)), at: offset, to: file)
                    try look(at: written.path)
                    try write(bytes[offset], at: offset, to: file)
                }
            }
            let summary = try DirectorySummary(StoppedDirectory(written.path, logDirectory: nil))
            #expect(summary.problems.isEmpty)
        }
    }

    private func write(_ byte: UInt8, at offset: Int, to file: FileHandle) throws {
        try file.seek(toOffset: UInt64(offset))
        try file.write(contentsOf: [byte])
    }

    private func look(at path: String) throws {
        guard let directory = try? StoppedDirectory(path, logDirectory: nil) else { return }
        let summary = try DirectorySummary(directory)
        guard summary.problems.isEmpty, let tree = try? directory.openTree(), (try? tree.advance()) != nil else {
            return
        }
        // No problem was reported, so the tree must be complete.
        #expect(tree.tree.nodeCount == 4 + 1 + 299 + 1)
        var walk = try? ZnodeWalk(tree, from: [UInt8(ascii: "/")])
        while (try? walk?.next()) != nil {}
        try? CommandHistory(directory, CommandHistory.Filter(), withResults: true).run { _ in true }
    }

    @Test("frequent items are found among any number of rare ones")
    func frequentItems() {
        var items = FrequentItems<UInt64>()
        for number in 0..<400_000 as Range<UInt64> {
            items.add(number)
            if number % 4 == 0 { items.add(.max) }
        }
        let first = items.most(1)[0]
        #expect(first.item == .max && first.count + items.missedCountMax >= 100_000 && first.count <= 100_000)
        #expect(items.missedCountMax > 0)
    }
}
