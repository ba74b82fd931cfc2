internal import CoreTypes
internal import DurableLog
internal import ReplicaEngine

/// What stands for the slots after a checkpoint.
protocol ProposalSource: AnyObject {
    /// Gets ready to read a slot.
    func moveOn(to slot: Slot) throws(EngineError)

    /// The last slot that there may be something for.
    var lastSlot: Slot { get }

    /// Whether something was left out that was decided, or may have been.
    var hasLost: Bool { get }

    /// Appends the proposal of a slot; a no-op has no bytes. Slots are asked for in their order.
    ///
    /// - Returns: the ballot that it stands under; nil where a value is missing that others have.
    /// - Throws: `.damaged` where one is missing that nobody else has.
    func read(_ slot: Slot, into proposal: ByteBuilder) throws(EngineError) -> Ballot?
}

extension ProposalSource {
    func moveOn(to slot: Slot) throws(EngineError) {}
}

/// The log of one directory, read as a start reads it: alone, what is accepted is chosen; in a cluster that which the log
/// knows to be.
///
/// An archive may be of any size, so with one the log is read in pieces: as it was when its first segments were all that
/// there was of it, then with the next ones in their place, and so on.
final class OwnLog: ProposalSource {
    private let directory: StoppedDirectory
    private var log: StoppedLog
    private var recovered: RecoveredLog
    private var reader: LogReader
    private var next = 0
    private var segmentCount = OwnLog.segmentCountMin

    /// Segments that are read at a time where there is an archive.
    static let segmentCountMin = 16

    /// Whether to go on without what is damaged, where nobody else has it.
    private let isLossy: Bool
    /// What was left out so.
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
            let next = try directory.openLog(firstSlotNeeded: slot, segmentCountMax: segmentCount)
            // It began with the same segment: one more is needed.
            if next.segments.last?.path == log.segments.last?.path { segmentCount *= 2 }
            (log, recovered, reader, self.next) = (next, next.recovered, next.makeReader(), 0)
        }
    }

    var lastSlot: Slot {
        directory.state.isSoleVoter
            ? recovered.highestSlot : min(recovered.highestSlot, recovered.chosenThrough)
    }

    var hasLost: Bool { !lostSlots.isEmpty }

    /// Whether there may have been more behind the last slot.
    var isEndDoubtful: Bool {
        recovered.mayMissRecords || recovered.mayHaveLostLastGroup
            || recovered.report.wasUnsafeNoSync
    }

    /// Slots that were accepted behind `lastSlot`.
    var laterSlotCount: UInt64 { recovered.highestSlot.rawValue - min(lastSlot, recovered.highestSlot).rawValue }

    func read(_ slot: Slot, into proposal: ByteBuilder) throws(EngineError) -> Ballot? {
        while next < recovered.accepted.count, recovered.accepted[next].slot < slot { next += 1 }
        let entry = next < recovered.accepted.count ? recovered.accepted[next] : nil
        let found = try EngineError.ofLog { () throws(LogError) in try reader.read(slot, into: proposal) }
        guard let entry, entry.slot == slot, entry.state == .whole, found?.state == .whole else {
            // The next start decides what becomes of a torn record.
            if !directory.state.isSoleVoter || entry?.slot == slot && entry?.isTorn == true { return nil }
            if isLossy {
                lostSlots.append(slot)
                proposal.removeAll()
                return Ballot.none
            }
            throw EngineError(
                .damaged, "\(directory.directory.logPath): there is no whole proposal for slot \(slot.rawValue)")
        }
        return entry.ballot
    }
}
