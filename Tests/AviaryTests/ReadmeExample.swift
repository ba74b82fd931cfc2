import Aviary
import Synchronization
import TestSupport
import Testing

/// The examples in README.md and docs/getting-started/embedding.md. The lint checks that they are identical.
@Suite("README")
struct ReadmeExample {
    private func example(in directory: String, print: @escaping @Sendable (String) -> Void) async throws {
        // README: begin
        let store = try await MetadataStore.open(directory)

        // The watch reports every later change, in order.
        let changes = try await store.watch("/config", .subtree)
        try await store.put("/config/db", "10.0.0.7")

        // An update retries if another writer changes the znode first.
        try await store.update("/config/db") { address in address += Array(":5432".utf8) }

        // A transaction is atomic.
        let node = try store.get("/config/db")
        try await store.transaction { transaction in
            transaction.check("/config/db", version: node.stat.version)
            transaction.create("/config/log-", mode: .persistentSequential)
        }

        for try await change in changes {
            print("\(change.kind) \(change.path)")
            if change.path.hasPrefix("/config/log-") { break }
        }

        // The lock excludes other programs, also across a cluster. Its writes commit only while it is held.
        try await ZnodeLock(store, "/locks/report").withLock { holding in
            try await holding.set("/config/db", "10.0.0.8")
            print("children: \(try store.children(of: "/config").names)")
        }
        try await store.close()
        // README: end
    }

    private func shortExample(in directory: String, print: @escaping @Sendable (String) -> Void) async throws {
        // short: begin
        let store = try await MetadataStore.open(directory)
        let changes = try await store.watch("/config", .subtree)
        try await store.put("/config/db", "10.0.0.7")
        for try await change in changes {
            print("\(change.kind) \(change.path)")
            if change.path == "/config/db" { break }
        }
        try await ZnodeLock(store, "/locks/report").withLock { try await $0.set("/config/db", "10.0.0.8") }
        try await store.close()
        // short: end
    }

    @Test("the README's short example prints the expected output")
    func shortRuns() async throws {
        try await withScratchDirectory { directory in
            let lines = Mutex<[String]>([])
            try await shortExample(in: directory) { line in lines.withLock { $0.append(line) } }
            #expect(lines.withLock { $0 } == ["created /config", "created /config/db"])
        }
    }

    @Test("the embedding example prints the expected output on every run")
    func runs() async throws {
        try await withScratchDirectory { directory in
            for run in 0..<3 {
                let lines = Mutex<[String]>([])
                try await example(in: directory) { line in lines.withLock { $0.append(line) } }
                let logs = (0...run).map { "log-000000000\($0 + 1)" }
                let first = run == 0 ? ["created /config", "created /config/db"] : ["dataChanged /config/db"]
                #expect(
                    lines.withLock { $0 } == first + [
                        "dataChanged /config/db", "created /config/\(logs[run])",
                        "children: \(["db"] + logs)",
                    ])
            }
        }
    }
}
