import ToolOutput

/// A session that deletes the znodes of a `Workspace`.
final class TreeRemoval {
    /// A reason to keep a znode that no retry can remove.
    struct Obstacle: Error, CustomStringConvertible {
        let description: String
    }

    private let session: PipelinedSession<String>
    private let isOwn: (String) -> Bool
    private var obstacle: Obstacle?
    private var progress = ProgressReporter()
    private var requestCount: UInt64 = 0

    init(at address: ServerAddress, isOwn: @escaping (String) -> Bool) throws {
        self.isOwn = isOwn
        session = try PipelinedSession(address)
    }

    deinit { if session.inFlightCount == 0 { try? session.close() } }

    /// Whether a workload generates such a name: a tree's root, a `SizedZnodes` path, a lock's waiter, a filler level of
    /// a `KeySpace`, or a letter with a number of at least five digits.
    static func isGenerated(_ name: String) -> Bool {
        if name == "bench" || name == "x" || ["bench-", "=", "_c_"].contains(where: name.hasPrefix) { return true }
        let digits = name.dropFirst().prefix { $0 != "-" }
        return ["d", "k", "n"].contains(name.first) && digits.count >= 5 && digits.allSatisfy(\.isNumber)
    }

    /// Deletes `root` and its descendants. It keeps any znode that `isOwn` rejects or an ACL protects, and then throws.
    func deleteTree(_ root: String) throws {
        if try deleteTrees([root]).isEmpty { return }
        if let obstacle { throw obstacle }
        // Creates from an abandoned connection can arrive late.
        throw BenchmarkError("znodes are still being created in it")
    }

    /// Deletes a znode, unless another client has set its data or given it a child.
    func deleteIfUnused(_ path: String) throws {
        session.enqueue(.delete, path) { frame in
            let version: Int32 = 0
            frame.append(buffer: Array(path.utf8))
            frame.append(version)
        }
        try session.wait(leaving: 0) { _, reply in
            guard reply.error != ErrorNumber.noAuth else { throw Self.protection(of: path) }
            guard [0, ErrorNumber.noNode, ErrorNumber.notEmpty, ErrorNumber.badVersion].contains(reply.error) else {
                throw BenchmarkError("delete \(path) failed with error \(reply.error)")
            }
        }
    }

    private static func protection(of path: String) -> Obstacle {
        Obstacle(description: "deleting \(path) needs a login that its parent's ACL permits")
    }

    /// Returns the paths that remain.
    private func deleteTrees(_ paths: [String]) throws -> [String] {
        let parents = try delete(paths)
        for parent in parents {
            let names = try children(of: parent)
            if let name = names.first(where: { !isOwn($0) }) {
                let path = "\(parent)/\(name)"
                obstacle = Obstacle(description: "this run did not create \(path.debugDescription)")
            }
            _ = try deleteTrees(names.filter(isOwn).map { "\(parent)/\($0)" })
        }
        return try delete(parents)
    }

    /// Deletes znodes in order, and returns those that remain.
    private func delete(_ paths: [String]) throws -> [String] {
        var parents: [String] = []
        func accept(_ path: String, _ reply: Reply) throws {
            switch reply.error {
            case 0, ErrorNumber.noNode: break
            case ErrorNumber.notEmpty: parents.append(path)
            case ErrorNumber.noAuth:
                obstacle = Self.protection(of: path)
                parents.append(path)
            default: throw BenchmarkError("delete \(path) failed with error \(reply.error)")
            }
        }
        for path in paths {
            enqueue(.delete, path)
            try session.wait(leaving: 511, accept)
        }
        try session.wait(leaving: 0, accept)
        return parents
    }

    private func children(of path: String) throws -> [String] {
        var names: [String] = []
        enqueue(.list, path)
        try session.wait(leaving: 0) { _, reply in
            guard reply.error == 0 else { throw BenchmarkError("list \(path) failed with error \(reply.error)") }
            var offset = 4
            while let length = reply.number(UInt32.self, at: offset) {
                names.append(String(decoding: reply.body[(offset + 4)...].prefix(Int(length)), as: UTF8.self))
                offset += 4 + Int(length)
            }
        }
        return names
    }

    private func enqueue(_ operation: Operation, _ path: String) {
        session.enqueue(operation, path) { $0.appendBody(operation, path: ArraySlice(path.utf8), value: nil) }
        requestCount += 1
        progress.note("deleting", requestCount, of: nil, "requests")
    }
}
