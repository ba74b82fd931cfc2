internal import CoreTypes
internal import DurableLog
internal import PosixIO
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
internal import ZnodeTree

/// Rebuilds a data directory's checkpoint from a snapshot and the later transaction log, and compares the result with
/// the store. A match shows that the snapshot, the log and the store are consistent with each other.
package struct ReplayCheck {
    private let directory: StoppedDirectory
    private let scratch: FilePath

    /// - Parameter scratch: the path prefix of the temporary second store.
    package init(_ directory: StoppedDirectory, scratch: FilePath) {
        self.directory = directory
        self.scratch = scratch
    }

    /// - Parameter onStep: called with a description of each step before it starts.
    /// - Returns: whether the check passed, and a description of the comparison.
    package func run(onStep: (String) -> Void) throws(EngineError) -> (isWhole: Bool, text: String) {
        guard directory.hasLog else { return (true, "the directory was never started, so there is no log") }
        let own = try directory.openTree()
        let checkpoint = own.checkpointSlot
        guard checkpoint > .none else { return (true, "there is no checkpoint yet") }
        let place = try ScratchDirectory(scratch)
        let start = try begin(in: place, before: checkpoint, onStep)
        guard let again = start.tree else {
            return (
                true,
                "there is no snapshot at or before the checkpoint, and the log does not reach back to the first slot"
            )
        }
        let first = again.log?.recovered.accepted.first?.slot ?? checkpoint.next
        guard again.tree.appliedSlot >= checkpoint || first <= again.tree.appliedSlot.next else {
            return (true, "the log does not reach back to \(start.name)")
        }
        onStep("applying the log")
        guard try again.apply(through: checkpoint) else {
            return (false, "the log has no intact record for slot \(again.slotToRead.rawValue)")
        }
        let (left, right) = (RestoredBase(of: &own.tree), RestoredBase(of: &again.tree))
        let source = "\(start.name) and the log after it"
        guard left == right else {
            return (false, "the store does not match \(source): its digest is \(left.text) instead of \(right.text)")
        }
        return (true, "\(source) reproduce the store's state at slot \(checkpoint.rawValue): digest \(left.text)")
    }

    private func begin(
        in place: ScratchDirectory, before checkpoint: Slot, _ onStep: (String) -> Void
    ) throws(EngineError) -> (tree: StoppedTree?, name: String) {
        let snapshots = SnapshotDirectory(directory.directory.snapshotPath, fileSystem: directory.directory.fileSystem)
        let slots = try EngineError.ofSnapshots { () throws(SnapshotError) in try snapshots.slots() }
        if let slot = slots.first(where: { $0 <= checkpoint }) {
            let path = snapshots.path(of: slot)
            onStep("reading \(path)")
            return (try StoppedTree(directory, from: path, in: place), "\(path)")
        }
        let log = try directory.openLog(firstSlotNeeded: Slot(rawValue: 1), segmentCountMax: OwnLog.segmentCountMin)
        guard log.recovered.accepted.first?.slot == Slot(rawValue: 1) else { return (nil, "") }
        let store = try StoppedTree.openStore(in: place.path, isReadOnly: false)
        return (try StoppedTree(directory, store, isScratch: true), "an empty store")
    }
}
