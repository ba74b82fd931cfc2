internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import ReplicaDirectory
internal import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// What a rebuild or a repair step has done.
package struct RepairReport {
    /// The lines for the operator.
    package var lines: [String]
    /// Whether a write now has another result than its client received.
    package var hasChangedResults = false
}

/// Applies the log to a rebuilt store, and compares the results with the journal.
final class RebuildReplay {
    private var comparison: JournalComparison?
    private var isComplete = false
    private var journalNotice: String?

    /// - Parameter stopsWithJournal: leaves the slots that the journal lacks to the next start, which records them. The
    ///   change feed then has no gap.
    func run(in directory: StoppedDirectory, stopsWithJournal: Bool = false) throws(EngineError) -> ZnodeStore {
        let store = try directory.openStoreForCheckpoints()
        let tree = try StoppedTree(directory, store, isScratch: true)
        guard let log = tree.log?.recovered, !log.mayMissRecords else { return store }
        let folder = JournalFolder(directory.directory, directory.state.identity.incarnation)
        let comparison = JournalComparison(folder, after: tree.checkpointSlot)
        self.comparison = comparison
        // A cluster member's store may hold only slots that consensus knows to be chosen.
        var last = directory.state.policy == .alone ? log.highestSlot : log.chosenThrough
        if stopsWithJournal { last = min(last, comparison.lastSlot) }
        tree.output.keepsEvents = false
        try tree.apply(through: last) { _ in
            let proposal = tree.proposal
            comparison.compare(tree.tree.appliedSlot, proposal: proposal.bytes, tree.output)
        }
        isComplete = tree.tree.appliedSlot >= comparison.lastSlot
        try tree.writeCheckpoint()
        if let slot = comparison.differingSlot { setJournalAside(in: directory.directory, differingAt: slot) }
        return store
    }

    func report(after rebuild: RebuildReport, notices: [String]) -> RepairReport {
        var rebuild = rebuild
        rebuild.isConfirmed = isComplete
        var lines = notices + (comparison?.report(after: rebuild) ?? [rebuild.description])
        if !isComplete { lines[notices.count] += "; not all results were compared with the journal" }
        if let journalNotice { lines.append(journalNotice) }
        return RepairReport(lines: lines, hasChangedResults: comparison?.differingSlot != nil)
    }

    /// The change feed must not serve changes that the tree no longer has.
    private func setJournalAside(in directory: DataDirectory, differingAt slot: Slot) {
        let aside = directory.path.appending("journal.differs-\(slot.rawValue)")
        do throws(FileError) {
            try directory.fileSystem.rename(directory.path.appending(entry: .journal), to: aside)
            try directory.fileSystem.syncDirectory(directory.path)
            journalNotice = "the old journal is kept as \(aside)"
        } catch {
            journalNotice = "cannot move the old journal aside: \(error); remove it before the next start"
        }
    }
}
