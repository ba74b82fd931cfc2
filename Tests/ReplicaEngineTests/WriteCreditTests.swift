import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("The credit for writes in flight")
struct WriteCreditTests {
    private let megabyte = 1 << 20
    private var credit = WriteCredit(byteCounts: EngineOptions().writeCreditByteCounts, now: Tick(rawValue: 0))

    /// Returns the credit in kilobytes.
    @discardableResult
    private mutating func review(
        appliedMegabytes: Int, at milliseconds: UInt64, syncMilliseconds: UInt64 = 1,
        _ conditions: WriteCredit.Conditions = .init()
    ) -> Int {
        credit.review(
            appliedByteCount: appliedMegabytes * megabyte, conditions, syncNanoseconds: syncMilliseconds * 1_000_000,
            now: Tick(rawValue: milliseconds))
        return credit.byteCount / 1_024
    }

    @Test("follows what was applied in half a second, within its limits")
    mutating func fastDisk() {
        let sizes = [
            review(appliedMegabytes: 0, at: 1), review(appliedMegabytes: 10, at: 100),
            review(appliedMegabytes: 12, at: 1_000), review(appliedMegabytes: 500, at: 1_500),
            review(appliedMegabytes: 500, at: 2_000),
            review(appliedMegabytes: 500, at: 3_000, .init(segmentByteCount: 8 * megabyte)),
        ]
        #expect(sizes == [4_096, 10_240, 6_144, 16_384, 4_096, 1_024])
    }

    @Test("follows what was applied in three syncs of a slow disk")
    mutating func slowDisk() {
        let size = review(appliedMegabytes: 20, at: 6_000, syncMilliseconds: 1_000)
        #expect(size == 10_240)
    }

    @Test("shrinks before the deltas are full, but never stops a lone writer")
    mutating func fullDelta() {
        let sizes = [6, 0, -50].map { review(appliedMegabytes: 0, at: 1, .init(deltaRoomByteCount: $0 << 20)) }
        #expect(sizes == [2_048, 64, 64] && !credit.isSpent(byteCountInFlight: 0))
    }

    @Test("admits one heavy write per period if light writers have spent it, but none while nothing is applied")
    mutating func starvation() {
        review(appliedMegabytes: 0, at: 1_000)
        #expect(credit.isSpent(byteCountInFlight: 5 * megabyte))
        review(appliedMegabytes: 1, at: 2_000)
        #expect(!credit.isSpent(byteCountInFlight: 5 * megabyte))
        credit.noteHeavyWrite()
        #expect(credit.isSpent(byteCountInFlight: 5 * megabyte))
    }

    @Test("a client with up to 4 KiB of writes is light")
    func lightWriters() { #expect(!credit.isHeavy(4_096) && credit.isHeavy(4_097)) }
}
