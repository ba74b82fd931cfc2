import AviaryClient
import Glibc

/// Writes while servers are killed and restarted. Checks that every acknowledged write is applied exactly once.
struct Through {
    let client: ZooKeeperClient
    let count: Int

    /// The test closes standard input when it has finished killing servers.
    private var isInputClosed: Bool {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        return poll(&input, 1, 0) > 0
    }

    func run() async throws {
        let root = "/through"
        try await client.create(root, Array("0".utf8))
        try await client.create("\(root)/ephemeral", mode: .ephemeral)
        let events = try await client.watch(root, .node)
        let listener = Task {
            var last: Int64 = 0
            for try await event in events {
                try check(event.zxid >= last, "events go back")
                last = event.zxid
            }
            return last
        }
        var (version, acknowledged, unknown): (Int32, Int, Int) = (0, 0, 0)
        while acknowledged < count || !isInputClosed {
            do throws(AviaryError) {
                version = try await client.set(root, Array("\(acknowledged)".utf8), version: version).version
                acknowledged += 1
                if acknowledged.isMultiple(of: 100) { say("acknowledged \(acknowledged)") }
            } catch {
                guard error.code == .outcomeUnknown else { throw error }
                // Read from the next server to find out whether the write was applied.
                unknown += 1
                let found = try await client.get(root).stat.version
                try check(found == version || found == version + 1, "version \(found) after \(version)")
                version = found
            }
        }
        let node = try await client.get(root)
        try check(node.stat.version == version && Int(version) >= count, "\(node.stat.version) is not \(version)")
        try check(client.isOpen, "the session was lost")
        try check(try await client.exists("\(root)/ephemeral") != nil, "an ephemeral of a living session is gone")
        say("\(unknown) unknown")
        events.cancel()
        try check(try await listener.value > 0, "no event")
        try await client.delete("\(root)/ephemeral")
        try await client.delete(root)
    }
}
