import AviaryClient

/// Measures sets and gets per second, for given numbers of connections and tasks.
struct Speed {
    let servers: String
    let connectionCount: Int
    let taskCount: Int
    let seconds: Int

    func run() async throws {
        var clients: [ZooKeeperClient] = []
        for _ in 0..<connectionCount { clients.append(try await ZooKeeperClient.connect(servers)) }
        let data = [UInt8](repeating: 0, count: 100)
        for (name, isSet) in [("set", true), ("get", false)] {
            let end = ContinuousClock.now + .seconds(seconds)
            let count = try await withThrowingTaskGroup(of: Int.self) { group in
                for (number, client) in clients.enumerated() {
                    for task in 0..<taskCount {
                        group.addTask {
                            let path = "/speed-\(number)-\(task)"
                            try await client.createIfMissing(path, data)
                            var own = 0
                            while ContinuousClock.now < end {
                                if isSet { try await client.set(path, data) } else { _ = try await client.get(path) }
                                own += 1
                            }
                            return own
                        }
                    }
                }
                return try await group.reduce(0, +)
            }
            say("\(name) \(count / seconds)")
        }
        for client in clients { try await client.close() }
    }
}
