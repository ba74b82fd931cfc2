import ArgumentParser
import AviaryClient
import ToolOutput

/// Writes saved znodes to a running server, as an ordinary client.
///
/// Invariant: no write of another client is lost unless `overwrites` is set. A create fails if the znode exists by
/// then, and an overwrite fails if the znode's version has changed since the comparison.
/// No other client can read saved data under the present ACL, or the reverse.
struct SubtreeWriter {
    private typealias ACLChange = (path: String, acl: [AccessRule], version: Int32)

    private let client: ZooKeeperClient
    private let server: ServerOptions
    private let overwrites: Bool

    init(_ client: ZooKeeperClient, _ server: ServerOptions, overwrites: Bool) {
        self.client = client
        self.server = server
        self.overwrites = overwrites
    }

    func writesData(for difference: SubtreeComparison.Difference) -> Bool {
        switch difference {
        case .missing: true
        case .changed(_, let data, _): data && overwrites
        case .same, .ephemeral: false
        }
    }

    func write(_ page: [SavedZnode], _ differences: [SubtreeComparison.Difference]) async throws {
        var transaction = Transaction()
        var acls: [ACLChange] = []
        var interimACLs: [ACLChange] = []
        let created = zip(page, differences).compactMap { if case .missing = $1 { $0.path } else { nil } }
        for (znode, difference) in zip(page, differences) {
            switch difference {
            case .ephemeral: continue
            case .missing: transaction.create(znode.path, znode.data, mode: znode.mode, access: znode.acl)
            case .changed(let stat, let data, let acl) where overwrites:
                if data { transaction.set(znode.path, znode.data, version: stat.version) }
                guard let acl else { break }
                var version = stat.aclVersion
                if data || created.contains(where: { $0.isInSubtree(znode.path) }),
                    let interim = acl.interim(before: znode.acl)
                {
                    interimACLs.append((znode.path, interim, version))
                    version &+= 1
                }
                acls.append((znode.path, znode.acl, version))
            case .same, .changed: break
            }
        }
        var isComplete = false
        defer {
            for change in interimACLs where !isComplete {
                printError(
                    "aviaryctl: \(shown(change.path.utf8)): its ACL may stay restricted until the restore completes")
            }
        }
        do {
            try await apply(interimACLs)
        } catch let error as AviaryError where error.code == .invalidAccess {
            printError("aviaryctl: \(error)")
            printError(
                "aviaryctl: cannot hide restored data from other clients without an identity; use --login or --tls")
            interimACLs = []
            throw ExitCode(1)
        }
        try await commit(transaction)
        try await apply(acls)
        isComplete = true
    }

    private func apply(_ changes: [ACLChange]) async throws {
        _ = try await server.timed { [client] in
            try await changes.concurrentMap { try await client.setACL($0.path, $0.acl, version: $0.version) }
        }
    }

    private func commit(_ transaction: Transaction) async throws {
        if transaction.operations.isEmpty { return }
        _ = try await server.timed { try await client.commit(transaction) }
    }
}

extension [AccessRule] {
    /// The ACL of a znode while its data is replaced, because no request sets both. It grants what both ACLs grant, and
    /// everything to this client. Nil if this ACL lets no client see the data that `saved` keeps from it.
    fileprivate func interim(before saved: [AccessRule]) -> [AccessRule]? {
        let sight: AccessRule.Permissions = [.read, .admin]
        guard
            contains(where: {
                !$0.permissions.isDisjoint(with: sight) && saved.permissions(of: $0).isDisjoint(with: sight)
            })
        else { return nil }
        let common = (self + saved).map {
            AccessRule(
                permissions(of: $0).intersection(saved.permissions(of: $0)), scheme: $0.scheme, identity: $0.identity)
        }
        return common.filter { !$0.permissions.isEmpty } + [AccessRule(.all, scheme: "auth", identity: "")]
    }

    /// The permissions that this ACL is certain to grant to the identity of an entry.
    private func permissions(of entry: AccessRule) -> AccessRule.Permissions {
        filter { $0.scheme == "world" || ($0.scheme, $0.identity) == (entry.scheme, entry.identity) }
            .reduce([]) { $0.union($1.permissions) }
    }
}
