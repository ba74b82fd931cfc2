import AviaryClient

/// Prints "unsupported" for a server without views. Otherwise the test restarts the server after "observing", and sets
/// `/counter` to "changed".
func checkViews(_ client: ZooKeeperClient) async throws {
    try await client.put("/counter", "0")
    if await code({ _ = try await client.openView() }) == .unsupported {
        try check(await code { try await client.write { try await $0.delete("/counter") } } == .unsupported, "write")
        let numbers = RecordCollection<Int, Int>("/numbers") { $0 }
        try check(await code { try await numbers.insert(1, into: client) } == .unsupported, "insert")
        let feed = client.changes(under: "/", after: 0)
        try check(await code { _ = try await feed.first { _ in true } } == .feedDisabled, "the feed")
        try check(try await client.get("/counter").text == "0", "the session continues")
        return say("unsupported")
    }
    let view = try await client.openView()
    try await client.write { try await $0.set("/counter", ($0.get("/counter").text ?? "") + "1") }
    try check(try await view.get("/counter").text == "0", "the view is stable")
    var values = client.observe { try await $0.get("/counter").text ?? "" }.makeAsyncIterator()
    try check(try await values.next() == "01", "the first value")
    say("observing")
    try check(try await values.next() == "changed", "the observation survives a restart")
    try check(await code { _ = try await view.get("/counter") } == .viewExpired, "the view ends with its connection")
}
