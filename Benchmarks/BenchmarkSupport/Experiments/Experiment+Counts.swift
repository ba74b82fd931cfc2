/// Counts the work that aviaryd does per request, independently of the machine's speed. It sends a fixed number of
/// requests one at a time, so timing cannot affect batching.
extension Experiment {
    private static let countedOperations: [Operation] = [.create, .set, .get, .exists, .delete]
    private static let countNames = ["syncs", "log-bytes", "wake-ups", "allocations", "system-calls"]

    /// Reads limits such as `set:syncs <= 1.1`, one per line. `#` starts a comment.
    package static func countLimits(at path: String) throws -> [Bound] {
        guard let text = TextFile.read(path) else { throw BenchmarkError.system("read", path) }
        let names = countedOperations.flatMap { operation in countNames.map { "\(operation):\($0)" } }
        let lines = text.split(whereSeparator: \.isNewline).map { $0.prefix { $0 != "#" } }.filter {
            !$0.allSatisfy(\.isWhitespace)
        }
        guard !lines.isEmpty else {
            throw BenchmarkError("\(path) has no limits; add lines such as 'set:syncs <= 1.1'")
        }
        return try lines.map { try Bound(parsing: String($0), names: names) }
    }

    package func counts(requestCount: Int, limits: [Bound]) throws -> Findings {
        let interposer = try Interposer.allocations(directory: directory)
        defer { interposer.remove() }
        var findings = try count(on: interposer.loaded(into: recipes[0]), requestCount) { server in
            let counters = server.counters()
            guard let syncs = counters["zk_log_group_count"], let bytes = counters["zk_log_written_bytes"] else {
                throw BenchmarkError("mntr does not report zk_log_group_count and zk_log_written_bytes")
            }
            return [
                ("syncs", syncs), ("log-bytes", bytes), ("wake-ups", Double(server.usage().wakeUpCount)),
                ("allocations", Double(try interposer.count(of: server))),
            ]
        }
        // Trace a separate server process, because tracing adds wake-ups to every system call. With -D, the server
        // remains a child of this process.
        var traced = recipes[0]
        let tracePath = "\(directory)/\(traced.name)/trace"
        traced.wrapper += [
            try ChildProcess.find("strace", package: "strace"), "-Dfqq", "-e", "raw=all", "-o", tracePath,
        ]
        findings.add(
            try count(on: traced, requestCount) { _ in
                // With raw arguments, each call has exactly one opening parenthesis directly after its name.
                let trace = (TextFile.read(tracePath) ?? "").utf8
                let count = zip(trace, trace.dropFirst()).count { $1 == UInt8(ascii: "(") && $0 != UInt8(ascii: " ") }
                guard count > 0 else {
                    throw BenchmarkError("strace recorded no system calls; check that ptrace is permitted")
                }
                return [("system-calls", Double(count))]
            })
        findings.goals = limits.map { bound in
            let figure = findings.figures.first { "\($0.subject):\($0.name)" == bound.name }
            return Goal(bound.name, figure?.spread, bound.limit)
        }
        return findings
    }

    /// - Parameter look: returns the running totals by name.
    private func count(
        on recipe: ServerRecipe, _ requestCount: Int, look: (MeasuredServer) throws -> [(String, Double)]
    ) throws -> Findings {
        try on([recipe]).withServers(for: []) { comparison, findings in
            let server = comparison.servers[0]
            let keys = try KeySpace(root: "count", keyCount: requestCount)
            try TreePreparation.makeDirectories(keys, count: keys.directoryCount, on: server)
            _ = server.waitUntilIdle()
            var before = try look(server)
            for operation in repeatElement(Self.countedOperations, count: options.roundCount).joined() {
                _ = try server.labelingErrors {
                    try server.run(LoadPlan(addresses: server.addresses, keySpace: keys, choice: .pass(operation)))
                }
                let after = try look(server)
                for ((name, old), (_, new)) in zip(before, after) {
                    findings.add(
                        "\(operation)", server.name, name, name == "log-bytes" ? .bytes : .count,
                        [(new - old) / Double(requestCount)])
                }
                before = after
            }
        }
    }
}
