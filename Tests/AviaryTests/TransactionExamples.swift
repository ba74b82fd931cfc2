import Aviary
import Testing

/// The examples in docs/reference/views-and-transactions.md. The lint checks that they are identical.
@Suite("Examples of views and transactions")
struct TransactionExamples {
    @Test("the examples claim the oldest job and report it")
    func jobs() async throws {
        let store = try await MetadataStore.inMemory()
        for path in ["/pending/1", "/pending/2", "/running"] { try await store.put(path, "job") }
        var lines: [String] = []
        func print(_ line: String) { lines.append(line) }

        // write: begin
        let claimed = try await store.write { transaction -> String? in
            guard let job = try await transaction.childNames(of: "/pending", limit: 1).first else { return nil }
            try await transaction.create("/running/\(job)", transaction.get("/pending/\(job)").data)
            try await transaction.delete("/pending/\(job)")
            return job
        }
        // write: end

        // read: begin
        try await store.read { view in
            // A job that moves meanwhile appears exactly once.
            let pending = try await view.childNames(of: "/pending")
            let running = try await view.childNames(of: "/running")
            print("pending \(pending), running \(running)")
        }
        // read: end

        // observe: begin
        let counts = store.observe { view in try await view.childNames(of: "/running").count }
        for try await count in counts {
            print("\(count) running")
            if count > 0 { break }
        }
        // observe: end
        #expect(claimed == "1" && lines == [#"pending ["2"], running ["1"]"#, "1 running"])
        try await store.close()
    }
}
