import AviaryClient

/// Sends more writes than the server's rate limit allows within the session timeout. The session must never be in doubt.
func checkBacklog(_ client: ZooKeeperClient) async throws {
    try await client.create("/backlog", mode: .ephemeral)
    try await withThrowingTaskGroup { group in
        for _ in 0..<60 {
            group.addTask {
                for _ in 0..<2 {
                    try await client.set("/backlog", [])
                    try check(client.isOpen, "the session is in doubt")
                }
            }
        }
        try await group.waitForAll()
    }
}
