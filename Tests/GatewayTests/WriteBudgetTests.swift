import Testing

@testable import Gateway

@Suite("The budget of writes in flight")
struct WriteBudgetTests {
    private let megabyte = 1 << 20
    private let second: Int64 = 1_000_000_000

    /// The number of megabytes that the budget admits.
    private func size(of budget: WriteBudget) -> Int {
        var budget = budget
        var count = 0
        budget.note(queuedByteCount: 0)
        while !budget.isSpent {
            budget.add(byteCount: megabyte)
            count += 1
        }
        return count
    }

    @Test("follows what was applied in half a second, and has a minimum")
    func fastDisk() {
        var budget = WriteBudget(byteCountMin: 4 * megabyte, adapts: true)
        #expect(size(of: budget) == 4)
        budget.review(appliedByteCount: 50 * megabyte, syncNanoseconds: 1_000, at: second / 10)
        #expect(size(of: budget) == 50)
        budget.review(appliedByteCount: 60 * megabyte, syncNanoseconds: 1_000, at: second)
        #expect(size(of: budget) == 30)
        budget.review(appliedByteCount: 60 * megabyte, syncNanoseconds: 1_000, at: 2 * second)
        #expect(size(of: budget) == 4)
        budget.review(
            appliedByteCount: 60 * megabyte, syncNanoseconds: 1_000, segmentByteCount: 8 * megabyte, at: 3 * second)
        #expect(size(of: budget) == 1)
    }

    @Test("is limited on a slow disk")
    func slowDisk() {
        var budget = WriteBudget(byteCountMin: 4 * megabyte, adapts: true)
        budget.review(appliedByteCount: 20 * megabyte, syncNanoseconds: UInt64(second), at: 6 * second)
        #expect(size(of: budget) == 4)
    }

    @Test("is spent before the deltas are full, but only on a slow disk")
    func fullDelta() {
        var budget = WriteBudget(byteCountMin: 4 * megabyte, adapts: true)
        for (sync, isFull, expected) in [(second, true, 0), (1_000, true, 4), (second, false, 4)] {
            budget.review(appliedByteCount: 0, syncNanoseconds: UInt64(sync), isDeltaNearlyFull: isFull, at: 0)
            #expect(size(of: budget) == expected)
        }
    }

    @Test("admits one heavy write per period if light writers have spent it, but none while nothing is applied")
    func starvation() {
        var budget = WriteBudget(byteCountMin: 4 * megabyte, adapts: true)
        budget.note(queuedByteCount: 5 * megabyte)
        budget.review(appliedByteCount: 0, syncNanoseconds: 1_000, at: second)
        #expect(budget.isSpent)
        budget.review(appliedByteCount: megabyte, syncNanoseconds: 1_000, at: 2 * second)
        budget.add(byteCount: 100)
        #expect(!budget.isSpent)
        budget.add(byteCount: 5_000)
        #expect(budget.isSpent)
    }

    @Test("light writers never wait, lighter ones go first, and a heavy one is not overtaken for ever")
    func ranks() throws {
        var budget = WriteBudget(byteCountMin: 4 * megabyte, adapts: true)
        #expect(budget.rank(ofByteCount: 4_096) == nil)
        let heavy = try #require(budget.rank(ofByteCount: 500_000))
        var overtakenCount = 0
        while let light = budget.rank(ofByteCount: 50_000), light < heavy, overtakenCount < 100 {
            budget.admittedRank = light
            overtakenCount += 1
        }
        #expect(overtakenCount == 9)
    }
}
