import AviaryClient

/// The client example in docs/getting-started/embedding.md. The lint checks that the two are identical.
func readmeExample(_ servers: String) async throws {
    // README: begin
    let store = try await ZooKeeperClient.connect(servers)
    try await store.put("/config/db", "10.0.0.7")
    try await ZnodeLock(store, "/locks/report").withLock { holding in
        print("db: \(try await store.get("/config/db").text ?? "none")")
        try await holding.set("/config/db", "10.0.0.8")
    }
    try await store.close()
    // README: end
}
