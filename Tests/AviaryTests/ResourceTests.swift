import ReplicaEngine
import Synchronization
import Testing

@testable import Aviary
@testable import AviaryCommon

struct ResourceTests {
    /// Ends a stream when it is freed.
    private final class Sentinel {
        private let end: AsyncStream<Void>.Continuation

        init(_ end: AsyncStream<Void>.Continuation) { self.end = end }

        deinit { end.finish() }
    }

    @Test("a closed store with a client port is freed", .timeLimit(.minutes(15)))
    func clientPortIsFreed() async throws {
        let (lifetime, end) = AsyncStream.makeStream(of: Void.self)
        do {
            var options = StoreOptions()
            options.clientPort = 0
            let store = try await MetadataStore.inMemory(options: options)
            try await store.onEngine { engine, _ in
                engine.diagnoseOutages { [sentinel = Sentinel(end)] in withExtendedLifetime(sentinel) { nil } }
            }
            try await store.close()
        }
        for await _ in lifetime {}
        #expect(!Task.isCancelled)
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
                try await store.delete("/list/\(name)")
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

    @Test("a new grandchild affects an observation of the children's Stats, but not one of their values")
    func observedValues() async throws {
        let store = try await MetadataStore.inMemory()
        try await store.put("/list/m", "m")
        var view = try store.openView()
        func affects() -> [Bool?] {
            [ZnodeEvent(.created, path: "/list/m/child", zxid: 9), ZnodeEvent(.dataChanged, path: "/list/m", zxid: 9)]
                .map { view.region?.isAffected(by: $0) }
        }
        view.region = ReadRegion()
        _ = try await view.childNames(of: "/list")
        #expect(affects() == [false, false])
        _ = try await view.childValues(of: "/list")
        #expect(affects() == [false, true])
        _ = try await view.children(of: "/list")
        #expect(affects() == [true, true])
        view.close()
        try await store.close()
    }

    private final class Counter: Sendable { let value = Atomic(0) }
}
