import CoreTypes

/// The requests of a workload file. Unlike `TemplateTraffic` it encodes each one, so that operations and sizes can vary.
final class MixTraffic: Traffic {
    private struct Client {
        let connection: any MixConnection
        var source: MixSource
        var lastActiveAt = monotonicNanoseconds()
    }

    private var clients: [Client]
    /// If true, the requests are the deletes of the znodes that the sessions have created.
    var deletes = false

    var descriptors: [Int32] { clients.map(\.connection.descriptor) }

    init(_ plan: LoadPlan, _ mix: LoadPlan.Mix, _ numbers: Range<Int>, isEtcd: Bool) throws {
        let run = String(monotonicNanoseconds() / 1_000_000, radix: 36)
        // A session's seed does not depend on the number of threads.
        var seeds = SplitMix64(seed: plan.seed)
        for _ in 0..<numbers.lowerBound { _ = seeds.next() }
        clients = try numbers.map { number in
            let address = plan.addresses[number % plan.addresses.count]
            let content = MixContent(mix.tree, owner: "\(run)-\(number)")
            let connection: any MixConnection =
                try isEtcd
                ? EtcdMixConnection(address, content, readsLocally: plan.readsLocally)
                : ZooKeeperMixConnection(
                    address, content, createsEphemerals: mix.file.createsEphemerals, checksContent: plan.checksContent)
            return Client(connection: connection, source: MixSource(mix.file, on: mix.tree, seed: seeds.next()))
        }
    }

    func send(_ wanted: Int, on index: Int, dueAt: (Int) -> UInt64?) throws -> (count: Int, isFlushed: Bool) {
        let (connection, now) = (clients[index].connection, monotonicNanoseconds())
        var count = 0
        while count < wanted, var request = deletes ? clients[index].source.nextDelete() : clients[index].source.next()
        {
            request.dueAt = dueAt(count) ?? now
            try connection.enqueue(request, from: &clients[index].source)
            count += 1
        }
        return (count, try connection.flush())
    }

    func receive(on index: Int, into result: inout LoadResult) throws -> Replies {
        let connection = clients[index].connection
        var replies = Replies()
        try connection.receive { request in
            if replies.count == 0 { replies.receivedAt = monotonicNanoseconds() }
            replies.count += 1
            clients[index].source.acknowledge(request)
            let latency = replies.receivedAt - min(replies.receivedAt, request.dueAt)
            if request.operation.isWrite { result.writes.record(latency) } else { result.reads.record(latency) }
        }
        if replies.count > 0 { clients[index].lastActiveAt = replies.receivedAt }
        return replies
    }

    /// Keeps idle sessions alive. Also, ZooKeeper occasionally leaves a request unanswered until the next one arrives.
    func ping(at now: UInt64) -> [Int] {
        let silent = clients.indices.filter {
            now >= clients[$0].lastActiveAt + (clients[$0].connection.inFlightCount > 0 ? 1 : 10) * 1_000_000_000
        }
        for index in silent {
            clients[index].lastActiveAt = now
            clients[index].connection.ping()
        }
        return silent
    }

    func addTotals(to result: inout LoadResult) {
        result.notificationCount = clients.reduce(0) { $0 + $1.connection.notificationCount }
    }

    func close() throws { for client in clients { try client.connection.close() } }
}
