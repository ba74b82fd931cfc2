import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing
import ZnodeTree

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

    @Test("is not reported as corrupt when the scrub runs out of file descriptors")
    func descriptors() throws {
        let scratch = try ScratchDirectory("doubt")
        let disk = try memory(under: scratch)
        let directory = try DataDirectory(scratch.path, logDirectory: nil, fileSystem: disk)
        let store = try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0)
        disk.inject(FaultInjection(.open, errno: .tooManyOpenFiles, isPersistent: true))
        let failure = #expect(throws: MaintenanceFailure.self) { try store.scrub { _ in true } }
        #expect(failure?.message.contains("could not be checked") == true)
        disk.inject()
        #expect(try store.scrub { _ in true } == [])
        store.close()
    }

    /// The disk loses a page that startup does not read. Every process that touches the page through the memory map
    /// crashes, until a start checks all pages first.
    @Test("is checked before it is mapped, after repeated crashes")
    func deaths() throws {
        let scratch = try ScratchDirectory("doubt")
        let disk = try memory(under: scratch)
        disk.inject(
            FaultInjection(.read, errno: .ioError, isPersistent: true, pathPart: "znodes.mdb", offsets: 8_192..<65_536))
        let directory = try DataDirectory(scratch.path, logDirectory: nil, fileSystem: disk)
        // Drop the store without closing it, as a crash would.
        for _ in 0..<2 { _ = try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0) }
        for _ in 0..<2 {
            let error = #expect(throws: EngineError.self) {
                try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0)
            }
            #expect(error?.kind == .damagedStore, "\(error?.description ?? "")")
        }
        // Simulate a rebuilt store.
        disk.inject()
        let store = try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0)
        store.close()
        disk.inject(
            FaultInjection(.read, errno: .ioError, isPersistent: true, pathPart: "znodes.mdb", offsets: 8_192..<65_536))
        try DiskStore(directory, byteCountMax: 1 << 30, checkedByteCountMax: 0).close()
    }

    /// An empty store on the real disk, which LMDB maps, and in memory under the same path, where reads can fail.
    private func memory(under scratch: ScratchDirectory) throws -> MemoryFileSystem {
        let real = try DataDirectory(scratch.path, logDirectory: nil, fileSystem: RealFileSystem())
        try DiskStore(real, byteCountMax: 1 << 30).close()
        real.release()
        return try scratch.copyInMemory()
    }
}
