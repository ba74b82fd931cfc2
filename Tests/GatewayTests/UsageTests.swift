import Testing

@testable import Gateway

@Suite("Usage accounting and rate limits")
struct UsageTests {
    @Test("busy names survive a flood of rare ones, and disappear after two idle periods")
    func table() {
        let table = UsageTable()
        func add(_ text: String, byteCount: Int) {
            let name = Array(text.utf8)
            table.add(Usage(requestCount: 1, byteCount: byteCount), to: name.span.bytes)
        }
        for number in 0..<10_000 {
            add("/rare\(number)", byteCount: 100)
            if number > 2_000, number.isMultiple(of: 40) { add("/frequent", byteCount: 10) }
            if number == 3_000 { add(String(repeating: "x", count: 1_000), byteCount: 900_000) }
        }
        table.beginPeriod()
        let (frequent, large) = (table.busiest(1, by: .requests)[0], table.busiest(1, by: .bytes)[0])
        #expect(frequent.name == Array("/frequent".utf8) && (180...199).contains(frequent.usage.requestCount))
        #expect(large.name.count == 192 && large.usage.byteCount == 900_000)
        #expect(table.busiest(.max, by: .time).count == 512)
        table.beginPeriod()
        #expect(table.busiest(1, by: .requests).isEmpty)
    }

    @Test("a busy server samples few requests, and estimates each step of a loop")
    func sampler() {
        var sampler = RequestSampler()
        var (totals, selectedCount) = ([0, 0, 0, 0], 0)
        for number in 0..<200_000 {
            let weight = sampler.nextWeight()
            totals[number % 4] += weight
            if weight > 0 { selectedCount += 1 }
        }
        #expect(selectedCount < 4_000 && totals.allSatisfy { (43_000...57_000).contains($0) })
        sampler.beginInterval()
        let weights = (0..<128).map { _ in sampler.nextWeight() }
        #expect(weights.allSatisfy { $0 == 1 })
    }

    @Test("a bucket holds one second's tokens, however long it was idle, and its debt is bounded")
    func bucket() {
        let now: Int64 = 500_000_000_000
        var bucket = TokenBucket(rate: 10)
        bucket.take(10, at: now)
        #expect(bucket.readyAt == now)
        bucket.take(6, at: now)
        bucket.take(-1, at: now)
        #expect(bucket.readyAt == now + 500_000_000)
        bucket.take(.max, at: now)
        #expect(bucket.fullAt == now + 86_400_000_000_000)
    }
}
