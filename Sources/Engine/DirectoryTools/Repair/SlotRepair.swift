internal import CoreTypes
internal import DurableLog
internal import ReplicaDirectory
internal import SystemPackage

/// Repairs corrupt slots in a replica's log with copies from other replicas of its cluster.
///
/// Two kinds of value are safe to write. A chosen value is safe, because any replica may learn it at any time. A value
/// with the same ballot as the lost record is safe, because a ballot has one value per slot, so this replica had
/// accepted it. Writing any other value would fabricate an acceptance. Such slots are left for the running cluster to
/// decide.
struct SlotRepair {
    private let directory: StoppedDirectory
    private let others: [StoppedDirectory]

    private static let slotCountPerGroup = 64

    init(_ directory: StoppedDirectory, from others: [StoppedDirectory]) {
        self.directory = directory
        self.others = others
    }

    /// Repairs the log and syncs it.
    ///
    /// - Returns: a description of which slots came from which directory.
    func run() throws(EngineError) -> String {
        for other in others where other.state.cluster == nil || other.state.cluster != directory.state.cluster {
            throw EngineError(
                .directoryNotUsable, "\(other.directory.path): this is not a replica of the same cluster")
        }
        // This also checks that the log belongs to the directory.
        let end = try directory.openLog(firstSlotNeeded: Slot(rawValue: .max)).recovered.reachedSlot
        let damaged = try lostEntries()
        // The readers index older segments on demand.
        let logs = try SurvivorLogs(others, after: end)
        let log = try openForWriting(after: end)
        defer { log.close() }
        var (sources, left): ([String: [Slot]], [Slot]) = ([:], [])
        let proposal = ByteBuilder()
        for (number, entry) in damaged.enumerated() {
            proposal.removeAll()
            let found = try logs.find(entry.slot, into: proposal)
            guard let best = found.best, best.isChosen || best.ballot == entry.ballot && best.state == .whole else {
                left.append(entry.slot)
                continue
            }
            do throws(LogRefusal) {
                _ =
                    best.isChosen
                    ? try log.append(chosen: entry.slot, ballot: best.ballot, payload: proposal.bytes)
                    : try log.append(accepted: entry.slot, ballot: best.ballot, payload: proposal.bytes)
            } catch {
                throw EngineError(error == .noSpace ? .diskFull : .directoryNotUsable, "\(error)")
            }
            sources[found.source?.string ?? "", default: []].append(entry.slot)
            if number % Self.slotCountPerGroup == 0 { write(log) }
        }
        write(log)
        if let failure = log.failure { throw EngineError(.directoryNotUsable, "\(failure)") }
        guard log.durableSequence >= log.lastSequence else {
            throw EngineError(
                .diskFull, "\(directory.directory.logPath): there is not enough free space for the repaired slots")
        }
        return report(sources, left)
    }

    /// Returns the slots to repair: corrupt records, and chosen slots that are missing from the log.
    private func lostEntries() throws(EngineError) -> [(slot: Slot, ballot: Ballot)] {
        let place = directory.directory
        let audit = try EngineError.ofLog { () throws(LogError) in
            try LogAudit(
                fileSystem: place.fileSystem, directory: place.logPath, dataDirectory: place.path, policy: .cluster)
        }
        var lost = audit.recovered.accepted.map { (slot: $0.slot, ballot: max($0.ballot, $0.lostBallot)) }
        for gap in audit.gaps.ranges {
            let end = min(gap.upperBound, audit.recovered.chosenThrough.next)
            lost += stride(from: gap.lowerBound.rawValue, to: end.rawValue, by: 1).map { (Slot(rawValue: $0), .none) }
        }
        return lost.sorted { $0.slot < $1.slot }
    }

    private func openForWriting(after slot: Slot) throws(EngineError) -> DurableLog {
        var options = LogOptions()
        (options.policy, options.mayCreate, options.runsOwnThreads) = (.cluster, false, false)
        return try EngineError.ofLog { () throws(LogError) in
            try DurableLog.open(
                fileSystem: directory.directory.fileSystem, directory: directory.directory.logPath,
                dataDirectory: directory.directory.path, options: options,
                firstSlotNeeded: slot.next, onProgress: {}
            ).0
        }
    }

    private func write(_ log: DurableLog) {
        log.submit()
        while log.stepWriter() {}
        log.stepMark()
    }

    private func report(_ sources: [String: [Slot]], _ left: [Slot]) -> String {
        func list(_ slots: [Slot]) -> String {
            let first = slots.prefix(20).map { "\($0.rawValue)" }.joined(separator: ", ")
            return slots.count > 20 ? "\(first) and \(slots.count - 20) more" : first
        }
        var lines = sources.sorted { $0.key < $1.key }.map { "slots from \($0.key): \(list($0.value))" }
        if !left.isEmpty { lines.append("left for the cluster to decide when it runs: slots \(list(left))") }
        return lines.isEmpty ? "no slots were missing" : lines.joined(separator: "\n")
    }
}
