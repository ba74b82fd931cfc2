internal import CoreTypes
internal import DurableLog
internal import ReplicaDirectory
internal import SystemPackage
internal import ZnodeStore

/// The logs of a cluster's surviving replicas, merged as a new leader would merge them.
///
/// A chosen value was accepted by a quorum, and every higher ballot for that slot carries the same value. So if a value
/// was chosen and any survivor has it, it is the value with the highest ballot. If the survivors form a quorum, one of
/// them always has it. Otherwise the newest writes may be lost, and the values found for their slots may never have
/// been acknowledged.
final class SurvivorLogs: ProposalSource {
    /// The reasons why the merged log may differ from what the cluster had acknowledged.
    struct Doubts {
        /// The number of slots that no survivor knows to be chosen.
        var unconfirmedSlotCount = 0
        /// The slots whose newest record is corrupt in every surviving copy.
        var damagedSlots: [Slot] = []
        /// Whether a log was written without syncs, or lost records that cannot be identified.
        var isLogIncomplete = false
        /// The directories that are known to have synced more than they hold.
        var oldCopies: [FilePath] = []
    }

    private struct Log {
        var path: FilePath
        var recovered: RecoveredLog
        var reader: LogReader
        var next = 0

        /// Returns what log recovery found out about a slot. Such an entry can exist even if the slot's record is
        /// corrupt.
        mutating func entry(_ slot: Slot) -> AcceptedEntry? {
            while next < recovered.accepted.count, recovered.accepted[next].slot < slot { next += 1 }
            guard next < recovered.accepted.count, recovered.accepted[next].slot == slot else { return nil }
            return recovered.accepted[next]
        }
    }

    private var logs: [Log] = []
    let lastSlot: Slot
    /// The highest slot through which any survivor knows all slots to be chosen.
    private let knownChosenSlot: Slot
    private(set) var doubts = Doubts()
    private let scratch = ByteBuilder(capacity: 64 * 1_024)

    /// - Parameter checkpoint: the slot after which reading starts.
    init(_ directories: [StoppedDirectory], after checkpoint: Slot) throws(EngineError) {
        let witnesses = directories.compactMap { PeersFile.read(in: $0.directory) }
        for directory in directories where directory.hasLog {
            let log = try EngineError.unlessCorrupt { () throws(EngineError) in
                try directory.openLog(firstSlotNeeded: checkpoint.next, tolerance: .salvaging)
            }
            guard let log else {
                doubts.isLogIncomplete = true
                continue
            }
            logs.append(
                Log(path: directory.directory.path, recovered: log.recovered, reader: log.makeReader()))
            if DirectoryMarker.outdated.isRecorded(in: directory.directory)
                || witnesses.contains(where: { $0.isAhead(of: log.recovered) })
            {
                doubts.oldCopies.append(directory.directory.path)
            }
            let report = log.recovered.report
            // A store that is ahead of its log means that the newest segments are missing.
            let stored = (try? ZnodeStore.checkpointSlot(in: directory.directory.storePath)) ?? .none
            let lacksSegment = report.damages.contains(where: \.losesSegment)
            if stored > log.recovered.reachedSlot || lacksSegment { doubts.isLogIncomplete = true }
            if log.recovered.mayMissRecords || report.wasUnsafeNoSync || report.cut?.mayHaveBeenAcknowledged == true {
                doubts.isLogIncomplete = true
            }
        }
        lastSlot = logs.map(\.recovered.reachedSlot).max() ?? checkpoint
        knownChosenSlot = logs.map { max($0.recovered.chosenThrough, $0.recovered.baseSlot) }.max() ?? .none
    }

    var hasLost: Bool { !doubts.damagedSlots.isEmpty }

    func read(_ slot: Slot, into proposal: ByteBuilder) throws(EngineError) -> Ballot? {
        let found = try find(slot, into: proposal)
        return try resolve(slot, found.best, found.highestLostBallot)
    }

    /// The survivors' combined records for one slot.
    struct Found {
        /// The intact entry with the highest ballot, or one that a log knows to be chosen. Its bytes are the proposal.
        var best: AcceptedEntry?
        /// The directory that supplied `best`.
        var source: FilePath?
        var highestLostBallot: Ballot?
    }

    func find(_ slot: Slot, into proposal: ByteBuilder) throws(EngineError) -> Found {
        var result = Found()
        for index in logs.indices {
            let scratch = scratch
            scratch.removeAll()
            let reader = logs[index].reader
            let found = try EngineError.ofLog { () throws(LogError) in try reader.read(slot, into: scratch) }
            for entry in [found, logs[index].entry(slot)] {
                guard let entry, entry.state != .whole else { continue }
                result.highestLostBallot = max(
                    result.highestLostBallot ?? .none, entry.ballot, entry.lostBallot)
            }
            guard var entry = found, entry.state != .faulty else { continue }
            // An intact record counts as chosen if its log knows the slot to be chosen, but only after the log's base
            // slot. A record at or before the base was accepted before a snapshot was installed, and may hold an older
            // value than the chosen one.
            let log = logs[index].recovered
            let isKnown = entry.state == .whole && slot <= log.chosenThrough && slot > log.baseSlot
            entry.isChosen = entry.isChosen || isKnown
            if let best = result.best, best.isChosen || !entry.isChosen && best.ballot >= entry.ballot { continue }
            (result.best, result.source) = (entry, logs[index].path)
            proposal.removeAll()
            proposal.append(scratch.bytes)
        }
        return result
    }

    private func resolve(
        _ slot: Slot, _ best: AcceptedEntry?, _ highestLostBallot: Ballot?
    ) throws(EngineError) -> Ballot {
        if let best, best.isChosen { return best.ballot }
        if best == nil, slot <= knownChosenSlot {
            throw EngineError(
                .damaged,
                "slot \(slot.rawValue) was committed, but none of these directories has it in a log or snapshot; "
                    + "add more directories, or restore a backup; to give up the writes from this slot on, omit the "
                    + "directories that aviaryctl verify calls corrupt")
        }
        if slot > knownChosenSlot { doubts.unconfirmedSlotCount += 1 }
        // Report the slot as damaged if a corrupt record may have held a newer value than the best surviving record. A
        // ballot has only one value per slot, so a surviving record is sufficient if its ballot is at least that of
        // every corrupt record. If there is no corrupt record, and the slot is known to be chosen but no surviving
        // record is marked as chosen, the chosen ballot is unknown and the surviving value may be older.
        let bound = highestLostBallot ?? (slot <= knownChosenSlot ? Ballot(round: .max, replica: .none) : .none)
        if bound > best?.ballot ?? .none { doubts.damagedSlots.append(slot) }
        // If no survivor has a value, a new leader would propose a no-op.
        return best?.ballot ?? .none
    }
}
