import Glibc
import ToolOutput

/// The large operations of the bystander benchmark on one server or cluster, and the znodes that they need.
final class LargeOperations {
    private let server: MeasuredServer
    /// The number of children and of ephemerals.
    private let size: Int
    private let nanoseconds: UInt64
    private let keys: KeySpace
    private var parentCount = 0
    /// The writes per second in the last `saturate` row.
    private(set) var writeRate = 0.0

    /// Long enough that no session expires while it waits for other clients.
    static let sessionTimeoutMilliseconds: Int32 = 600_000
    private static let quota = "/zookeeper/quota/wide"
    private static let value = [UInt8](repeating: 120, count: 1_000_000)

    /// Creates the znodes that the rows share.
    init(on server: MeasuredServer, rows: [BystanderRow], size: Int, nanoseconds: UInt64) throws {
        (self.server, self.size, self.nanoseconds) = (server, size, nanoseconds)
        keys = try KeySpace(root: "bench-hot", keyCount: 1000)
        try BulkChange.create(keys, valueByteCount: 100, on: server)
        let client = try Self.connect(server.addresses[0])
        try client.call(Self.request(.create, QuietClient.path))
        try client.call(Self.request(.create, "/large", Self.value))
        try client.call(Self.request(.create, "/wide"))
        if rows.contains(where: \.needsDirectory) { try fill("/wide", mode: .persistent, client) }
        try client.close()
    }

    /// Prepares a row, and returns the operation to time. It ends by closing its session only in the `session` row.
    func prepare(_ row: BystanderRow, at address: ServerAddress) throws -> () throws -> Void {
        let client = try Self.connect(address)
        try client.sync()
        switch row {
        case .nothing: return { usleep(UInt32(self.nanoseconds / 1000)) }
        case .list: return { try self.checkSize(client.call(Self.request(.list, "/wide"))) }
        case .count:
            let frame = Request(.getAllChildrenNumber, "/wide").frame
            return { try self.checkSize(client.call(frame)) }
        case .manyLists:
            let clients = try (0..<100).map { _ in try Self.connect(address) }
            return { try self.listConcurrently(clients) }
        case .quota: return try prepareQuota(client)
        case .multi:
            let frame = Request.multi(.create, 0..<scaled(15_000), in: try makeParent(client)).frame
            return { try client.call(frame) }
        case .bigGets:
            let frame = Self.request(.get, "/large")
            return { try client.pipeline(self.scaled(2000), window: 2000) { _ in frame } }
        case .bigSets:
            let frame = Self.request(.set, "/large", Self.value)
            return { try client.pipeline(self.scaled(500), window: 100) { _ in frame } }
        case .saturate:
            var plan = try Workload(.set, 1, 1000).plan(addresses: [address], keySpace: keys)
            (plan.valueByteCount, plan.durationNanoseconds) = (100, nanoseconds)
            return { self.writeRate = try self.server.run(plan).rate }
        case .session:
            try fill(makeParent(client), mode: .ephemeral, client)
            return { try client.call(SessionFrames.close(xid: 1)) }
        }
    }

    private static func connect(_ address: ServerAddress) throws -> SimpleClient {
        let client = try SimpleClient(
            address, replyMilliseconds: 300_000, sessionMilliseconds: sessionTimeoutMilliseconds)
        client.pingMilliseconds = 20_000
        return client
    }

    /// Reduces a count in proportion if the size is below a million.
    private func scaled(_ count: Int) -> Int { max(1, count * min(size, 1_000_000) / 1_000_000) }

    private func checkSize(_ count: Int) throws {
        guard count == size else { throw BenchmarkError("wrong reply: expected \(size) children, got \(count)") }
    }

    private func prepareQuota(_ client: SimpleClient) throws -> () throws -> Void {
        let znodes = [
            (Self.quota, ""), ("\(Self.quota)/zookeeper_limits", "count=2000000000,bytes=-1"),
            ("\(Self.quota)/zookeeper_stats", "count=0,bytes=0"),
        ]
        // Remove the quota of an earlier round.
        for (path, _) in znodes.reversed() { _ = try client.request(.delete, path: path) }
        return { try client.pipeline(3, window: 3) { Self.request(.create, znodes[$0].0, Array(znodes[$0].1.utf8)) } }
    }

    private func listConcurrently(_ clients: [SimpleClient]) throws {
        let threads = try clients.map { client in
            try WorkerThread { try self.checkSize(client.call(Self.request(.list, "/wide"))) }
        }
        for thread in threads { try thread.value() }
    }

    private func makeParent(_ client: SimpleClient) throws -> String {
        parentCount += 1
        try client.call(Self.request(.create, "/p\(parentCount)"))
        return "/p\(parentCount)"
    }

    private func fill(_ parent: String, mode: CreateMode, _ client: SimpleClient) throws {
        var progress = ProgressReporter()
        try client.pipeline((size + 999) / 1000, window: 4) { batch in
            progress.note("creating on \(server.name)", UInt64(batch * 1000), of: UInt64(size), "znodes")
            return Request.multi(.create, batch * 1000..<min(size, batch * 1000 + 1000), in: parent, mode: mode).frame
        }
    }

    private static func request(_ operation: Operation, _ path: String, _ value: [UInt8] = []) -> [UInt8] {
        SessionFrames.request(operation, xid: 1, path: path, value: value)
    }
}
