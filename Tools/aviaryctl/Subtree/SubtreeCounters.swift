import AviaryClient
import ToolOutput
import ZooKeeperMigration

/// Raises sequence counters on a running server, so that no sequential name is used twice.
///
/// The protocol cannot set a counter. Each step therefore creates and deletes a child in one transaction, which no read
/// can see.
struct SubtreeCounters {
    private let client: ZooKeeperClient
    private let server: ServerOptions
    /// The counters in the source, by the bytes of the path.
    private var saved: [[UInt8]: Int32] = [:]
    /// For the other parents, such as that of the subtree's root, the counters that their restored children need.
    private var needed: [[UInt8]: [Int32]] = [:]

    static let placeholder = "aviary-restore-placeholder"

    init(_ client: ZooKeeperClient, _ server: ServerOptions) {
        self.client = client
        self.server = server
    }

    mutating func note(_ page: [SavedZnode], _ differences: [SubtreeComparison.Difference]) {
        for (znode, difference) in zip(page, differences) {
            if case .ephemeral = difference { continue }
            let path = Array(znode.path.utf8)
            if let counter = znode.counter, counter > 0 { saved[path] = counter }
            let next = SequenceCounter.after(path)
            if next > 0, saved[path.parentPath] == nil { needed[path.parentPath, default: []].append(next) }
        }
    }

    /// This must follow all pages, because it would let an empty container expire.
    func raise() async throws {
        for page in Array(Set(saved.keys).union(needed.keys)).pages(of: 500) {
            let stats = try await server.timed { [client] in
                try await page.concurrentMap { try await client.exists(String(decoding: $0, as: UTF8.self)) }
            }
            for case (let path, let stat?) in zip(page, stats) {
                var target = max(stat.sequenceCounter, saved[path] ?? 0)
                for next in needed[path]?.sorted() ?? [] where next > target {
                    guard next - target <= SequenceCounter.gapMax else {
                        printError(
                            "aviaryctl: warning: \(shown(path)): the sequence counter stays at \(target), far below a "
                                + "restored name that ends in \(next - 1); if that is a sequence number, restore this "
                                + "parent too")
                        break
                    }
                    target = next
                }
                try await raise(String(decoding: path, as: UTF8.self), by: Int(target - stat.sequenceCounter))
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
                _ = try await server.timed { try await client.commit(transaction) }
            } catch let error as AviaryError where error.code == .noNode {
                // The znode has expired or was deleted, and its counter with it.
                return
            }
            progress.note("raising the counter of \(shown(path.utf8))", UInt64(done), of: UInt64(count), "steps")
        }
    }
}
