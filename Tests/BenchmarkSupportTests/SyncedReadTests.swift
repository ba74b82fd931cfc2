import Testing

@testable import BenchmarkSupport

@Suite("a sync before each read")
struct SyncedReadTests {
    private func run(sync: @escaping (Int32) -> [UInt8]) throws -> LoadResult {
        let server = try ScriptedServer { number, xid in
            guard number.isMultiple(of: 2) else { return sync(xid) }
            return ScriptedServer.reply(xid: xid, body: ScriptedServer.value(key: number / 2 - 1, byteCount: 100))
        }
        defer { server.finish() }
        var plan = LoadPlan(addresses: [server.address], keySpace: try KeySpace(keyCount: 20), choice: .pass(.get))
        plan.syncsBeforeReads = true
        plan.outstandingCount = 8
        return try LoadRun.run(plan)
    }

    @Test("a sync and its get count as one read")
    func pairs() throws {
        let result = try run { ScriptedServer.reply(xid: $0) }
        #expect(result.completedCount == 20)
        #expect(result.reads.count == 20)
    }

    @Test("the run fails if a sync fails or its get is answered first", arguments: [true, false])
    func wrongSync(isAnswered: Bool) {
        let error = #expect(throws: BenchmarkError.self) {
            try run { isAnswered ? ScriptedServer.reply(xid: $0, error: -4) : [] }
        }
        #expect(error?.description.contains("the sync before xid 1") == true)
    }
}
