import AviaryClient

/// What becomes of watches and sessions when the server is gone for a while, or this process stands still.
struct Interruptions: Sendable {
    let client: ZooKeeperClient

    /// The server is restarted behind "watching", and /watched changed then.
    func watches() async throws {
        try await client.create("/watched")
        let node = try await client.watch("/watched", .node)
        let subtree = try await client.watch("/", .subtree)
        say("watching")
        for try await event in node {
            try check(event.kind == .dataChanged && event.path == "/watched", "\(event)")
            break
        }
        // It cannot know what it missed.
        let end = await code { for try await _ in subtree {} }
        try check(end == .overflow, "a subtree watch ended with \(String(describing: end))")
        try check(client.isOpen, "the session is over")
    }

    /// This process is stopped behind "open" for longer than its sessions live.
    func sessions() async throws {
        let session = try await client.openSession(timeoutMilliseconds: 4_000)
        try await session.create("/held")
        say("open")
        await session.waitForEnd()
        let late = await code { try await session.create("/late") }
        try check(
            late == .sessionExpired || late == .closed, "a lost session took a write: \(String(describing: late))")
        try check(!session.isOpen, "open after its end")
        // The client's own is renewed.
        try await client.create("/again", mode: .ephemeral)
        try check(try await client.exists("/late") == nil, "a lost session wrote")
    }
}
