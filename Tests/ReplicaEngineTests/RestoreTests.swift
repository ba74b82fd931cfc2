import CoreTypes
import DurableLog
import PosixIO
import SystemPackage
import TestSupport
import Testing
import ZnodeStore
import ZnodeTree

@testable import ReplicaDirectory
@testable import ReplicaEngine

/// Tests restoring a data directory from a snapshot, on the real file system and LMDB.
@Suite("Restoring a snapshot")
struct RestoreTests {
    private let scratch: ScratchDirectory
    private let snapshot: String

    /// Takes a snapshot of a few znodes and an open session, and then writes once more to the source directory.
    init() throws {
        scratch = try ScratchDirectory("restore")
        let client = try RealClient(scratch.path.appending("old").string)
        for number in 0..<20 { client.create("/n\(number)", data: [UInt8](repeating: 1, count: 2_000)) }
        snapshot = try client.snapshot()
        client.create("/later", data: [1])
        try client.engine.close()
    }

    private func path(_ name: String) -> String { scratch.path.appending(name).string }

    private func restore(to name: String, from snapshot: String? = nil) throws(EngineError) -> RestoredBase {
        let restore = DirectoryRestore(snapshot: snapshot ?? self.snapshot, to: path(name), onProgress: { _ in })
        return try restore.run(try restore.check())
    }

    private func write(_ state: DirectoryState, _ name: String) throws {
        let bytes = Array(state.text.utf8)
        try RealFileSystem().replaceFile(FilePath(path(name)).appending("identity"), with: bytes.span.bytes)
    }

    private func exists(_ name: String) throws -> Bool { try RealFileSystem().exists(FilePath(path(name))) }

    @Test("a restored directory serves the snapshot's data with unused zxids, and takes its own snapshot")
    func restored() throws {
        let old = try RealClient(path("old"))
        let (oldCluster, oldZxid) = (old.engine.identity.cluster, old.engine.appliedZxid)
        try old.engine.close()
        let base = try restore(to: "new")
        #expect(
            try DirectoryCheck(path("new"), logDirectory: nil).run { _ in }.findings.map(\.isWhole) == [true, true])
        for life in 1...2 {
            let client = try RealClient(path("new"))
            #expect(client.byteCount("/n19") == 2_000 && client.byteCount("/later") == nil)
            #expect(client.engine.identity.cluster != oldCluster)
            #expect(client.engine.appliedZxid > oldZxid && client.engine.appliedZxid > base.zxid)
            #expect(client.engine.read { $0.sessionCount } == life, "those of this directory's lives")
            client.create("/life-\(life)", data: [1])
            client.waitUntil { client.engine.maintenance.scheduler.snapshotSlot >= base.slot }
            try client.engine.close()
        }
        #expect(try DirectoryCheck(path("new"), logDirectory: nil).run { _ in }.findings.allSatisfy(\.isWhole))
        // Its store can now be rebuilt from its snapshot and log, like any other.
        for name in try RealFileSystem().list(FilePath(path("new/store"))) {
            try RealFileSystem().removeAll(FilePath(path("new/store")).appending(name))
        }
        let client = try RealClient(path("new"))
        #expect(client.byteCount("/n0") == 2_000 && client.byteCount("/life-2") == 1)
        try client.engine.close()
    }

    @Test("a store that is lost before the first snapshot is not mistaken for an empty one")
    func lostStore() throws {
        _ = try restore(to: "new")
        try RealClient(path("new")).engine.close()
        for folder in ["store", "snapshots"] {
            let directory = FilePath(path("new")).appending(folder)
            for name in try RealFileSystem().list(directory) {
                try RealFileSystem().removeAll(directory.appending(name))
            }
        }
        let error = #expect(throws: EngineError.self) { try RealClient(path("new")) }
        #expect(error?.kind == .damagedStore && error?.description.contains("aviaryctl restore") == true)
    }

    @Test("a first start that crashed after it moved the zxid is repeated")
    func interruptedEpoch() throws {
        let base = try restore(to: "new")
        let epoch = RestoreEpoch(at: WallClock.now)
        let directory = try DataDirectory.existing(path("new"), logDirectory: nil)
        let store = try DiskStore(directory, byteCountMax: 1 << 30)
        var tree = try ZnodeTree.open(store)
        try epoch.begin(in: &tree, store, after: base)
        tree.close()
        store.close()
        directory.release()
        let client = try RealClient(path("new"))
        #expect(client.engine.appliedZxid > epoch.lastZxid(after: base) && client.byteCount("/n0") == 2_000)
        try client.engine.close()
    }

    @Test("a cluster ID carries its epoch in a fixed encoding")
    func epochEncoding() {
        let cluster = RestoreEpoch(at: WallClockTime(rawValue: 1_767_225_600_005)).clusterID(
            from: Identifier128(high: 7, low: .max))
        #expect(cluster.value == Identifier128(high: 0xE90C_E90C_0000_0007, low: 0xFFFF_F000_0000_0005))
        #expect(RestoreEpoch(of: ClusterID(Identifier128(high: 7, low: 5))) == nil)
        // The bases of an import, of release 0.6, of this release, and of a backup that is ahead of the clock.
        let cases: [(zxid: UInt64, first: UInt64, mask: UInt8)] = [
            (9, 9, 0), (0x1_0000_0000_0009, 0x2_0000_0000_1400, 0xFF), (0x10_0000_0000_0009, 0x10_0000_0000_1400, 0x55),
            (0x10_0000_0000_1400, 0x11_0000_0000_1400, 0x55),
        ]
        for (zxid, first, mask) in cases {
            let base = RestoredBase(slot: Slot(rawValue: 1), zxid: Zxid(rawValue: zxid), digest: 0)
            #expect(RestoreEpoch(of: cluster)?.lastZxid(after: base).rawValue == first)
            let bytes = BootstrapFacts(configuredVoters: [], founding: nil, base: base).bytes
            #expect(bytes.last == mask, "a release with another epoch must see another digest")
        }
    }

    @Test("equal files give equal states")
    func equal() throws {
        #expect(try restore(to: "one") == restore(to: "two"))
        #expect(try restore(to: "three").slot > .none)
    }

    @Test("an interrupted restore cannot be opened, and the next restore completes it")
    func cutShort() throws {
        let first = try restore(to: "new")
        let identity = try #require(try DataDirectory.existing(path("new"), logDirectory: nil).readState()).identity
        // Simulate a crash before the last step, with the store intact, corrupt or missing.
        for damage in 0..<3 {
            try write(.restored(identity, nil), "new")
            let store = FilePath(path("new/store/znodes/manifest"))
            if damage == 1 { try RealFileSystem().open(store, [.write]).resize(to: 5_000) }
            if damage == 2 { try RealFileSystem().remove(store) }
            let error = #expect(throws: EngineError.self) { try RealClient(path("new")) }
            #expect(error?.description.contains("aviaryctl restore again") == true)
            var random = SplitMix64(seed: 1)
            let directory = try DataDirectory.existing(path("new"), logDirectory: nil)
            #expect(throws: EngineError.self) { try directory.prepareMember(ReplicaID(rawValue: 1), using: &random) }
            directory.release()
            #expect(try restore(to: "new") == first)
        }
        let client = try RealClient(path("new"))
        #expect(client.byteCount("/n0") == 2_000)
        try client.engine.close()
    }

    @Test("the first start replaces the log of an interrupted first start, but never another directory's log")
    func firstStart() throws {
        _ = try restore(to: "new")
        var options = EngineOptions()
        options.logDirectory = path("old/log")
        let error = #expect(throws: EngineError.self) { try RealClient(path("new"), options) }
        #expect(error?.description.contains("old/log") == true, "\(error?.description ?? "")")
        // Simulate a crash after the log was created and before the identity was written.
        let log = try DurableLog.open(
            fileSystem: RealFileSystem(), directory: FilePath(path("new/log")), options: LogOptions(), identity: nil,
            firstSlotNeeded: .none, onProgress: {}
        ).0
        _ = try log.append(base: LogBase(slot: Slot(rawValue: 1), description: []))
        log.close()
        for name in ["new", "old"] {
            let client = try RealClient(path(name))
            #expect(client.byteCount("/n0") == 2_000)
            try client.engine.close()
        }
    }

    @Test("existing files are never overwritten, and the error lists them")
    func occupied() throws {
        let full = #expect(throws: EngineError.self) { try restore(to: "old") }
        #expect(full?.kind == .directoryNotUsable)
        #expect(
            full?.description.contains("is not empty: it holds durable-position, identity") == true,
            "\(full?.description ?? "")")
        try RealFileSystem().createDirectory(FilePath(path("mine")))
        try scratch.write([1], to: "mine/letter")
        #expect(throws: EngineError.self) { try restore(to: "mine") }
        #expect(try RealFileSystem().list(FilePath(path("mine"))) == ["letter"], "not touched")
        // The file `myid` does not count as data.
        try RealFileSystem().createDirectory(FilePath(path("numbered")))
        try scratch.write([0x31], to: "numbered/myid")
        _ = try restore(to: "numbered")
        #expect(throws: EngineError.self, "made, and not to be made again") { try restore(to: "numbered") }
    }

    @Test("a corrupt snapshot is refused before anything is created")
    func damaged() throws {
        let bytes = try RealFileSystem().readFile(FilePath(snapshot), byteCountMax: 1 << 20)
        for place in [0, 200, bytes.count / 2, bytes.count - 1] {
            var damaged = bytes
            damaged[place] ^= 1
            try scratch.write(damaged, to: "damaged")
            let error = #expect(throws: EngineError.self) { try restore(to: "new", from: path("damaged")) }
            #expect(error?.kind == .damaged || error?.kind == .newerVersion, "\(place)")
        }
        try scratch.write(Array(bytes.dropLast(1_000)), to: "damaged")
        #expect(throws: EngineError.self) { try restore(to: "new", from: path("damaged")) }
        #expect(throws: EngineError.self) { try restore(to: "new", from: path("none")) }
        let isMade = try exists("new")
        #expect(!isMade)
    }
}
