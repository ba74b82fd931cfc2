import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing
import ZnodeTree

@testable import ReplicaDirectory
@testable import ReplicaEngine

@Suite("A store that may be corrupt")
struct StoreDoubtTests {
    /// The counters of one of three replicas, after its scrubs have returned `result`.
    private func counters(_ result: Result<[String], MaintenanceFailure>) throws -> (EngineCounters, lastError: String?)
    {
        let cluster = try TestCluster.serving { options in
            options.scrub = ScrubOptions()
            options.scrub?.intervalMilliseconds = 50
            options.scrub?.delayMilliseconds = 50
            options.scrub?.bytesPerSecond = .max
        }
        let replica = try #require(cluster.replicas.first { $0 !== cluster.leader })
        try replica.close()
        replica.scrubResult = result
        try replica.start(now: cluster.now)
        cluster.wait("a scrub") { (replica.engine?.counters.scrubs ?? 0) > 0 }
        cluster.pass(milliseconds: 200)
        return (try #require(replica.engine?.counters), replica.engine?.status(of: .scrub).lastError)
    }

    @Test("is replaced from a peer only if corruption is proven")
    func proof() throws {
        let (unchecked, lastError) = try counters(.failure(MaintenanceFailure("too many open files")))
        #expect(unchecked.storeRepairs == 0 && unchecked.scrubFindings == [])
        #expect(lastError == "too many open files")
        let (damaged, _) = try counters(.success(["a page is damaged"]))
        #expect(damaged.storeRepairs > 0 && damaged.scrubFindings == ["a page is damaged"])
    }

    @Test("is scrubbed at different times by servers that start together", arguments: [true, false])
    func staggered(wasClean: Bool) {
        let (options, byteCount) = (ScrubOptions(), 1 << 30)
        let delays = (0..<3).map { options.firstDelay(wasClean: wasClean, member: $0, of: 3, byteCount: byteCount) }
            .sorted()
        let duration = UInt64(byteCount / options.bytesPerSecond) * 1_000
        #expect(delays[0] + duration <= delays[1] && delays[1] + duration <= delays[2])
        #expect(delays[2] <= options.intervalMilliseconds)
    }

    @Test("is not reported as corrupt when the scrub cannot open a file")
    func inaccessible() throws {
        let scratch = try ScratchDirectory("doubt")
        let store = try DiskStore(try filledDirectory(scratch), byteCountMax: 1 << 30)
        try scratch.fileSystem.rename(scratch.file("store/znodes"), to: scratch.file("moved"))
        try scratch.write([], to: "store/znodes")
        let failure = #expect(throws: MaintenanceFailure.self) { try store.scrub { _ in true } }
        #expect(failure?.message.contains("could not be checked") == true)
        store.close()
    }

    @Test("is verified completely at a start after repeated crashes")
    func deaths() throws {
        let scratch = try ScratchDirectory("doubt")
        let directory = try filledDirectory(scratch)
        try flipBit(scratch)
        // Drop the store without closing it, as a crash would.
        for _ in 0..<2 { _ = try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0) }
        for _ in 0..<2 {
            let error = #expect(throws: EngineError.self) {
                try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0)
            }
            #expect(error?.kind == .damagedStore, "\(error?.description ?? "")")
        }
        // Simulate a rebuilt store.
        try flipBit(scratch)
        try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0).close()
        try flipBit(scratch)
        try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0).close()
    }

    @Test("is reported by the warm-up")
    func warmUp() throws {
        let scratch = try ScratchDirectory("doubt")
        let directory = try filledDirectory(scratch)
        try flipBit(scratch)
        let store = try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0)
        while store.isWarmingUp { DedicatedThread.yield() }
        #expect(store.tick(now: Tick(rawValue: 0))?.contains("page 3") == true)
        store.close()
    }

    @Test("does not trust a page that it has verified at the start")
    func changedPage() throws {
        let scratch = try ScratchDirectory("doubt")
        let store = try DiskStore(try filledDirectory(scratch), byteCountMax: 1 << 30)
        try flipBit(scratch)
        #expect(throws: StorageFault.self) {
            try store.makeReader().forEachChild(of: .root, after: RawSpan()) { _, _ in true }
        }
        store.close()
    }

    @Test("reports a page that has become unreadable since its last use, instead of crashing")
    func unreadablePage() throws {
        let scratch = try ScratchDirectory("doubt")
        let store = try DiskStore(try filledDirectory(scratch), byteCountMax: 1 << 30)
        for name in try scratch.fileSystem.list(scratch.file("store/znodes")) where name.hasSuffix(".mdb") {
            try scratch.fileSystem.open(scratch.file("store/znodes/" + name), .write).resize(to: 0)
        }
        _ = store.tick(now: MonotonicClock.tick.adding(milliseconds: 30_000))
        #expect(throws: StorageFault.self) {
            try store.makeReader().forEachChild(of: .root, after: RawSpan()) { _, _ in true }
        }
        store.close()
    }

    private func filledDirectory(_ scratch: ScratchDirectory) throws -> DataDirectory {
        let directory = try DataDirectory(scratch.path, logDirectory: nil, fileSystem: RealFileSystem())
        let store = try DiskStore(directory, byteCountMax: 1 << 30)
        var tree = try ZnodeTree.open(store)
        try store.writeCheckpoint(tree.freeze())
        store.close()
        return directory
    }

    /// Changes the unused space in the page of the znodes, which opening the store does not read.
    private func flipBit(_ scratch: ScratchDirectory) throws {
        let file = try scratch.fileSystem.open(scratch.file("store/znodes/00000001.mdb"), .write)
        let offset: UInt64 = 3 * 4_096 + 1_000
        let byte = try file.read(byteCountMax: 1, at: offset).map { $0 ^ 1 }
        try file.write(byte.span.bytes, at: offset)
    }
}
