import PosixIO
import Testing

@Suite("Yield schedule")
struct YieldScheduleTests {
    /// Returns the yields and the elapsed nanoseconds of 1,000 steps of 50 µs.
    private func run(yieldNanoseconds: UInt64) -> (yieldCount: Int, nanoseconds: UInt64) {
        var (schedule, now, yieldCount) = (YieldSchedule(), UInt64(0), 0)
        for _ in 0..<1_000 {
            now += 50_000
            schedule.yieldIfDue(now: { now }, yield: { (now, yieldCount) = (now + yieldNanoseconds, yieldCount + 1) })
        }
        return (yieldCount, now)
    }

    @Test("yields at every step while other threads run only briefly")
    func briefRivals() { #expect(run(yieldNanoseconds: 80_000).yieldCount == 1_000) }

    @Test("keeps about a third of the CPU next to a thread that uses whole time slices")
    func busyRival() {
        let (yieldCount, nanoseconds) = run(yieldNanoseconds: 3_000_000)
        #expect(yieldCount > 30 && nanoseconds < 160_000_000)
    }
}
