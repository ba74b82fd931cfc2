import AviaryClient

/// Compares saved znodes with those on a running server.
struct SubtreeComparison {
    /// How the server's znode differs from a saved one.
    enum Difference: Sendable {
        case missing
        case same
        /// `acl` is the server's ACL if it differs.
        case changed(NodeStat, data: Bool, acl: [AccessRule]?)
        /// The znode or an ancestor is now ephemeral. It belongs to a session, and is never touched.
        case ephemeral
    }

    private let client: ZooKeeperClient
    private let server: ServerOptions
    /// The last znode that was missing or ephemeral. It has no descendants to look up.
    private var childless: (path: String, difference: Difference)?

    init(_ client: ZooKeeperClient, _ server: ServerOptions) {
        self.client = client
        self.server = server
    }

    /// Returns one difference per znode. Pages must be passed in order.
    mutating func differences(of page: [SavedZnode]) async throws -> [Difference] {
        var found = try await server.timed { [client, childless] in
            try await page.concurrentMap { znode in
                if let childless, znode.path.isInSubtree(childless.path) { return childless.difference }
                return try await Self.difference(of: znode, client)
            }
        }
        for (index, znode) in page.enumerated() {
            if let childless, znode.path.isInSubtree(childless.path) {
                found[index] = childless.difference
                continue
            }
            switch found[index] {
            case .missing, .ephemeral: childless = (znode.path, found[index])
            case .same, .changed: break
            }
        }
        return found
    }

    private static func difference(of saved: SavedZnode, _ client: ZooKeeperClient) async throws -> Difference {
        do throws(AviaryError) {
            let present = try await client.get(saved.path)
            if present.stat.ephemeralOwner != 0 { return .ephemeral }
            let data = present.data != saved.data
            let acl = try await client.acl(of: saved.path)
            guard data || acl != saved.acl else { return .same }
            return .changed(present.stat, data: data, acl: acl == saved.acl ? nil : acl)
        } catch {
            guard error.code == .noNode else { throw error }
            return .missing
        }
    }
}

extension Collection where Element: Sendable {
    /// Transforms all elements at once, so that their requests are pipelined.
    func concurrentMap<Value: Sendable>(_ transform: @escaping @Sendable (Element) async throws -> Value) async throws
        -> [Value]
    {
        try await withThrowingTaskGroup(of: (Int, Value).self) { group in
            for (index, element) in enumerated() { group.addTask { (index, try await transform(element)) } }
            var results: [(Int, Value)] = []
            for try await result in group { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }
}
