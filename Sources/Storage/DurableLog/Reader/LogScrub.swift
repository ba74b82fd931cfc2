package import CoreTypes
internal import PosixIO

/// Rereads the whole log, one segment at a time, to find corruption before the data is needed. Meant for one
/// low-priority thread. The log may be written concurrently.
package final class LogScrub {
    /// The result of scrubbing one segment.
    package struct Finding: Sendable, Equatable {
        package var segmentOrdinal: UInt64
        /// An upper bound on the segment's slots; nil for the active segment.
        package var lastSlot: Slot?
        /// The bytes that were read from the disk.
        package var byteCount: UInt64
        package var damages: [LogDamage]
    }

    private let shared: LogShared
    /// The segment that was read last; 0 at the start of a round.
    private var lastOrdinal: UInt64 = 0
    /// The newest segment when this pass began. A pass that included later ones would never end while the log grows
    /// faster than it is read.
    private var finalOrdinal: UInt64 = 0

    init(_ shared: LogShared) { self.shared = shared }

    /// Scrubs the next segment, oldest first. Returns nil at the end of a pass, and the next call starts a new pass.
    ///
    /// - Complexity: reads one segment once, in chunks of 1 MiB.
    package func step() throws(LogError) -> Finding? {
        if lastOrdinal == 0 { finalOrdinal = shared.locked { shared.catalog.live.last?.ordinal ?? 0 } }
        let (found, end) = shared.locked { target }
        guard let segment = found, segment.ordinal <= finalOrdinal else {
            lastOrdinal = 0
            return nil
        }
        lastOrdinal = segment.ordinal
        var finding = Finding(segmentOrdinal: segment.ordinal, byteCount: 0, damages: [])
        // If the segment is retired during the scan, its file can be removed or overwritten. That looks like an error or
        // corruption, but loses nothing.
        var isLive: Bool { shared.locked { shared.catalog.live.contains { $0 === segment } } }
        do throws(LogError) {
            try read(segment, before: end, into: &finding)
        } catch {
            if isLive { throw error }
        }
        if !isLive { finding.damages = [] }
        finding.lastSlot = shared.locked { target.0?.highestSlotBefore }
        return finding
    }

    private func read(_ segment: LiveSegment, before end: UInt64, into finding: inout Finding) throws(LogError) {
        do throws(LogError) {
            let header = try LogFiles.read(segment.file, segment.ordinal)
            if let damage = header.wrongSize { finding.damages.append(damage) }
            if let damage = header.damagedHeader { finding.damages.append(damage) }
        } catch {
            guard case .damaged(let damage) = error else { throw error }
            finding.damages.append(damage)
        }
        let scan = try SegmentScan.of(segment.file, segment.header)
        finding.byteCount = shared.locked { segment.packedByteCount }.map(UInt64.init) ?? scan.scannedByteCount
        finding.damages += try damages(in: scan, of: segment, before: end)
    }

    /// The next segment to scrub, and an exclusive upper bound on the numbers of the durable groups that it must
    /// contain. The caller must hold the lock.
    private var target: (LiveSegment?, UInt64) {
        let live = shared.catalog.live
        guard let place = live.firstIndex(where: { $0.ordinal > lastOrdinal }) else { return (nil, 0) }
        let next = place + 1 < live.count ? live[place + 1].firstGroup : nil
        return (live[place], next ?? shared.durableGroup + 1)
    }

    private func damages(in scan: SegmentScan, of segment: LiveSegment, before end: UInt64) throws(LogError)
        -> [LogDamage]
    {
        var damages: [LogDamage] = []
        var expected = segment.firstGroup ?? scan.groups.first?.header.ordinal ?? end
        var offset = Layout.firstGroupOffset
        func note(_ part: LogDamage.Part, _ offset: UInt64) {
            damages.append(LogDamage(path: segment.path, offset: offset, part: part, wasDurable: true))
        }
        for group in scan.groups where group.header.ordinal < end {
            let ordinal = group.header.ordinal
            if ordinal > expected {
                let isReplaced = try shared.hasReplaced(gapFrom: expected, before: group.header)
                if !isReplaced { note(.groups(first: expected, last: ordinal - 1), offset) }
            }
            if let part = group.firstDamage {
                let summary = group.header.summary
                let isReplaced = group.isTableIntact || !summary.holdsState ? try shared.hasCopies(of: summary) : false
                if !isReplaced { note(part, group.header.offset) }
            }
            expected = ordinal + 1
            offset = group.end
        }
        guard expected < end else { return damages }
        if try hasRecovered(endOf: segment) { return damages }
        note(.groups(first: expected, last: end - 1), offset)
        return damages
    }

    /// Whether a start found the segment's end to be lost (`LostEnd`), and the peers have supplied its slots since.
    private func hasRecovered(endOf segment: LiveSegment) throws(LogError) -> Bool {
        guard let next = shared.locked({ shared.catalog.live.first { $0.ordinal > segment.ordinal } }),
            let first = try SegmentScan.firstGroup(of: next.file, next.header)?.header, first.chain == 0
        else { return false }
        return first.previous.isEmpty ? true : try shared.hasCopies(of: first.previous)
    }
}
