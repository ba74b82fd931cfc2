import Testing

@testable import BenchmarkSupport

@Suite("open loop")
struct OpenLoopTests {
    @Test("a request becomes due exactly at its scheduled time", arguments: [1, 7, 1000, 333_333])
    func schedule(rate: Int) {
        let schedule = Schedule(startedAt: 500, ratePerSecond: rate, connectionCount: 3)
        for number in 1..<200 {
            let moment = schedule.dueAt(number, connection: number % 3)
            #expect(schedule.dueCount(connection: number % 3, at: moment) == number + 1)
            #expect(schedule.dueCount(connection: number % 3, at: moment - 1) == number)
        }
    }

    @Test("latencies include the wait of every scheduled request when the server falls behind")
    func behind() throws {
        let server = try ScriptedServer { number, xid in
            // The first reply takes longer than the whole run.
            let end = monotonicNanoseconds() + 100_000_000
            while number == 1 && monotonicNanoseconds() < end {}
            return ScriptedServer.reply(xid: xid, body: [UInt8](repeating: 0, count: 68))
        }
        var plan = LoadPlan(addresses: [server.address], keySpace: try KeySpace(keyCount: 1), choice: .random(.exists))
        plan.ratePerSecond = 2000
        plan.durationNanoseconds = 50_000_000
        let result = try LoadRun.run(plan)
        server.finish()
        #expect(result.completedCount == 0)
        #expect(result.latencies.count == 100)
        #expect(result.latencies.percentile(0) >= 50_000_000)
    }

    @Test("the search finds the highest rate that meets the bound", arguments: [0, 30, 617, 1000, 1400])
    func search(limit: Int) {
        var search = RateSearch(capacityPerSecond: 1000, stepCount: 4)
        for _ in 0..<20 {
            if let rate = search.next { search.tried.append((rate, rate <= limit)) }
        }
        #expect(search.next == nil)
        #expect(search.highestKept == (limit == 0 ? nil : limit))
    }
}
