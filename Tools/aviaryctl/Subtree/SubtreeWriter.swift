import AviaryClient
import ToolOutput

/// Writes saved znodes to a running server, as an ordinary client.
///
/// Invariant: no write of another client is lost unless `overwrites` is set. A create fails if the znode exists by
/// then, an overwrite fails if the znode's version has changed since the comparison, and only the writer's own
/// placeholder is ever deleted.
struct SubtreeWriter {
    private let client: ZooKeeperClient
    private let server: ServerOptions
    private let overwrites: Bool
    /// The znodes that have had children, with the suffix of their next sequential child.
    private var counters: [(path: String, next: Int)] = []

    private static let placeholder = "aviary-restore-placeholder"

    init(_ client: ZooKeeperClient, _ server: ServerOptions, overwrites: Bool) {
        self.client = client
        self.server = server
        self.overwrites = overwrites
    }

    mutating func write(_ page: [SavedZnode], _ differences: [SubtreeComparison.Difference]) async throws {
        var transaction = Transaction()
        var acls: [(znode: SavedZnode, version: Int32)] = []
        for (znode, difference) in zip(page, differences) {
            switch difference {
            case .ephemeral: continue
            case .missing: transaction.create(znode.path, znode.data, mode: znode.mode, access: znode.acl)
            case .changed(let stat, let data, let acl) where overwrites:
                if data { transaction.set(znode.path, znode.data, version: stat.version) }
                if acl { acls.append((znode, stat.accessVersion)) }
            case .same, .changed: break
            }
            if znode.sequenceNumber > 0 { counters.append((znode.path, znode.sequenceNumber)) }
        }
        try await commit(transaction)
        _ = try await server.timed { [client] in
            try await acls.concurrentMap {
                try await client.setAccess($0.znode.path, $0.znode.acl, version: $0.version)
            }
        }
    }

    /// Raises each sequence counter to its saved value, so that no sequential name is used twice.
    ///
    /// The protocol cannot set a counter. Each step therefore creates and deletes a child in one transaction, which no
    /// read can see. This must follow all pages, because it would let an empty container expire.
    func raiseSequenceCounters() async throws {
        for page in counters.pages(of: 500) {
            let stats = try await server.timed { [client] in
                try await page.concurrentMap { try await client.exists($0.path) }
            }
            for case (let counter, let stat?) in zip(page, stats) {
                // `cversion` is creations plus deletions, and the child count is creations minus deletions.
                let present = Int(UInt32(truncatingIfNeeded: Int(stat.childrenVersion) + stat.childCount) / 2)
                try await raise(counter.path, by: counter.next - present)
            }
        }
    }

    private func raise(_ path: String, by count: Int) async throws {
        let child = (path == "/" ? "/" : path + "/") + Self.placeholder
        let stepCount = max(65_536 / (child.utf8.count + 40), 1)
        var progress = ProgressReporter()
        for done in stride(from: 0, to: count, by: stepCount) {
            var transaction = Transaction()
            for _ in 0..<min(stepCount, count - done) {
                transaction.create(child)
                transaction.delete(child)
            }
            do {
                try await commit(transaction)
            } catch let error as AviaryError where error.code == .noNode {
                // The znode has expired or was deleted, and its counter with it.
                return
            }
            progress.note("raising the counter of \(shown(path.utf8))", UInt64(done), of: UInt64(count), "steps")
        }
    }

    private func commit(_ transaction: Transaction) async throws {
        if transaction.operations.isEmpty { return }
        _ = try await server.timed { try await client.commit(transaction) }
    }
}
