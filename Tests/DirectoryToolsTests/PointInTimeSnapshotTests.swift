import Aviary
import CoreTypes
import DurableLog
import Foundation
import PosixIO
import ReplicaEngine
import SystemPackage
import TestSupport
import Testing
import ZnodeTree

@testable import DirectoryTools

@Suite("Point-in-time snapshots")
struct PointInTimeSnapshotTests {
    /// The data of each path after each write.
    private struct History {
        var states: [(zxid: Int64, time: Int64, contents: [String: [UInt8]])] = []
        var contents: [String: [UInt8]] = [:]

        mutating func note(_ stat: NodeStat) {
            states.append((stat.modifiedZxid, stat.modifiedMilliseconds, contents))
        }
    }

    /// Writes sequentially, with occasional concurrent writes that share a slot, so that a target can fall inside a
    /// slot.
    private func write(_ count: Int, to store: MetadataStore, _ random: inout SplitMix64) async throws -> History {
        var history = History()
        for number in 0..<count {
            let path = "/\(random.next() % 40)"
            let data = [UInt8(number & 255), UInt8(number >> 8)]
            if history.contents[path] == nil {
                history.contents[path] = data
                history.note(try await store.create(path, data).stat)
            } else {
                history.contents[path] = data
                history.note(try await store.set(path, data))
            }
            guard number % 50 == 0 else { continue }
            async let first = store.set(path, data)
            async let second = store.set(path, data)
            for stat in try await [first, second].sorted(by: { $0.modifiedZxid < $1.modifiedZxid }) {
                history.note(stat)
            }
        }
        return history
    }

    private func contents(of snapshot: String, in scratch: String) throws -> [String: [UInt8]] {
        let tree = try StoppedTree(
            ofSnapshot: FilePath(snapshot), in: try ScratchDirectory(FilePath("\(scratch)/unpacked")))
        var walk = try ZnodeWalk(tree, from: [UInt8(ascii: "/")])
        var found: [String: [UInt8]] = [:]
        while let place = try walk.next() {
            let path = String(decoding: place.path, as: UTF8.self)
            if path == "/" || path.hasPrefix("/zookeeper") { continue }
            found[path] = try tree.contents(of: place.path).data
        }
        return found
    }

    @Test("every zxid and every time reproduces the state at that point")
    func moments() async throws {
        try await withScratchDirectory { scratch in
            var random = SplitMix64(seed: 16)
            var options = StoreOptions()
            options.recoveryWindowSeconds = 3_600
            let store = try await MetadataStore.open("\(scratch)/store", options: options)
            let history = try await write(400, to: store, &random)
            try await store.close()
            let directory = try StoppedDirectory("\(scratch)/store", logDirectory: nil)
            for number in 0..<16 {
                let place = Int(random.next() % UInt64(history.states.count))
                let state = history.states[place]
                // A target time includes all writes with the same timestamp.
                let last = history.states.last { $0.time == state.time } ?? state
                let moment: PointInTime =
                    number % 2 == 0
                    ? .zxid(Zxid(rawValue: UInt64(state.zxid))) : .time(WallClockTime(rawValue: state.time))
                let file = "\(scratch)/past"
                let written = try PointInTimeSnapshot(of: directory, at: moment, from: nil, to: FilePath(file)).run {
                    _ in
                }
                #expect(written.zxid.wireValue == (number % 2 == 0 ? state.zxid : last.zxid))
                let found = try contents(of: file, in: scratch)
                #expect(found == (number % 2 == 0 ? state.contents : last.contents), "\(moment)")
                try FileManager.default.removeItem(atPath: file)
            }
            let late = PointInTime.zxid(Zxid(rawValue: UInt64(try #require(history.states.last).zxid) + 5))
            #expect(throws: EngineError.self) {
                try PointInTimeSnapshot(of: directory, at: late, from: nil, to: FilePath("\(scratch)/late")).run { _ in
                }
            }
            #expect(try RealNames(scratch).found == ["store"], "nothing else is left behind")
        }
    }

    @Test(
        "a corrupt log record is skipped and reported only in lossy mode, and later records are kept",
        arguments: [LoggedCommand.Kind.open, .create])
    func lossy(kind: LoggedCommand.Kind) async throws {
        try await withScratchDirectory { scratch in
            let store = try await MetadataStore.open("\(scratch)/store")
            for number in 0..<20 { try await store.create("/number-\(number)") }
            // Copy the directory as a killed process would leave it, with the writes only in the log.
            try copyOpenStore("\(scratch)/store", to: "\(scratch)/killed")
            try await store.close()
            try flip(kind, in: "\(scratch)/killed")
            let directory = try StoppedDirectory("\(scratch)/killed", logDirectory: nil)
            let file = FilePath("\(scratch)/left")
            #expect(throws: EngineError.self) {
                try PointInTimeSnapshot(of: directory, at: .end, from: nil, to: file).run { _ in }
            }
            let written = try PointInTimeSnapshot(of: directory, at: .end, from: nil, to: file, isLossy: true).run {
                _ in
            }
            #expect(written.lostSlots.count == 1)
            #expect(try contents(of: file.string, in: scratch).count == (kind == .open ? 20 : 19))
        }
    }

    /// Corrupts the first record that has a command of the given kind.
    private func flip(_ kind: LoggedCommand.Kind, in path: String) throws {
        let directory = try StoppedDirectory(path, logDirectory: nil)
        var (slot, place) = (Slot.none, nil as (FilePath, UInt64)?)
        let history = try CommandHistory(directory, CommandHistory.Filter(), withResults: false)
        try history.run { entry in
            if case .command(let command) = entry, command.kind == kind { slot = command.slot }
            return slot == .none
        }
        _ = try history.log.forEachRecord(in: 0) { record, _ in
            if record.slot == slot { place = (record.path, record.offset) }
            return true
        }
        let (file, offset) = try #require(place)
        let opened = try RealFileSystem().open(file, [.write])
        // The time in the proposal's header.
        try opened.write([UInt8(0xFF)].span.bytes, at: offset + 15)
    }

    @Test("a difference names what was added, removed and changed, in order")
    func difference() async throws {
        try await withScratchDirectory { scratch in
            let store = try await MetadataStore.open("\(scratch)/store")
            let long = String(repeating: "n", count: 600)
            for name in ["a", "a-b", "a/c", "gone", "gone/too", "same", long + "1", long + "2"] {
                try await store.create("/\(name)")
            }
            _ = try await store.snapshot(to: "\(scratch)/old")
            try await store.set("/a/c", [1])
            try await store.setACL("/a-b", [.readable])
            try await store.deleteTree("/gone")
            try await store.create("/new")
            try await store.set("/\(long)2", [2])
            _ = try await store.snapshot(to: "\(scratch)/new")
            try await store.close()
            let trees = try ["old", "new"].map { name in
                let place = try ScratchDirectory(FilePath("\(scratch)/\(name).unpacked"))
                return try StoppedTree(ofSnapshot: FilePath("\(scratch)/\(name)"), in: place)
            }
            var found: [String] = []
            try TreeDifference.run(from: trees[0], to: trees[1], at: [UInt8(ascii: "/")], ignoresStat: true) { change in
                switch change {
                case .added(let place): found.append("+" + String(decoding: place.path, as: UTF8.self))
                case .removed(let place): found.append("-" + String(decoding: place.path, as: UTF8.self))
                case .changed(_, let place, let parts):
                    found.append("~" + String(decoding: place.path, as: UTF8.self) + " \(parts)")
                }
                return true
            }
            #expect(
                found == [
                    "~/a/c [\"data\"]", "~/a-b [\"access\"]", "-/gone", "-/gone/too", "+/new", "~/\(long)2 [\"data\"]",
                ])
        }
    }

    private struct RealNames {
        let found: [String]

        init(_ directory: String) throws { found = try RealFileSystem().list(FilePath(directory)).sorted() }
    }
}
