import CoreTypes
import Testing

@testable import DurableLog

@Suite("The group commit controller")
struct GroupCommitControllerTests {
    @Test("groups grow if a sync takes long, but not if only its bytes do")
    func groupSize() {
        var slow = GroupCommitController()
        var narrow = GroupCommitController()
        for _ in 0..<2 {
            slow.noteGroup(ofByteCount: max(1, slow.groupSizeFactor) << 20, nanoseconds: 700_000_000)
            let byteCount = max(1, narrow.groupSizeFactor) << 20
            narrow.noteGroup(ofByteCount: byteCount, nanoseconds: UInt64(byteCount) * 100)
        }
        #expect(slow.groupSizeFactor == 16 && narrow.groupSizeFactor <= 1)
    }

    /// Returns a controller that has seen its clients return once, and has just released them again at time 0.
    private func controller(sync: UInt64, turnaround: UInt64, writers: Int = 64) -> GroupCommitController {
        var controller = GroupCommitController()
        controller.noteSync(nanoseconds: sync)
        controller.released(writers, at: 0)
        controller.arrived(writers) { turnaround }
        controller.released(writers, at: 0)
        return controller
    }

    private func wait(_ controller: GroupCommitController, back: Int = 1, bytes: Int = 100, now: UInt64 = 0) -> UInt64 {
        var controller = controller
        controller.arrived(back) { now }
        return controller.waitNanoseconds(pendingByteCount: bytes, now: now)
    }

    @Test("it never waits with one writer, on a fast disk, for slow clients, or before it has measured")
    func never() {
        #expect(wait(controller(sync: 10_000_000, turnaround: 300_000, writers: 1)) == 0)
        #expect(wait(controller(sync: 199_000, turnaround: 1_000)) == 0)
        #expect(wait(controller(sync: 1_000_000, turnaround: 900_000)) == 0)
        #expect(wait(GroupCommitController()) == 0)
    }

    @Test("it does not wait for clients that are fast on average but irregular")
    func unreliable() {
        var controller = controller(sync: 10_000_000, turnaround: 4_000_000)
        for round in 0..<20 {
            controller.arrived(64) { round % 2 == 0 ? 1_000_000 : 7_000_000 }
            controller.released(64, at: 0)
        }
        #expect(wait(controller) == 0)
    }

    @Test("it never waits past half a sync, whatever it measured")
    func halfASync() {
        var random = SplitMix64(seed: 7)
        for _ in 0..<2_000 {
            let sync = random.next() % 50_000_000 + 1
            #expect(wait(controller(sync: sync, turnaround: random.next() % 60_000_000 + 1)) <= sync / 2)
        }
    }

    @Test("on a slow disk it waits until 90% of the clients are back or the wait expires")
    func slowDisk() {
        let slow = controller(sync: 10_000_000, turnaround: 300_000)
        #expect(wait(slow, back: 57, now: 100_000) == 500_000)
        #expect(wait(slow, back: 58) == 0 && wait(slow, now: 1_000_000) == 0)
        #expect(wait(slow, bytes: GroupCommitController.fullByteCount) == 0)
    }

    /// Simulates closed-loop clients in virtual time. Each sends its next write about one turnaround after its
    /// response.
    ///
    /// - Returns: the mean write latency.
    private func latency(sync: UInt64, turnaround: UInt64, clients: Int, isControlled: Bool) -> Double {
        var (controller, random) = (GroupCommitController(), SplitMix64(seed: 11))
        var coming = (0..<clients).map { _ in random.next() % turnaround }.sorted()[...]
        var (now, sum, count, pending): (UInt64, UInt64, Int, [UInt64]) = (0, 0, 0, [])
        func pass(to time: UInt64) {
            now = time
            while let next = coming.first, next <= now {
                pending.append(coming.removeFirst())
                controller.arrived(1) { next }
            }
        }
        for _ in 0..<300 {
            if pending.isEmpty { pass(to: coming.first ?? now) }
            while isControlled, case let wait = controller.waitNanoseconds(pendingByteCount: 100, now: now), wait > 0 {
                pass(to: min(now + wait, coming.first ?? .max))
            }
            let (group, took) = (exchange(&pending, with: []), sync * 7 / 10 + random.next() % (sync * 6 / 10))
            pass(to: now + took)
            controller.noteSync(nanoseconds: took)
            controller.released(group.count, at: now)
            sum += group.reduce(0) { $0 + now - $1 }
            count += group.count
            coming += group.map { _ in now + turnaround * 7 / 10 + random.next() % (turnaround * 6 / 10) }
            coming.sort()
        }
        return Double(sum) / Double(count)
    }

    @Test("it is better than no wait for busy clients of a slow disk, and as good for all others")
    func closedLoop() {
        func gain(_ sync: UInt64, _ clients: Int, turnaround: UInt64 = 300_000) -> Double {
            latency(sync: sync, turnaround: turnaround, clients: clients, isControlled: false)
                / latency(sync: sync, turnaround: turnaround, clients: clients, isControlled: true)
        }
        #expect(gain(1_000_000, 64) > 1.15 && gain(10_000_000, 64) > 1.5 && gain(10_000_000, 2) > 1.5)
        #expect(gain(100_000, 64) > 0.99 && gain(100_000, 1) > 0.99 && gain(10_000_000, 1) > 0.99)
        for clients in [30, 100, 500] { #expect(gain(10_000_000, clients, turnaround: 300_000_000) > 0.97) }
    }

    @Test("the histogram's quantiles are accurate to an eighth")
    func histogram() {
        var histogram = TimeHistogram()
        #expect(histogram.nanoseconds(quantile: 0.5) == 0)
        for value in 1...10_000 as ClosedRange<UInt64> { histogram.add(nanoseconds: value * 100) }
        for (quantile, exact) in [(0.5, 500_000.0), (0.99, 990_000.0), (0.001, 1_000.0)] {
            let found = Double(histogram.nanoseconds(quantile: quantile))
            #expect(found >= exact && found <= exact * 1.126)
        }
        #expect(histogram.nanoseconds(quantile: 1) == 1_000_000)
        #expect(histogram.maxNanoseconds == 1_000_000)
        histogram.add(nanoseconds: .max)
        #expect(histogram.nanoseconds(quantile: 1) == .max)
    }
}
