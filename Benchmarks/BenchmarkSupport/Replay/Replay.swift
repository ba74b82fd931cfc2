import ToolOutput

/// Replays a trace against each server in turn, and compares every replica's final tree with the recorded one.
///
/// One session sends all transactions, because only a session guarantees their order.
package struct Replay {
    private let trace: ReplayTrace
    private let speed: Double
    private let outstandingCount: Int
    private let login: ReplayLogin

    /// - Parameter speed: a multiple of the recorded speed, or 0 for a closed loop.
    package init(_ trace: ReplayTrace, speed: Double, outstandingCount: Int) {
        login = ReplayLogin(isNeeded: !trace.isPublic)
        (self.trace, self.speed, self.outstandingCount) = (trace, speed, outstandingCount)
    }

    package func run(on recipes: [ServerRecipe], directory: String) throws -> Findings {
        guard let period = trace.period else {
            throw BenchmarkError(
                "nothing to replay: the log has no write after the starting snapshot; choose an older one")
        }
        let subject = speed == 0 ? "replay at full speed" : "replay at \(speed) times the recorded speed"
        var findings = Findings()
        findings.label(
            subject, tree: "\(Format.count(trace.startCount)) to \(Format.count(trace.end.count)) znodes, recorded keys"
        )
        findings.notes = ["the recording covers \(Format.time(Double(period.upperBound - period.lowerBound) * 1e6))"]
        defer { login.finish(leavesTree: trace.workspace == nil && login.hasTree || Workspace.hasFailedCleanup) }
        for var recipe in recipes {
            recipe.sizeHeap(
                forTreeByteCount: 400 * max(trace.startCount, trace.end.count)
                    + max(trace.start.byteCount, trace.end.byteCount))
            try MeasuredServer.with(recipe, in: directory) { server in
                let addresses = server.addresses.map(login.added)
                if recipe.isExternal, server.addresses[0].logins.isEmpty { try login.save() }
                // A recording can contain any name.
                let workspace = try trace.workspace.map { try Workspace($0, at: addresses) { _ in true } }
                defer { withExtendedLifetime(workspace) {} }
                let round = try measure(server)
                findings.add(subject, server.name, [round])
                findings.add(subject, server.name, "duration", .nanoseconds, [Double(round.result.elapsedNanoseconds)])
                findings.add(subject, server.name, "transactions", .count, [Double(round.result.completedCount)])
                try server.synchronize()
                for address in try server.place(nil) { try verify(at: login.added(to: address)) }
                findings.add(subject, server.name, "verified znodes", .count, [Double(trace.end.count)])
                findings.notes = (findings.notes + server.notes).distinct
            }
        }
        return findings
    }

    private func measure(_ server: MeasuredServer) throws -> RoundResult {
        let address = login.added(to: try server.place(server.processes.count > 1 ? .leader : nil)[0])
        let client = try SimpleClient(address)
        let (code, _) = try client.request(.exists, path: trace.root)
        try client.close()
        guard code == ErrorNumber.noNode else {
            throw BenchmarkError("\(trace.root) already exists; delete it, or choose another --root")
        }
        if server.recipe.isExternal, !trace.isPublic { try requireACLChecks(at: address) }
        if server.recipe.isExternal, trace.workspace == nil {
            ProgressReporter.step("working under \(trace.root), which is kept, also after an interruption")
        }
        if server.recipe.isExternal { login.hasTree = true }
        _ = try send(trace.start, "loading the starting tree", to: address, speed: 0, outstandingCount: 4)
        _ = server.waitUntilIdle(seconds: 60)
        let meter = RoundMeter(server)
        meter.start()
        let result = try send(
            trace.transactions, "replaying", to: address, speed: speed, outstandingCount: outstandingCount)
        meter.stop()
        try server.recipe.delays.check(result.writes)
        return meter.round(result)
    }

    /// Creates an empty znode that nobody may read, and tries to read it without a login.
    private func requireACLChecks(at address: ServerAddress) throws {
        let client = try SimpleClient(address)
        defer { try? client.close() }
        var frame = FrameBuilder(operation: Operation.create.rawValue, xid: 1)
        frame.appendBody(.create, path: Array(trace.root.utf8)[...], value: [], mode: .ephemeral, acl: .nobody)
        try client.call(frame.finished())
        var anonymous = address
        anonymous.logins = []
        guard let stranger = try? SimpleClient(anonymous) else { return }
        defer { try? stranger.close() }
        guard (try? stranger.request(.get, path: trace.root).0) == 0 else { return }
        throw BenchmarkError(
            "\(address) does not check ACLs, so every client could read the recording; choose another server, or pass --public"
        )
    }

    private func send(
        _ spool: RequestSpool, _ activity: String, to address: ServerAddress, speed: Double, outstandingCount: Int
    ) throws -> LoadResult {
        typealias Request = (index: Int, operation: Operation, dueAt: UInt64)
        let session = try PipelinedSession<Request>(address)
        var (result, progress) = (LoadResult(), ProgressReporter())
        ProgressReporter.step("\(activity): \(spool.count) requests")
        let startedAt = monotonicNanoseconds()
        func accept(_ request: Request, _ reply: Reply) throws {
            let code = WriteBatch.error(in: reply, to: request.operation)
            guard code == 0 else {
                let name = "\(activity) under \(trace.root): request \(request.index + 1) (\(request.operation))"
                throw ErrorNumber.refusal(of: name, code)
            }
            let now = monotonicNanoseconds()
            result.writes.record(now - request.dueAt)
            result.count(1, after: now - startedAt)
        }
        try spool.forEachRecord { index, record in
            let dueAt = speed > 0 ? startedAt + UInt64(min(Double(record.number) * 1e6 / speed, 1e18)) : nil
            try session.wait(leaving: outstandingCount - 1, until: dueAt ?? 0, accept)
            try Interruption.check()
            session.enqueue(record.operation, (index, record.operation, dueAt ?? monotonicNanoseconds())) {
                $0.append(raw: record.body)
            }
            progress.note(activity, UInt64(index), of: UInt64(spool.count), "requests")
        }
        try session.wait(leaving: 0, accept)
        result.elapsedNanoseconds = monotonicNanoseconds() - startedAt
        try session.close()
        return result
    }

    /// Compares the data and the number of children of every expected znode, which also reveals any extra znode.
    private func verify(at address: ServerAddress) throws {
        let session = try PipelinedSession<RequestSpool.Record>(address)
        var (differenceCount, examples, progress) = (0, [String](), ProgressReporter())
        func pathEnd(_ record: RequestSpool.Record) -> Int { 4 + Int(ReplyLayout.int32(record.body, 0)) }
        func compare(_ record: RequestSpool.Record, _ reply: Reply) {
            let stat = reply.body.count - ReplyLayout.statByteCount
            let childCount = reply.number(Int32.self, at: stat + ReplyLayout.statChildCount) ?? 0
            let difference: String
            if reply.error != 0 {
                difference = reply.error == ErrorNumber.noNode ? "is missing" : "has error \(reply.error)"
            } else if !reply.body.prefix(max(0, stat)).elementsEqual(record.body[pathEnd(record)...]) {
                difference = "has different data"
            } else if childCount != record.number {
                difference = "has \(childCount) children instead of \(record.number)"
            } else {
                return
            }
            differenceCount += 1
            let path = String(decoding: record.body[4..<pathEnd(record)], as: UTF8.self)
            if examples.count < 5 { examples.append("\(path.debugDescription) \(difference)") }
        }
        try trace.end.forEachRecord { index, record in
            try session.wait(leaving: 127, compare)
            try Interruption.check()
            session.enqueue(.get, record) { $0.appendBody(.get, path: record.body[4..<pathEnd(record)], value: nil) }
            progress.note("comparing the tree at \(address)", UInt64(index), of: UInt64(trace.end.count), "znodes")
        }
        try session.wait(leaving: 0, compare)
        try session.close()
        guard differenceCount == 0 else {
            throw BenchmarkError(
                "the final tree at \(address) differs in \(differenceCount) znodes: \(examples.joined(separator: "; "))"
            )
        }
    }
}
