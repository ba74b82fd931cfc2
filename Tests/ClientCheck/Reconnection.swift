import AviaryClient

/// Checks that run across a server restart. Each prints "ready", and then waits for a line from the test.
struct Reconnection {
    let client: ZooKeeperClient

    private func waitForTest() {
        say("ready")
        _ = readLine()
    }

    /// Every connection is authenticated before its first request. Prints the identity.
    func identity() async throws {
        try await client.create("/own", access: [AccessRule(.all, scheme: "auth", identity: "")])
        try await client.openSession().create("/own/lock")
        waitForTest()
        _ = try await client.get("/own")
        for rule in try await client.acl(of: "/own") { say("\(rule.scheme):\(rule.identity)") }
    }

    /// The test may copy the server's data at the first pause. At the second, it wipes the server or restores the copy.
    func lostHistory() async throws {
        let session = try await client.openSession()
        try await session.create("/lock")
        try await client.create("/watched")
        waitForTest()
        try await client.sync()
        for _ in 0..<50 { try await client.set("/watched", [1]) }
        // The first write can still meet the connection from before the pause.
        while await code({ try await session.create("/later") }) == .outcomeUnknown {}
        var events = try await client.watch("/watched", .node).makeAsyncIterator()
        let seen = client.lastZxid
        waitForTest()
        try check(try await events.next()?.kind == .deleted, "the watch missed the loss of its znode")
        try check(client.lastZxid < seen, "the client kept a zxid that the server does not have")
        let late = await code { try await session.create("/late") }
        try check(late == .sessionExpired, "a lost session took a write: \(String(describing: late))")
        try await client.create("/lock", mode: .ephemeral)
    }

    /// The server is down for longer than the session timeout, but keeps its data.
    func outage() async throws {
        let owner = try await client.create("/lock", mode: .ephemeral).stat.ephemeralOwner
        waitForTest()
        try await client.sync()
        let later = try await client.create("/later", mode: .ephemeral).stat.ephemeralOwner
        try check(later == owner, "the client gave up a session that the server still had")
    }
}
