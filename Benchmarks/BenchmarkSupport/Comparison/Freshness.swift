package import CoreTypes

/// Measures how often reads are stale. As soon as one replica acknowledges a set, the znode is read from another
/// replica.
///
/// Such a read may legally be stale unless a `sync` precedes it. However, applications that pass work to each other
/// rely on it being fresh, and throughput optimizations can make stale reads more frequent.
package struct Freshness: Sendable {
    package private(set) var readCount = 0
    /// For each stale read, the nanoseconds from its start until a read returned the new value.
    package private(set) var delays: [Double] = []

    /// The reads that followed a set through the leader, if it is known, and how many of them were stale.
    private var afterLeader = (count: 0, staleCount: 0)

    package var staleCount: Int { delays.count }
    /// The fraction of reads that were stale, from 0 to 1.
    package var staleShare: Double { readCount == 0 ? 0 : Double(staleCount) / Double(readCount) }

    /// `staleShare` by the role of the replica that took the set. Empty if the roles are unknown.
    package var staleSharesByRole: [(role: String, share: Double)] {
        guard afterLeader.count > 0 else { return [] }
        return [
            ("the leader", Double(afterLeader.staleCount) / Double(afterLeader.count)),
            ("a follower", Double(staleCount - afterLeader.staleCount) / Double(readCount - afterLeader.count)),
        ]
    }

    /// Writes and reads through every ordered pair of replicas.
    mutating func measure(_ server: MeasuredServer, readsPerPair: Int) throws {
        guard server.addresses.count > 1 else { return }
        let path = "\(server.recipe.root)/bench-freshness"
        // A running cluster may hide its roles.
        let beginsWithLeader = !server.recipe.isExternal
        let addresses = try server.place(beginsWithLeader ? .spread : nil)
        if server.recipe.isEtcd {
            let get = EtcdMessages.request(path.utf8) + (server.recipe.isTunedEtcd ? EtcdMessages.serializable : [])
            return try measure(addresses.map { try EtcdConnection($0) }, beginsWithLeader, readsPerPair) {
                writer, value in
                _ = try writer.call(EtcdMessages.put, EtcdMessages.request(path.utf8, value: value[...]))
            } read: { reader in
                try reader.call(EtcdMessages.range, get).part(2).part(5).bytes
            }
        }
        let clients = try addresses.map { try SimpleClient($0) }
        // A reply to a create, even "node exists", proves that the client's replica has the znode.
        for client in clients { try client.ensure(path) }
        try measure(clients, beginsWithLeader, readsPerPair) { writer, value in
            try writer.perform(.set, path: path, value: value)
        } read: { reader in
            if server.recipe.syncsBeforeReads { try reader.sync() }
            return try reader.perform(.get, path: path).dropFirst(4).dropLast(ReplyLayout.statByteCount)
        }
        for client in clients { try client.close() }
    }

    private mutating func measure<Client: AnyObject>(
        _ clients: [Client], _ beginsWithLeader: Bool, _ readsPerPair: Int, write: (Client, [UInt8]) throws -> Void,
        read: (Client) throws -> ArraySlice<UInt8>
    ) throws {
        let pairs = clients.flatMap { writer in clients.filter { $0 !== writer }.map { (writer, $0) } }
        for (writer, reader) in pairs {
            let earlierStaleCount = staleCount
            for _ in 0..<readsPerPair {
                try Interruption.check()
                readCount += 1
                let value = Array("\(readCount)-\(monotonicNanoseconds())".utf8)
                try write(writer, value)
                let start = monotonicNanoseconds()
                if try read(reader) == value[...] { continue }
                while try read(reader) != value[...] {
                    guard monotonicNanoseconds() - start < 30_000_000_000 else {
                        throw BenchmarkError(
                            """
                            a write did not reach another server within 30 s; check that all addresses belong to \
                            one cluster
                            """)
                    }
                }
                delays.append(Double(monotonicNanoseconds() - start))
            }
            guard beginsWithLeader, writer === clients[0] else { continue }
            afterLeader.count += readsPerPair
            afterLeader.staleCount += staleCount - earlierStaleCount
        }
    }

    package var text: String {
        let share = "\(Format.decimal(staleShare * 100, 2)) % of \(readCount)"
        guard !delays.isEmpty else { return share }
        let spread = Spread(delays)
        let roles = staleSharesByRole.map { "; \(Format.decimal($0.share * 100, 2)) % after a set through \($0.role)" }
        return "\(share), median lag \(Format.time(spread.median)), maximum \(Format.time(spread.highest))"
            + roles.joined()
    }

    package var json: JSONValue {
        .object([
            ("reads", .integer(readCount)), ("stale", .integer(staleCount)),
            ("medianLateNanoseconds", delays.isEmpty ? .none : .rounded(Spread(delays).median)),
        ])
    }
}
