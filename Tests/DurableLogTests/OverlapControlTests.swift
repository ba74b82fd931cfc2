import CoreTypes
import Testing

@testable import DurableLog

/// Clients, a controller and a disk, in virtual time.
private struct DiskModel {
    var sync: UInt64 = 10_000_000
    /// The sync times vary by `sync` divided by this.
    var jitterDivisor: UInt64 = 10
    /// The least time between the completions of two syncs.
    var spacing: UInt64 = 0
    var clientCount = 400
    /// The mean time until a client's next write.
    var turnaround: UInt64 = 1_000_000_000
    var areClientsRegular = false
    /// Until this time, the clients pause for up to two syncs, which scatters them.
    var scatteredUntil: UInt64 = 0

    private struct Group {
        var start: UInt64
        var end: UInt64
        var arrivals: [UInt64]
        var isOverlapping: Bool
    }

    /// Returns the latencies in syncs, and the share of groups that overlapped.
    func run() -> (median: Double, high: Double, overlapping: Double) {
        var random = SplitMix64(seed: 5)
        var now: UInt64 = 0
        func pause() -> UInt64 {
            if now < scatteredUntil { return random.next() % (2 * sync) }
            return areClientsRegular
                ? turnaround * 7 / 10 + random.next() % (turnaround * 6 / 10) : random.next() % (2 * turnaround)
        }
        var controller = GroupCommitController()
        var coming = (0..<clientCount).map { _ in pause() }.sorted()
        var pending: [UInt64] = []
        var flight: [Group] = []
        var latencies: [UInt64] = []
        var groupCount = 0
        var overlapCount = 0
        while groupCount < 4_000 {
            var wait: UInt64?
            if !pending.isEmpty, flight.count < GroupCommitController.depthMax {
                wait =
                    if let last = flight.last { controller.overlapWaitNanoseconds(after: last.start, now: now) } else {
                        controller.waitNanoseconds(pendingByteCount: 100, now: now)
                    }
            }
            if wait == 0 {
                let jitter = sync / jitterDivisor
                let end = max(now + sync - jitter / 2 + random.next() % jitter, (flight.last?.end ?? 0) + spacing)
                flight.append(
                    Group(start: now, end: end, arrivals: exchange(&pending, with: []), isOverlapping: !flight.isEmpty))
                continue
            }
            now = min(wait.map { now + $0 } ?? .max, coming.first ?? .max, flight.first?.end ?? .max)
            if coming.first == now {
                pending.append(coming.removeFirst())
                controller.arrived(1) { now }
            } else if flight.first?.end == now {
                let group = flight.removeFirst()
                controller.noteSync(nanoseconds: now - group.start, isOverlapping: group.isOverlapping)
                controller.released(group.arrivals.count, at: now, isOverlapping: group.isOverlapping)
                latencies += group.arrivals.map { now - $0 }
                for time in group.arrivals.map({ _ in now + pause() }) {
                    coming.insert(time, at: coming.sortedSuffix { $0 > time }.startIndex)
                }
                groupCount += 1
                if group.isOverlapping { overlapCount += 1 }
            }
        }
        latencies.sort()
        return (
            Double(latencies[latencies.count / 2]) / Double(sync),
            Double(latencies[latencies.count * 95 / 100]) / Double(sync), Double(overlapCount) / Double(groupCount)
        )
    }
}

@Suite("When syncs overlap")
struct OverlapControlTests {
    @Test("independent writers take little more than one sync", arguments: [50, 400, 2_000])
    func independent(clientCount: Int) {
        let result = DiskModel(clientCount: clientCount).run()
        #expect(result.median < 1.2 && result.high < 1.45)
    }

    @Test(
        "a disk that takes one sync at a time, or has reached its limit, is only probed",
        arguments: [10, 7] as [UInt64])
    func limited(spacingMilliseconds: UInt64) {
        let result = DiskModel(spacing: spacingMilliseconds * 1_000_000).run()
        #expect(result.overlapping < 0.03 && result.high < 2.1)
    }

    @Test("a fast disk has one group in flight, and so has a cloud volume under a heavy load")
    func fast() {
        #expect(DiskModel(sync: 350_000, turnaround: 35_000_000).run().overlapping == 0)
        #expect(DiskModel(sync: 1_000_000, turnaround: 40_000_000).run().overlapping < 0.03)
        #expect(DiskModel(sync: 1_000_000, turnaround: 400_000_000).run().median < 1.1)
    }

    @Test("busy clients stay one cohort", arguments: [8, 32, 128])
    func cohort(clientCount: Int) {
        let result = DiskModel(clientCount: clientCount, turnaround: 300_000, areClientsRegular: true).run()
        #expect(result.overlapping < 0.03 && result.median < 1.1)
    }

    @Test("scattered clients become one cohort when they get busy", arguments: 10..<30 as Range<UInt64>)
    func scattered(syncCount: UInt64) {
        var model = DiskModel(jitterDivisor: 1_000, clientCount: 8, turnaround: 300_000, areClientsRegular: true)
        model.scatteredUntil = syncCount * model.sync
        let result = model.run()
        #expect(result.overlapping < 0.05 && result.median < 1.1)
    }

    @Test("overlap resumes soon after the disk has become slower")
    func slower() {
        var gauge = OverlapGauge()
        gauge.noteAlone(1_000)
        for _ in 0..<8 { gauge.noteOverlapping(1_251) }
        #expect(!gauge.pays)
        for _ in 0..<8 { gauge.noteAlone(1_251) }
        for _ in 0..<100 { gauge.noteOverlapping(1_251) }
        #expect(gauge.pays)
    }
}
