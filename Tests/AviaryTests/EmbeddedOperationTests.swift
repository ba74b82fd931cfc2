import AviaryClient
import FoundationEssentials
import Glibc
import TestSupport
import Testing

@testable import Aviary

@Suite("Operating an embedded store", .serialized, .timeLimit(.minutes(5)))
struct EmbeddedOperationTests {
    private func files(in directory: String) throws -> [stat] {
        try FileManager.default.subpathsOfDirectory(atPath: directory).map {
            var status = stat()
            let result = lstat("\(directory)/\($0)", &status)
            try #require(result == 0)
            return status
        }
    }

    @Test("a store of one znode is under 2 MB, and its segments grow with the load")
    func growth() async throws {
        try await withScratchDirectory { directory in
            var store = try await MetadataStore.open(directory)
            try await store.create("/one")
            try await store.close()
            // The store file ends in a hole, so count allocated blocks.
            let blockCount = try files(in: directory).map(\.st_blocks).reduce(0, +)
            #expect(blockCount * 512 < 2_000_000)
            // The first value does not fit in a small segment.
            for byteCount in [1_000_000, 300_000, 490_000] {
                store = try await MetadataStore.open(directory)
                for _ in 0..<20 { try await store.set("/one", Array(repeating: 1, count: byteCount)) }
                try await store.close()
            }
            #expect(try files(in: directory).map(\.st_size).contains { $0 >= 2 << 20 })
            store = try await MetadataStore.open(directory)
            #expect(try store.get("/one").stat.version == 60)
            try await store.close()
        }
    }

    @Test("in-memory stores are independent, and closing or a later store frees their memory")
    func inMemory() async throws {
        let (files, abandoned) = (FileManager.default, "/dev/shm/aviary-in-memory-\(UUID())")
        let first = try await MetadataStore.inMemory()
        try await first.create("/a")
        try files.createDirectory(atPath: abandoned + "/data", withIntermediateDirectories: true)
        let second = try await MetadataStore.inMemory()
        #expect(try second.exists("/a") == nil)
        let path = try #require(first.options.memoryDirectory?.dataPath)
        #expect(files.fileExists(atPath: path))
        for store in [first, second] { try await store.close() }
        #expect(!files.fileExists(atPath: path) && !files.fileExists(atPath: abandoned))
    }

    @Test("a port that is in use fails the open and releases the directory")
    func portInUse() async throws {
        try await Deployment.withStore(changing: { $0.clientPort = 0 }) { first in
            try await withScratchDirectory { directory in
                var options = StoreOptions()
                options.clientPort = first.clientPort
                await expectError(.system) { try await MetadataStore.open(directory, options: options) }
                options.clientPort = 70_000
                await expectError(.badArguments) { try await MetadataStore.open(directory, options: options) }
                (options.clientPort, options.opensControlSocket) = (nil, true)
                let store = try await MetadataStore.open(directory, options: options)
                #expect(store.clientPort == nil && FileManager.default.fileExists(atPath: directory + "/control"))
                try await store.close()
            }
        }
    }

    @Test("a replica serves clients, whose writes and watches reach the other replicas")
    func replica() async throws {
        try await StoreCluster.run { cluster, stores in
            try await stores[2].close()
            var options = StoreOptions()
            options.clientPort = 0
            let store = try await MetadataStore.open(
                cluster.directory(3), cluster: cluster.configuration(3), options: options)
            let client = try await ZooKeeperClient.connect("127.0.0.1:\(try #require(store.clientPort))")
            try await client.write { try await $0.create("/a", "client") }
            #expect(try await stores[0].get("/a", .linearizable).text == "client")
            var events = try await client.watch("/a", .node).makeAsyncIterator()
            try await store.delete("/a")
            #expect(try await events.next()?.kind == .deleted)
            try await store.close()
        }
    }

    @Test("dependent transactions that are queued together share a sync")
    func sharedSync() async throws {
        try await Deployment.withStore(changing: { $0.opensControlSocket = true }) { store in
            try await store.write { try await $0.create("/n", [0]) }
            let (before, resume) = (try await store.status().syncCount, OneShotValue<Bool>())
            // Stall the driver until the last closure has read the writes of all the others.
            _ = store.driver.perform { _, _ in _ = resume.wait(milliseconds: 60_000) }
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<100 {
                    group.addTask {
                        try await store.write { transaction in
                            let value = try await transaction.get("/n").data?[0] ?? 0
                            if value == 99 { resume.set(true) }
                            try await transaction.set("/n", [value + 1])
                        }
                    }
                }
            }
            #expect(try await store.status().syncCount - before < 10)
            #expect(try store.get("/n").data == [100])
        }
    }

    @Test("a new store accepts the largest writes at once, and closing it releases their log")
    func largestWrites() async throws {
        try await withScratchDirectory { directory in
            var options = StoreOptions()
            options.dataByteCountMax = 16 << 20 - 4_096
            options.recoveryWindowSeconds = 0
            let store = try await MetadataStore.open(directory, options: options)
            let byteCounts = [options.dataByteCountMax, 442_000, 443_000, 508_000, 9_000_000]
            try await withThrowingDiscardingTaskGroup { group in
                for count in byteCounts {
                    group.addTask { try await store.create("/\(count)", Array(repeating: 1, count: count)) }
                }
            }
            for _ in 0..<60 { try await store.put("/last", Array(repeating: 2, count: 1 << 20)) }
            try await store.close()
            let positionByteCount = 128
            #expect(try files(in: directory + "/log").map(\.st_size).reduce(0, +) <= 32 << 20 + positionByteCount)
            // The snapshot and the remaining log can still rebuild the store.
            try FileManager.default.removeItem(atPath: directory + "/store")
            let rebuilt = try await MetadataStore.open(directory)
            #expect(try byteCounts.map { try rebuilt.get("/\($0)").data?.count } == byteCounts)
            #expect(try rebuilt.get("/last").stat.version == 59)
            try await rebuilt.close()
        }
    }
}
