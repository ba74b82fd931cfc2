import Foundation
import ReplicaEngine
import TestSupport
import Testing

@testable import Aviary

@Suite("Reads that meet corruption", .timeLimit(.minutes(5)))
struct CorruptReadTests {
    private func isCorrupt(_ store: MetadataStore) async throws -> Bool {
        try await store.status().conditions.contains { $0.name == "store_corrupt" }
    }

    @Test("a standalone store reports the corruption, and its next open repairs it", arguments: [false, true])
    func standalone(usesView: Bool) async throws {
        try await withScratchDirectory { directory in
            let value = "a value that the test finds in the table"
            var store = try await MetadataStore.open(directory)
            try await store.create("/n", value)
            try await store.close()
            store = try await MetadataStore.open(directory)
            let tables = "\(directory)/store/znodes"
            for name in try FileManager.default.contentsOfDirectory(atPath: tables) where name.hasSuffix(".mdb") {
                let file = try #require(FileHandle(forUpdatingAtPath: "\(tables)/\(name)"))
                guard let place = try file.readToEnd()?.range(of: Data(value.utf8)) else { continue }
                try file.seek(toOffset: UInt64(place.lowerBound))
                try file.write(contentsOf: Data("A".utf8))
            }
            await expectError(.damaged) { [store] in
                usesView ? try await store.read { try await $0.get("/n") } : try store.get("/n")
            }
            #expect(try await isCorrupt(store))
            try? await store.close()
            store = try await MetadataStore.open(directory)
            #expect(try store.get("/n").text == value)
            try await store.close()
        }
    }

    @Test("a late report from replaced tables does not condemn the new store")
    func lateReport() async throws {
        try await StoreCluster.run { _, stores in
            let store = stores[try await StoreCluster.leader(asked: stores[0]) % 3]
            try await store.create("/n")
            _ = try await store.onEngine { engine, _ in engine.storeFailed("a test takes it to be damaged") }
            try await store.set("/n", [1])
            try #require(store.tree.replacementCount == 1)
            store.reportCorruption("a read of the former tables", replacementCount: 0)
            #expect(try await !isCorrupt(store))
            try await store.set("/n", [2])
            #expect(store.tree.replacementCount == 1)
        }
    }
}
