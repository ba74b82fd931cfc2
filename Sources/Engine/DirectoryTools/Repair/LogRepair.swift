internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import ReplicaDirectory

/// Plans the repair of corrupt records in a transaction log. The `RecoveryPlan` covers the faults of whole files.
struct LogRepair {
    let directory: StoppedDirectory
    let survey: DirectorySurvey
    let recovery: RecoveryPlan
    /// Whether the operator has given the directories of peers.
    let hasSources: Bool
    /// Whether the operator accepts the loss of records.
    let isLossy: Bool

    private var checkpoint: Slot { survey.store.checkpoint }
    private var isStoreDamaged: Bool { survey.store.fault != nil }

    /// - Returns: the reason if only a lossy repair can continue.
    func plan(_ plan: inout DirectoryRepair.Plan) throws(EngineError) -> String? {
        let rest = survey.sources?.log ?? survey.log
        if recovery.refusal == nil, rest.fileFaults?.front.isEmpty == false, let log = rest.recovered,
            !directory.isSoleVoter || log.accepted.allSatisfy({ $0.state == .whole || $0.isTorn })
        {
            if log.report.damages.contains(where: \.isRepairableInPlace) { plan.add(.restoreHeaders) }
            return nil
        }
        if directory.isSoleVoter { return try planForSoleVoter(&plan) }
        try planForMember(&plan)
        return nil
    }

    private func planForMember(_ plan: inout DirectoryRepair.Plan) throws(EngineError) {
        let log: StoppedLog
        do throws(EngineError) {
            log = try directory.openLog(firstSlotNeeded: checkpoint.next)
            if let error = EngineError(directory.name, logEnd: log.recovered.reachedSlot, before: checkpoint) {
                throw error
            }
        } catch {
            if error.isAccessFailure { throw error }
            return plan.obstacles.append(
                "\(error): this server may have lost promises that it made; if the other voters have a quorum, move this "
                    + "directory aside and start it with one that has only myid, and it copies all data from its peers; "
                    + "otherwise keep it, because it may hold the only copy")
        }
        let found = log.recovered
        if found.report.damages.contains(where: \.isRepairableInPlace) { plan.add(.restoreHeaders) }
        if hasSources { return plan.steps.append(.copySlots) }
        guard found.mayMissRecords || found.accepted.contains(where: { $0.state != .whole }) else {
            return try EngineError.ofLog { () throws(LogError) in try planHistory(of: log, &plan) }
        }
        plan.notices.append(
            "the next start fetches the missing log records from the other replicas; if they are corrupt too, give their "
                + "directories with --from")
    }

    /// No other voter has a copy, so a record that the server needs at startup is normally either intact or lost for good.
    private func planForSoleVoter(_ plan: inout DirectoryRepair.Plan) throws(EngineError) -> String? {
        let logPath = directory.directory.logPath
        do throws(LogError) {
            let log = try StoppedLog(
                fileSystem: directory.directory.fileSystem, directory: logPath, dataDirectory: directory.directory.path,
                policy: soleVoterPolicy,
                firstSlotNeeded: checkpoint.next)
            let found = log.recovered
            if found.report.cut == nil, found.mayHaveLostLastGroup {
                plan.notices.append(
                    "the end of the transaction log is torn: the next start recovers its writes from other "
                        + "servers, or discards them if no server has them")
            }
            guard found.identity == survey.identity.logIdentity else {
                plan.obstacles.append("\(logPath) is the log of another directory; specify the correct one")
                return nil
            }
            guard found.reachedSlot >= checkpoint else {
                throw .missingSlots(directory: logPath, first: found.reachedSlot.next, last: checkpoint)
            }
            if found.report.damages.contains(where: \.isRepairableInPlace) { plan.add(.restoreHeaders) }
            if let cut = found.report.cut, cut.mayHaveBeenAcknowledged {
                let slots = cut.slots.map { ", slots \($0.lowerBound) to \($0.upperBound)" } ?? ""
                plan.steps.append(.cutLog("\(cut.path), offset \(cut.offset)\(slots)"))
            }
            try planHistory(of: log, &plan)
            return nil
        } catch {
            if EngineError(log: error).isAccessFailure { throw EngineError(log: error) }
            return try planWithoutLog("\(error)", &plan)
        }
    }

    /// Plans for a sole voter whose log a start refuses.
    private func planWithoutLog(_ reason: String, _ plan: inout DirectoryRepair.Plan) throws(EngineError) -> String? {
        // This server is the only voter, but other members may have the missing records.
        if !isLossy, survey.identity.initialMembers != nil, directory.directory.newestMembership()?.members.count != 1,
            (try? directory.openLog(firstSlotNeeded: checkpoint.next)) != nil
        {
            plan.notices.append(
                "the next start asks the other servers for the missing log records; keep all their directories; if none "
                    + "has the records, repeat this command with --lossy")
            return nil
        }
        guard !isStoreDamaged, let restart = try LogRestart(directory) else { return reason }
        plan.steps.append(.restartLog(restart.lastSlot.next))
        return nil
    }

    /// Gives up the history of corrupt records whose writes the intact store holds.
    private func planHistory(of log: StoppedLog, _ plan: inout DirectoryRepair.Plan) throws(LogError) {
        // A snapshot of a tree that the peers dispute must not become the base of a rebuild.
        guard !isStoreDamaged, !survey.markers.contains(where: DirectoryMarker.ofStore.contains) else { return }
        let whole = try LogAudit(
            fileSystem: directory.directory.fileSystem, directory: directory.directory.logPath,
            dataDirectory: directory.directory.path, policy: .cluster
        ).recovered
        // In a member's log, a later copy replaces a torn or corrupt record.
        if !directory.isSoleVoter, !whole.mayMissRecords, whole.accepted.isEmpty {
            return
        }
        let damaged = Set(whole.report.damages.filter { !$0.isRepairableInPlace }.map(\.path))
        // A start reads the log only from the segment that holds the first slot after the checkpoint.
        let needed = log.segments.lastIndex { $0.highestSlotBefore <= checkpoint } ?? 0
        // A cluster member starts despite corruption before its checkpoint, but could not rebuild its store.
        if log.segments[needed...].contains(where: { damaged.contains($0.path) }),
            let restart = try? LogRestart(directory)
        {
            plan.steps.append(.restartLog(restart.lastSlot.next))
        } else if let last = log.segments[..<needed].lastIndex(where: { damaged.contains($0.path) }),
            log.recovered.report.cut?.mayHaveBeenAcknowledged != true
        {
            plan.add(
                .setAsideSegments(log.segments[...last].map(\.path), log.segments[last + 1].highestSlotBefore.next))
        }
    }

    /// If the only damage is writes torn by a crash, the directory's own policy applies: a cluster member keeps such records in
    /// its log, and they need no repair. With any other corruption, the standalone policy applies, which refuses the log.
    private var soleVoterPolicy: RecoveryPolicy {
        guard let log = try? directory.openLog(firstSlotNeeded: checkpoint.next).recovered, !log.mayMissRecords,
            log.accepted.allSatisfy({ $0.state == .whole || $0.isTorn })
        else { return .alone }
        return directory.state.policy
    }
}
