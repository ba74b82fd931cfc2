internal import CoreTypes
internal import DurableLog
package import ReplicaEngine
internal import ZnodeStore
internal import ZnodeTree

/// Finishes an offline rebuild. The rebuilt store is as old as its snapshot, and still holds the znodes that were
/// deleted since.
package enum StoreCatchUp {
    /// Applies the log to a directory's store, and compacts it. Each step is a durable checkpoint, as on a server.
    ///
    /// - Returns: the size of the store.
    package static func run(_ directory: StoppedDirectory) throws(EngineError) -> Int {
        let store = try directory.openStoreForCheckpoints()
        try applyLog(
            to: try StoppedTree(directory, store, isScratch: true), isStandalone: directory.state.policy == .alone)
        return try EngineError.ofStore { () throws(StoreError) in
            while true {
                if let report = try store.maintain(compacts: true) { return report.byteCount }
            }
        }
    }

    private static func applyLog(to tree: StoppedTree, isStandalone: Bool) throws(EngineError) {
        guard let log = tree.log?.recovered, !log.mayMissRecords else { return }
        // A cluster member's store may hold only slots that consensus knows to be chosen.
        let last = isStandalone ? log.highestSlot : log.chosenThrough
        tree.output.keepsEvents = false
        while tree.tree.appliedSlot < last, try tree.applyNext() != nil {
            try tree.writeCheckpointIfLarge(after: tree.output.results.count)
        }
        try tree.writeCheckpoint()
    }
}
