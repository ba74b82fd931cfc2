internal import Consensus
package import CoreTypes
internal import DurableLog
internal import PosixIO
package import ReplicaEngine
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Repairs a directory that no process has open: says first what it will do, and keeps what it replaces.
///
/// Invariant: nothing that was acknowledged is lost without being named in the plan.
package struct DirectoryRepair {
    /// One thing to do, in the order in which they are done.
    package enum Step: Sendable {
        /// The file `identity` is written anew from its copy.
        case restoreIdentity
        /// A copy of a segment's header is written anew from the other one.
        case restoreHeaders
        /// Snapshots that cannot be used are moved away.
        case setAsideSnapshot(FilePath)
        /// Segments that no start needs are moved away; the second is the first slot that stays.
        case setAsideSegments([FilePath], Slot)
        /// The end of the log is cut, as a start would.
        case cutLog(String)
        /// Other replicas have what is damaged in this one's log.
        case copySlots
        case rebuildStore
        /// The directory is made anew of what is left: a snapshot, which was made already.
        case beginAnew(PastSnapshot.Written)
        /// An earlier repair was not finished.
        case finish
    }

    /// What there is to do.
    package struct Plan: Sendable {
        package var steps: [Step] = []
        /// What is damaged and stays so, with what to do about it.
        package var obstacles: [String] = []
        /// What the next start does by itself.
        package var notices: [String] = []
    }

    private let path: String
    private let logPath: String?
    private let others: [StoppedDirectory]
    private let isLossy: Bool
    private let onStep: (String) -> Void
    private let fileSystem = RealFileSystem()

    private var made: FilePath { FilePath(path).appending("repaired") }
    private var snapshotLeft: FilePath { FilePath(path).appending("repair-snapshot") }

    /// - Parameters:
    ///   - others: directories of other replicas of the same cluster.
    ///   - isLossy: goes on without what is damaged and nobody else has.
    ///   - onStep: called with what is being done.
    package init(
        _ path: String, logDirectory: String?, others: [StoppedDirectory] = [], isLossy: Bool = false,
        onStep: @escaping (String) -> Void
    ) {
        self.path = path
        logPath = logDirectory
        self.others = others
        self.isLossy = isLossy
        self.onStep = onStep
    }

    private func open() throws(EngineError) -> StoppedDirectory { try StoppedDirectory(path, logDirectory: logPath) }

    // MARK: What to do

    /// Reads everything, and changes nothing but that a lossy repair makes the snapshot of what is left.
    package func plan() throws(EngineError) -> Plan {
        var plan = Plan()
        // Under the lock: another repair may be at it.
        let isUnderWay = try withExtendedLifetime(try open()) { () throws(EngineError) in try isReplacementUnderWay() }
        if isUnderWay {
            plan.steps = [.finish]
            return plan
        }
        let findings = try DirectoryCheck(path, logDirectory: logPath).run { onStep("reading \($0)") }
        let damaged = findings.filter { !$0.isWhole }
        guard !damaged.isEmpty else { return plan }
        let directory = try open()
        if directory.directory.identityDamage() != nil { plan.steps.append(.restoreIdentity) }
        guard directory.hasLog else {
            plan.obstacles = damaged.filter { $0.part != "identity" || plan.steps.isEmpty }.map(\.text)
            return plan
        }
        let isStoreDamaged = damaged.contains { $0.part == "store" }
        // It may lie elsewhere: nothing that is said without it would be true.
        let hasSegments =
            (try? DurableLog.owner(fileSystem: fileSystem, directory: directory.directory.logPath)) != .some(nil)
        guard hasSegments || logPath != nil else {
            plan.obstacles.append(
                "there is no log in \(directory.directory.logPath): name its place, --log-dir; if it is lost, name this one"
            )
            return plan
        }
        for finding in damaged {
            if finding.part.hasPrefix("snapshot-") {
                plan.steps.append(.setAsideSnapshot(directory.directory.snapshotPath.appending(finding.part)))
            } else if !["identity", "log", "fit", "store"].contains(finding.part) {
                plan.obstacles.append("\(finding.part): \(finding.text)")
            }
        }
        if damaged.contains(where: { $0.part == "log" || $0.part == "fit" }) {
            if !directory.state.isSoleVoter {
                planForMember(directory, &plan)
            } else {
                try planAlone(directory, isStoreDamaged: isStoreDamaged, &plan)
            }
        }
        if case .beginAnew? = plan.steps.last { return plan }
        if isStoreDamaged, plan.obstacles.isEmpty { try planStore(directory, &plan) }
        // Only with a store it is known which slots the log must have.
        if let place = plan.steps.firstIndex(where: { if case .cutLog = $0 { true } else { false } }) {
            plan.steps.append(plan.steps.remove(at: place))
        }
        return plan
    }

    /// Whether an earlier repair was ended while it put the new directory in the place of the old one. What was only made by
    /// one is out of date, and removed.
    private func isReplacementUnderWay() throws(EngineError) -> Bool {
        guard case .restored(let new, .some)? = try DataDirectory.state(in: made, fileSystem) else { return false }
        if case .restored(let own, nil)? = try DataDirectory.state(in: FilePath(path), fileSystem),
            own.incarnation == new.incarnation
        {
            return true
        }
        do throws(FileError) {
            try fileSystem.removeAll(made)
        } catch {
            throw EngineError(file: error, purpose: "what an earlier repair made cannot be removed")
        }
        return false
    }

    /// The store is made of snapshot and log, if they suffice.
    private func planStore(_ directory: StoppedDirectory, _ plan: inout Plan) throws(EngineError) {
        guard case .founded(let identity) = directory.state else { return }
        do throws(EngineError) {
            let trial = StoreRebuild(directory.directory, identity, isTrial: true)
            _ = try trial.run(EngineError(.damagedStore, "the store is damaged"))
            plan.steps.append(.rebuildStore)
        } catch {
            try planLoss(directory, "\(error)", isStoreDamaged: true, &plan)
        }
    }

    private func planForMember(_ directory: StoppedDirectory, _ plan: inout Plan) {
        do throws(EngineError) {
            let checkpoint = (try? ZnodeStore.checkpointSlot(in: directory.directory.storePath)) ?? .none
            let log = try directory.openLog(firstSlotNeeded: checkpoint.next).recovered
            guard log.reachedSlot >= checkpoint else {
                throw EngineError(.damaged, "the log ends before the store's slot \(checkpoint.rawValue)")
            }
            if log.report.damages.contains(where: { $0.part == .oneSegmentHeader }) {
                plan.steps.append(.restoreHeaders)
            }
        } catch {
            plan.obstacles.append(
                "\(error): it may have promised what nobody knows any more: give this server an empty directory, and it "
                    + "learns everything from the others")
            return
        }
        if others.isEmpty {
            plan.notices.append(
                "the next start fetches from the other replicas what the log lacks; if they are damaged, too, name their "
                    + "directories: --from")
        } else {
            plan.steps.append(.copySlots)
        }
    }

    /// Nobody else has the log: what a start needs of it is whole, or is lost.
    private func planAlone(
        _ directory: StoppedDirectory, isStoreDamaged: Bool, _ plan: inout Plan
    ) throws(EngineError) {
        let checkpoint = (try? ZnodeStore.checkpointSlot(in: directory.directory.storePath)) ?? .none
        do throws(LogError) {
            let log = try StoppedLog(
                fileSystem: directory.directory.fileSystem, directory: directory.directory.logPath,
                policy: soleVoterPolicy(directory, checkpoint), firstSlotNeeded: checkpoint.next)
            let found = log.recovered
            if found.report.cut == nil, found.mayHaveLostLastGroup {
                plan.notices.append(
                    "the last group of the transaction log is torn: the next start recovers its writes from other "
                        + "servers, or discards them if no server has them")
            }
            if case .founded(let identity) = directory.state, found.identity != identity.logIdentity {
                plan.obstacles.append(
                    "\(directory.directory.logPath) is the log of another directory: name the right one")
                return
            }
            guard found.reachedSlot >= checkpoint else { throw .missing(directory: directory.directory.logPath) }
            if found.report.damages.contains(where: { $0.part == .oneSegmentHeader }) {
                plan.steps.append(.restoreHeaders)
            }
            let isCut = found.report.cut?.mayHaveBeenAcknowledged == true
            if let cut = found.report.cut, isCut {
                let slots = cut.slots.map { ", slots \($0.lowerBound) to \($0.upperBound)" } ?? ""
                plan.steps.append(.cutLog("\(cut.path), offset \(cut.offset)\(slots)"))
            }
            // What is damaged stands before what a start reads.
            let needed = log.segments.lastIndex { $0.highestSlotBefore <= checkpoint } ?? 0
            let damaged = try damagedSegments(directory)
            if let last = log.segments[..<needed].lastIndex(where: { damaged.contains($0.path) }), !isStoreDamaged,
                !isCut
            {
                let first = log.segments[last + 1].highestSlotBefore.next
                plan.steps.append(.setAsideSegments(log.segments[...last].map(\.path), first))
            }
        } catch {
            // It alone votes, but others may have what it lacks.
            if case .founded(let identity) = directory.state, identity.foundingMembers != nil,
                directory.directory.newestMembership()?.members.count != 1,
                (try? directory.openLog(firstSlotNeeded: checkpoint.next)) != nil
            {
                plan.notices.append(
                    "the next start asks the other servers for what the log lacks: keep the directories of all of them")
                return
            }
            if !isStoreDamaged, let front = damagedFront(directory, checkpoint) {
                plan.steps.append(front)
                return
            }
            try planLoss(directory, "\(error)", isStoreDamaged: isStoreDamaged, &plan)
        }
    }

    /// A member's torn groups stay in its log, and need no repair. Any other corruption is refused as in a standalone log.
    private func soleVoterPolicy(_ directory: StoppedDirectory, _ checkpoint: Slot) -> RecoveryPolicy {
        guard let log = try? directory.openLog(firstSlotNeeded: checkpoint.next).recovered, !log.mayMissRecords,
            log.accepted.allSatisfy({ $0.state == .whole || $0.isTorn })
        else { return .alone }
        return directory.state.policy
    }

    /// The segments up to one that cannot be used at all, if the others have all that a start reads.
    private func damagedFront(_ directory: StoppedDirectory, _ checkpoint: Slot) -> Step? {
        let place = directory.directory.logPath
        let log = try? StoppedLog(
            fileSystem: fileSystem, directory: place, policy: .alone, firstSlotNeeded: checkpoint.next,
            skipsDamagedFront: true)
        guard let log, log.recovered.reachedSlot >= checkpoint, let first = log.segments.first,
            first.highestSlotBefore <= checkpoint, let name = first.path.lastComponent?.string,
            let names = try? fileSystem.list(place)
        else { return nil }
        let front = names.filter { $0.hasPrefix("log-") && $0 < name }.map { place.appending($0) }
        return front.isEmpty ? nil : .setAsideSegments(front, first.highestSlotBefore.next)
    }

    /// The files in which anything is damaged but one of two equal headers.
    private func damagedSegments(_ directory: StoppedDirectory) throws(LogError) -> Set<FilePath> {
        let log = try DurableLog.inspect(
            fileSystem: directory.directory.fileSystem, directory: directory.directory.logPath, policy: .cluster,
            firstSlotNeeded: .none)
        return Set(log.report.damages.filter { $0.part != .oneSegmentHeader }.map(\.path))
    }

    private func planLoss(
        _ directory: StoppedDirectory, _ reason: String, isStoreDamaged: Bool, _ plan: inout Plan
    ) throws(EngineError) {
        guard isLossy else {
            plan.obstacles.append(
                "\(reason): put back a copy of the file, or restore a backup; --lossy goes on without what is lost, and "
                    + "--lossy --dry-run says first what that is")
            return
        }
        let past = PastSnapshot(
            of: directory, at: .end, from: nil, to: snapshotLeft, isLossy: true, usesStore: !isStoreDamaged)
        plan.steps.append(.beginAnew(try past.run(onStep: onStep)))
    }

    /// Removes what a plan made that is not carried out.
    package func discard() { try? fileSystem.remove(snapshotLeft) }

    // MARK: Doing it

    /// Does one step. Durable on return, and can be done twice.
    ///
    /// - Returns: what was done.
    package func run(_ step: Step) throws(EngineError) -> String {
        switch step {
        case .restoreIdentity:
            _ = try open().directory.mendIdentity()
            return "the identity was written anew from its copy"
        case .restoreHeaders:
            let directory = try open()
            let count = try EngineError.ofLog { () throws(LogError) in
                try DurableLog.restoreHeaders(fileSystem: fileSystem, directory: directory.directory.logPath)
            }
            return "\(count) segment headers were written anew from their copies"
        case .setAsideSnapshot(let file): return try setAside([file], in: FilePath(path))
        case .setAsideSegments(let files, let first): return try setAsideSegments(files, before: first)
        case .cutLog(let place): return try cutLog(place)
        case .copySlots: return try SlotRepair(try open(), from: others).run()
        case .rebuildStore: return try StoreRebuild.run(path, logDirectory: logPath)
        case .beginAnew, .finish: return try beginAnew()
        }
    }

    /// The start of a server, and nothing else of it.
    private func cutLog(_ place: String) throws(EngineError) -> String {
        let directory = try open()
        var options = LogOptions()
        (options.mayCreate, options.runsOwnThreads) = (false, false)
        let checkpoint = (try? ZnodeStore.checkpointSlot(in: directory.directory.storePath)) ?? .none
        try EngineError.ofLog { () throws(LogError) in
            let (log, _) = try DurableLog.open(
                fileSystem: fileSystem, directory: directory.directory.logPath, options: options,
                firstSlotNeeded: checkpoint.next, onProgress: {})
            log.stepMark(isCleanStop: false)
            log.close()
        }
        return "the log was cut at \(place): what stood there cannot be proven, and may have been acknowledged"
    }

    /// The store alone has what came before the checkpoint then: so a snapshot of it comes first.
    private func setAsideSegments(_ files: [FilePath], before first: Slot) throws(EngineError) -> String {
        let directory = try open()
        let snapshots = SnapshotDirectory(directory.directory.snapshotPath, fileSystem: fileSystem)
        let newest = (try? snapshots.slots().first) ?? .none
        if newest < first.previous, case .founded(let identity) = directory.state {
            // Of the store alone: the log may not be readable before the segments are gone.
            let store = try StoppedTree.openStore(
                in: directory.directory.storePath, isReadOnly: true, checksPages: true)
            let tree = try StoppedTree(nil, store, isScratch: false)
            let target = snapshots.path(of: tree.checkpointSlot)
            let origin = SnapshotOrigin(
                cluster: identity.cluster, incarnation: identity.incarnation, time: tree.tree.lastTime,
                stateMachineVersion: UInt32(tree.tree.commandVersion))
            try EngineError.ofStore { () throws(StoreError) in
                _ = try store.writeSnapshot(to: target, origin: origin, fileSystem: fileSystem)
            }
            try EngineError.ofSnapshots { () throws(SnapshotError) in
                try SnapshotReader(target, fileSystem: fileSystem).verify()
            }
        }
        return try setAside(files, in: directory.directory.logPath)
    }

    /// Moves files into a new folder, oldest first, so that a log never has a gap.
    private func setAside(_ files: [FilePath], in place: FilePath) throws(EngineError) -> String {
        var (folder, number) = (place.appending("damaged"), 1)
        do throws(FileError) {
            while try fileSystem.exists(folder) {
                number += 1
                folder = place.appending("damaged-\(number)")
            }
            try fileSystem.createDirectory(folder)
            for file in files where try fileSystem.exists(file) {
                try fileSystem.rename(file, to: folder.appending(file.lastComponent?.string ?? "file"))
                try fileSystem.syncDirectory(folder)
                try fileSystem.syncDirectory(file.removingLastComponent())
            }
        } catch {
            throw EngineError(file: error, purpose: "what is damaged cannot be moved away")
        }
        return "\(files.count) damaged or unneeded files were moved to \(folder)"
    }

    private func beginAnew() throws(EngineError) -> String {
        let directory = try open()
        let isUnderWay = try isReplacementUnderWay()
        if !isUnderWay {
            let restore = DirectoryRestore(snapshot: snapshotLeft.string, to: made.string) { _ in }
            _ = try restore.run(try restore.check())
        }
        guard let new = try DataDirectory.state(in: made, fileSystem) else {
            throw EngineError(.directoryNotUsable, "\(made): it is gone")
        }
        let name = "replaced-\("\(new.identity.incarnation.value)".prefix(8))"
        try directory.directory.replaceContents(with: made, keepingIn: name)
        discard()
        return "\(path) was made anew of what is left; all that stood there is kept in \(name)"
    }
}
