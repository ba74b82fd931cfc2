/// How often an answer is old: a set through one replica is answered, and at once the znode is read through another one.
///
/// Nobody promises that such a read is new, without a `sync` before it; but programs that hand work to one another live
/// by it, and whatever makes a cluster quick can cost it.
package struct Freshness: Sendable {
    package private(set) var readCount = 0
    /// How much later than its first reading the new value was there, of each read that was old, in nanoseconds.
    package private(set) var delays: [Double] = []

    package init() {}

    package var staleCount: Int { delays.count }
    /// From 0 to 1.
    package var staleShare: Double { readCount == 0 ? 0 : Double(staleCount) / Double(readCount) }

    /// Sets and reads through every pair of replicas, both ways.
    mutating func measure(_ server: MeasuredServer, readsPerPair: Int) throws {
        guard server.addresses.count > 1 else { return }
        let path = "/bench-freshness"
        if server.recipe.isEtcd {
            var key: [UInt8] = []
            ProtobufMessage.append(field: 1, path.utf8, to: &key)
            return try measure(server.addresses.map { try EtcdConnection($0) }, readsPerPair) { writer, value in
                var message = key
                ProtobufMessage.append(field: 2, value, to: &message)
                _ = try writer.call(EtcdMessages.put, message)
            } read: { reader in
                try reader.call(EtcdMessages.range, key).part(2).part(5).bytes
            }
        }
        let clients = try server.place(nil).map { try SimpleClient($0) }
        // Who has been answered for a create has the znode.
        for client in clients { try client.ensure(path) }
        try measure(clients, readsPerPair) { writer, value in
            try writer.perform(.set, path: path, value: value)
        } read: { reader in
            if server.recipe.syncsBeforeReads { try reader.sync() }
            return try reader.perform(.get, path: path).dropFirst(4).dropLast(ReplyLayout.statByteCount)
        }
        for client in clients { try client.close() }
    }

    private mutating func measure<Client: AnyObject>(
        _ clients: [Client], _ readsPerPair: Int, write: (Client, [UInt8]) throws -> Void,
        read: (Client) throws -> ArraySlice<UInt8>
    ) throws {
        let pairs = clients.flatMap { writer in clients.filter { $0 !== writer }.map { (writer, $0) } }
        for (writer, reader) in pairs {
            for _ in 0..<readsPerPair {
                readCount += 1
                let value = Array("\(readCount)-\(monotonicNanoseconds())".utf8)
                try write(writer, value)
                let start = monotonicNanoseconds()
                if try read(reader) == value[...] { continue }
                while try read(reader) != value[...] {
                    guard monotonicNanoseconds() - start < 30_000_000_000 else {
                        throw BenchmarkError("a set was not seen at another address within 30 s: is it one cluster?")
                    }
                }
                delays.append(Double(monotonicNanoseconds() - start))
            }
        }
    }

    package var text: String {
        let share = "\(Figures.decimal(staleShare * 100, 2)) % of \(readCount)"
        guard !delays.isEmpty else { return share }
        let spread = Spread(delays)
        return "\(share), \(Figures.time(spread.median)) late (\(Figures.time(spread.highest)) at most)"
    }

    package var json: JSONValue {
        .object([
            ("reads", .integer(readCount)), ("stale", .integer(staleCount)),
            ("medianLateNanoseconds", delays.isEmpty ? .null : .number(Spread(delays).median)),
        ])
    }
}
