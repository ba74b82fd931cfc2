import ReplicaEngine
import Synchronization
import Testing

@testable import Aviary

struct ResourceTests {
    // The engine is only compared with nil.
    private struct WeakEngine: @unchecked Sendable { weak var value: ReplicaEngine? }

    @Test("a closed store with a client port is freed")
    func clientPortIsFreed() async throws {
        func openAndClose() async throws -> WeakEngine {
            var options = StoreOptions()
            options.clientPort = 0
            let store = try await MetadataStore.inMemory(options: options)
            let engine = try await store.onEngine { engine, _ in WeakEngine(value: engine) }
            try await store.close()
            return engine
        }
        let engine = try await openAndClose()
        for _ in 0..<3_000 where engine.value != nil { try await Task.sleep(for: .milliseconds(10)) }
        #expect(engine.value == nil)
    }

    @Test("an observation runs again only for changes in the range that it has read", arguments: [false, true])
    func observedRange(descending: Bool) async throws {
        let store = try await MetadataStore.inMemory()
        for name in ["m", "n"] { try await store.put("/list/\(name)", name) }
        let runCount = Counter()
        var values = store.observe { view in
            runCount.value.add(1, ordering: .relaxed)
            _ = try await view.find("/list")
            return try await view.childValues(of: "/list", after: "c", before: "x", limit: 2, descending: descending)
                .map(\.text)
        }.makeAsyncIterator()
        _ = try await values.next()
        let before = runCount.value.load(ordering: .relaxed)
        let writer = Task {
            for name in ["a", "c", "x", "m/child", descending ? "d" : "w"] {
                try await store.put("/list/\(name)", "outside")
                try await Task.sleep(for: .milliseconds(10))
            }
            try await store.put("/list/mm", "inside")
        }
        #expect(try await values.next() == [descending ? "n" : "m", "inside"])
        try await writer.value
        #expect(runCount.value.load(ordering: .relaxed) == before + 1)
        try await store.set("/list/mm", "changed")
        #expect(try await values.next()?.last == "changed")
        try await store.delete("/list/mm")
        #expect(try await values.next() == (descending ? ["n", "m"] : ["m", "n"]))
        try await store.close()
    }

    private final class Counter: Sendable { let value = Atomic(0) }
}
