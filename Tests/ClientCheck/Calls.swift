import AviaryClient

/// Checks the result of every client call.
struct Calls {
    let client: ZooKeeperClient
    private let root = "/client-check"

    func run() async throws {
        try await writesAndReads()
        try await errors()
        try await firstChildren()
        try await transactions()
        try await watches()
        try await sessions()
        try await badArguments()
        try await many()
        for name in try await client.children(of: root) { try await client.delete("\(root)/\(name)") }
        try await client.delete(root)
    }

    private func writesAndReads() async throws {
        let made = try await client.create(root, Array("v1".utf8))
        try check(made.path == root && made.stat.version == 0, "\(made)")
        try await client.create("\(root)/null", nil)
        let sequential = try await client.create("\(root)/s-", [1], mode: .persistentSequential)
        try check(sequential.path == "\(root)/s-0000000001", sequential.path)
        let stat = try await client.set(root, Array("v2".utf8), version: 0)
        let node = try await client.get(root)
        try check(node.text == "v2" && node.stat == stat.with(childCount: 2, node.stat), "\(node)")
        let (null, missing) = (try await client.get("\(root)/null"), try await client.exists("\(root)/none"))
        try check(null.data?.isEmpty != false && missing == nil, "\(null)")
        try check(try await client.children(of: root) == ["null", "s-0000000001"], "children")
        try await client.setACL("\(root)/null", [.open, .readable], version: 0)
        try check(try await client.acl(of: "\(root)/null") == [.open, .readable], "access")
        try await client.sync()
        try await client.delete("\(root)/null", version: 0)
    }

    private func firstChildren() async throws {
        // In the order of bytes. In the order of `String`, the last two are swapped.
        let (parent, names) = ("\(root)/first", ["a", "b", "e\u{301}", "z"])
        for name in names { try await client.create("\(parent)/\(name)", "", withParents: true) }
        for limit in 1...5 {
            let found = try await client.childNames(of: parent, limit: limit)
            try check(found == Array(names.prefix(limit)), "\(found)")
        }
        try await client.deleteTree(parent)
    }

    private func errors() async throws {
        let root = root
        let expected: [(AviaryError.Code, () async throws -> Void)] = [
            (.nodeExists, { try await client.create(root) }),
            (.noNode, { try await client.create("\(root)/a/b") }),
            (.noNode, { _ = try await client.get("\(root)/none") }),
            (.badVersion, { try await client.set(root, [], version: 77) }),
            (.notEmpty, { try await client.delete(root) }),
            (.badArguments, { try await client.create("\(root)/.") }),
            (.invalidAccess, { try await client.create("\(root)/x", access: []) }),
        ]
        for (number, (wanted, call)) in expected.enumerated() {
            let got = await code(call)
            try check(got == wanted, "error \(number): \(String(describing: got)), not \(wanted)")
        }
    }

    private func transactions() async throws {
        let outcomes = try await client.transaction { transaction in
            transaction.create("\(root)/t", [1])
            transaction.set("\(root)/t", [2], version: 0)
            transaction.check("\(root)/t", version: 1)
            transaction.delete("\(root)/t")
        }
        try check(outcomes.count == 4 && outcomes[3] == .deleted, "\(outcomes)")
        guard case .created("\(root)/t", _) = outcomes[0] else { throw Wrong(description: "\(outcomes)") }
        do {
            try await client.transaction { transaction in
                transaction.create("\(root)/t")
                transaction.delete("\(root)/none")
            }
            try check(false, "a transaction that cannot be done was done")
        } catch let error as AviaryError {
            try check(error.code == .noNode && error.message.contains("\(root)/none"), "\(error)")
        }
        try check(try await client.exists("\(root)/t") == nil, "half of a transaction")
    }

    private func watches() async throws {
        let path = "\(root)/w"
        let node = try await client.watch(path, .node)
        let subtree = try await client.watch(path, .subtree)
        let once = try await client.watch(path, .nextChange)
        try await client.create(path)
        try await client.set(path, [1])
        try await client.create("\(path)/a")
        try await client.delete("\(path)/a")
        try await client.delete(path)
        var seen: [String] = []
        for try await event in once { seen.append("\(event.kind)") }
        try check(seen == ["created"], "once: \(seen)")
        seen = []
        for try await event in subtree {
            seen.append("\(event.kind) \(event.path.dropFirst(path.count))")
            if seen.count == 5 { break }
        }
        try check(seen == ["created ", "dataChanged ", "created /a", "deleted /a", "deleted "], "subtree: \(seen)")
        seen = []
        for try await event in node {
            seen.append("\(event.kind)")
            if event.kind == .deleted { break }
        }
        try check(
            seen == ["created", "dataChanged", "childrenChanged", "childrenChanged", "deleted"], "node: \(seen)")
    }

    private func sessions() async throws {
        let session = try await client.openSession(timeoutMilliseconds: 4_000)
        try await session.create("\(root)/mine")
        try check(try await client.exists("\(root)/mine")?.ephemeralOwner != 0, "no owner")
        try await session.close()
        try await client.sync()
        try check(!session.isOpen, "open after its end")
        try check(try await client.exists("\(root)/mine") == nil, "an ephemeral outlives its session")
        let late = await code { try await session.create("\(root)/late") }
        try check(late == .closed, "a closed session took a write: \(String(describing: late))")
    }

    /// Invalid arguments are rejected, as in an embedded store.
    private func badArguments() async throws {
        let watched = await code { _ = try await client.watch("no path", .node) }
        try check(watched == .badArguments, "watched what can be no path: \(String(describing: watched))")
        let page = await code { _ = try await client.childNames(of: "/", limit: -1) }
        try check(page == .badArguments, "a page of -1: \(String(describing: page))")
        try await ZooKeeperClient.withTimeout(.seconds(Int64.max)) { try await client.sync() }
    }

    /// Concurrent tasks each receive their own reply.
    private func many() async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for task in 0..<64 {
                group.addTask {
                    let path = "\(root)/m\(task)"
                    try await client.create(path, [UInt8](repeating: UInt8(task), count: task * 100))
                    for round in 0..<20 {
                        let node = try await client.get(path)
                        try check(node.data?.count == (round == 0 ? task * 100 : round), "\(path): another's reply")
                        try await client.set(path, [UInt8](repeating: 1, count: round + 1), version: Int32(round))
                    }
                }
            }
            try await group.waitForAll()
        }
    }
}

extension NodeStat {
    /// Returns this Stat with the fields that creating children changes taken from `other`.
    fileprivate func with(childCount: Int, _ other: NodeStat) -> NodeStat {
        var stat = self
        stat.childCount = childCount
        stat.childrenVersion = other.childrenVersion
        stat.childrenZxid = other.childrenZxid
        return stat
    }
}
