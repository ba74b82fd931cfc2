import Testing

@testable import ReplicaEngine

private let mebibyte = 1 << 20

@Suite("The thresholds of disk space")
struct DiskSpaceTests {
    private var space = DiskSpace(
        freeByteCount: 500 * mebibyte, segmentByteCount: 4 * mebibyte, copyByteCount: 100 * mebibyte,
        deltaByteCount: 8 * mebibyte, releasableByteCount: 6 * mebibyte, newestSnapshotByteCount: 20 * mebibyte)

    @Test("the reserve holds a copy, the deltas and their copy, a segment and a merge step")
    mutating func reserve() {
        #expect(space.reserveByteCount == 137 * mebibyte)
        #expect(space.byteCountForSegment(beside: .compaction) == 36 * mebibyte)
        space.copyByteCount = 16_384 * mebibyte
        #expect(space.reserveByteCount == 16_437 * mebibyte)
        space.logFreeByteCount = 3 * mebibyte
        #expect(space.logDeficit == 5 * mebibyte)
    }

    @Test("growth ends at the reserve, and other writes at the next snapshot")
    func room() { #expect(WriteClass.allCases.map { space.room(for: $0) } == [440, 439, 364].map { $0 * mebibyte }) }

    @Test("the next snapshot still fits if an admitted write makes the log allocate a segment")
    mutating func rollover() {
        space.newestSnapshotByteCount = nil
        space.deltaByteCount = 0
        for free in 90...110 {
            space.freeByteCount = free * mebibyte
            #expect(
                (space.room(for: .small) >= 0) == (space.freeByteCount - space.segmentByteCount >= space.copyByteCount))
        }
    }

    @Test("an unfinished compaction leaves small writes their room, as long as it can finish")
    mutating func compaction() {
        space.newestSnapshotByteCount = nil
        space.deltaByteCount = 0
        space.freeByteCount = 90 * mebibyte
        #expect(space.room(for: .small) == -14 * mebibyte)
        space.compaction = (gainByteCount: 30 * mebibyte, unmergedByteCount: 30 * mebibyte)
        #expect(space.room(for: .small) == 16 * mebibyte && space.room(for: .overwrite) < 0)
        space.compaction = (gainByteCount: 500 * mebibyte, unmergedByteCount: 60 * mebibyte)
        #expect(space.room(for: .small) == -6 * mebibyte)
    }

    @Test("a disk is filling within a tenth of its size from the reserve, and a log volume within two segments")
    func filling() {
        func isFilling(free: Int, logFree: Int) -> Bool {
            DiskSpace(
                freeByteCount: free * mebibyte, logFreeByteCount: logFree * mebibyte, volumeByteCount: 1_000 * mebibyte,
                segmentByteCount: 4 * mebibyte
            ).isFilling
        }
        #expect(!isFilling(free: 112, logFree: 16))
        #expect(isFilling(free: 111, logFree: 16) && isFilling(free: 112, logFree: 15))
    }

    @Test("a disk is filling before its headroom ends, however far the snapshots lag", arguments: [0, 40, 200, 900])
    func fillingWithLaggingSnapshot(releasable: Int) {
        var shared = DiskSpace(
            volumeByteCount: 1_000 * mebibyte, segmentByteCount: 4 * mebibyte,
            releasableByteCount: releasable * mebibyte)
        var separate = shared
        shared.freeByteCount = shared.reserveByteCount + 49 * mebibyte
        #expect(shared.isFilling && !shared.isLow)
        separate.logFreeByteCount = 11 * mebibyte
        #expect(separate.isFilling && !separate.isLow)

        shared.freeByteCount = shared.reserveByteCount + 60 * mebibyte
        #expect(shared.isFilling == (releasable == 0))
    }
}
