internal import CoreTypes
internal import DurableLog
internal import ReplicaDirectory

/// Supplies the proposals in one data directory's transaction log, reading it as a starting server would. For a sole
/// voter, every accepted slot is chosen. In a cluster, only the slots that the log records as chosen are read.
///
/// An archive can be arbitrarily large, so it is read in windows of a few segments. Each window is recovered as if it
/// were the whole log.
final class OwnLog: ProposalSource {
    private let directory: StoppedDirectory
    private var log: StoppedLog
    private var recovered: RecoveredLog
    private var reader: LogReader
    private var next = 0
    private var segmentCount = OwnLog.segmentCountMin

    /// The initial number of log segments that are opened together (one window) when reading an archive, which may be
    /// too large to open at once.
    static let segmentCountMin = 16

    /// Whether to skip corrupt slots that no peer has.
    private let isLossy: Bool
    /// The corrupt slots that were skipped because `isLossy` is set.
    private(set) var lostSlots: [Slot] = []

    init(_ directory: StoppedDirectory, _ log: StoppedLog, isLossy: Bool) {
        self.directory = directory
        self.isLossy = isLossy
        self.log = log
        recovered = log.recovered
        reader = log.makeReader()
    }

    func moveOn(to slot: Slot) throws(EngineError) {
        while slot > lastSlot, log.hasMore {
            let next = try directory.openLog(
                firstSlotNeeded: slot, segmentCountMax: segmentCount, tolerance: .salvaging)
            // The newly opened range of segments ends at the same segment as the previous one, so it brought no new
            // slots. Open twice as many segments next time.
            if next.segments.last?.path == log.segments.last?.path { segmentCount *= 2 }
            (log, recovered, reader, self.next) = (next, next.recovered, next.makeReader(), 0)
        }
        if slot > lastSlot, !isLossy, let damage = recovered.lostEnd { throw EngineError(log: .damaged(damage)) }
    }

    var lastSlot: Slot {
        let chosen = directory.isSoleVoter ? recovered.highestSlot : recovered.chosenThrough
        return max(min(recovered.highestSlot, chosen), recovered.baseSlot)
    }

    var wasCleanStop: Bool { recovered.report.wasCleanStop }

    var hasLost: Bool { !lostSlots.isEmpty }

    /// Whether records after the last slot may have been lost.
    var isEndDoubtful: Bool {
        recovered.lostEnd != nil || recovered.mayMissRecords || recovered.mayHaveLostLastGroup
            || recovered.report.wasUnsafeNoSync && !recovered.report.wasCleanStop
    }

    /// The number of slots after `lastSlot` that this replica accepted but does not know to be chosen.
    var laterSlotCount: UInt64 { recovered.highestSlot.rawValue - min(lastSlot, recovered.highestSlot).rawValue }

    func read(_ slot: Slot, into proposal: ByteBuilder) throws(EngineError) -> Ballot? {
        while next < recovered.accepted.count, recovered.accepted[next].slot < slot { next += 1 }
        let entry = next < recovered.accepted.count ? recovered.accepted[next] : nil
        let found = try EngineError.ofLog { () throws(LogError) in try reader.read(slot, into: proposal) }
        guard let entry, entry.slot == slot, isUsable(entry), found.map(isUsable) == true else {
            if let oldest = log.segments.last(where: { $0.highestSlotBefore < slot }) {
                try directory.requireRetained(oldest)
            }
            if !isLossy, let skipped = recovered.skippedSlots.first(where: { $0.contains(slot) }) {
                let window = directory.recoveryWindow
                let extent =
                    window?.gaps.first { $0.start.slot <= skipped.upperBound && slot <= $0.end.slot }.map {
                        "the gap is from \($0); "
                    }
                    ?? window.map { "the oldest restorable point in time is \($0.start); " } ?? ""
                throw EngineError(
                    .directoryNotUsable,
                    "\(directory.name): the history lacks slots \(slot.rawValue) to \(skipped.upperBound.rawValue), which this "
                        + "server received as a snapshot; \(extent)choose another point in time, or use another server's history",
                    isAccessFailure: false)
            }
            // The record is unusable. Stop here without an error if the server could still resolve the slot at its next
            // start: other voters have the value, or the record was torn by a crash and that start decides whether to
            // keep it.
            let isTorn = entry?.slot == slot && entry?.isTorn == true && recovered.lostEnd == nil
            if !directory.isSoleVoter || isTorn && !isLossy { return nil }
            if isLossy {
                lostSlots.append(slot)
                proposal.removeAll()
                return Ballot.none
            }
            if let end = recovered.report.damages.first(where: \.isMissingEnd), case .end(let last, _) = end.part,
                slot > last
            {
                throw EngineError(log: .damaged(end))
            }
            throw EngineError(
                .damaged, "\(directory.directory.logPath): there is no intact record for slot \(slot.rawValue)")
        }
        return entry.ballot
    }

    private func isUsable(_ entry: AcceptedEntry) -> Bool {
        // The replica skipped this slot with a peer's snapshot, so another value may have been chosen.
        if !entry.isChosen, recovered.skippedSlots.contains(where: { $0.contains(entry.slot) }) { return false }
        // A standalone server writes each slot once, so no lost record can have superseded an intact one.
        return entry.state == .whole || entry.state == .uncertain && directory.state.policy == .alone
    }
}
