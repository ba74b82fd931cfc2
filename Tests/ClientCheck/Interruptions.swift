import AviaryClient

/// Checks watches and sessions across a server restart or a suspension of this process.
struct Interruptions: Sendable {
    let client: ZooKeeperClient

    /// After this prints "watching", the test restarts the server and changes /watched.
    func watches() async throws {
        try await client.create("/watched")
        let node = try await client.watch("/watched", .node)
        let subtree = try await client.watch("/", .subtree)
        say("watching")
        for try await event in node {
            try check(event.kind == .dataChanged && event.path == "/watched", "\(event)")
            break
        }
        // A subtree watch cannot detect what it missed.
        let end = await code { for try await _ in subtree {} }
        try check(end == .overflow, "a subtree watch ended with \(String(describing: end))")
        try check(client.isOpen, "the session is over")
    }

    /// After this prints "open", the test suspends this process for longer than the session timeout.
    func sessions() async throws {
        let session = try await client.openSession(timeoutMilliseconds: 4_000)
        try await session.create("/held")
        say("open")
        await session.waitForEnd()
        var late = await code { try await session.create("/late") }
        // The first write can still meet the connection from before the pause.
        if late == .outcomeUnknown { late = await code { try await session.create("/late") } }
        try check(
            late == .sessionExpired || late == .closed, "a lost session took a write: \(String(describing: late))")
        try check(!session.isOpen, "open after its end")
        // The client's built-in session is replaced automatically.
        try await client.create("/again", mode: .ephemeral)
        try check(try await client.exists("/late") == nil, "a lost session wrote")
    }
}
