internal import CoreTypes
package import ReplicaDirectory
package import SystemPackage

/// A closed, temporary store with a directory's state at a point in time. A restore moves it into place, which saves
/// writing a snapshot and loading it again.
package struct PointInTimeStore: Sendable {
    package let contents: PointInTimeSnapshot.Written
    private let scratch: ScratchDirectory

    package var folder: FilePath { scratch.path }

    /// - Parameter onStep: called with a description of each step before it starts.
    package init(_ state: PointInTimeTree, in scratch: ScratchDirectory, onStep: (String) -> Void) throws(EngineError) {
        var state = state
        state.keepsStore = true
        let tree = try state.build(in: scratch, onStep: onStep)
        try tree.writeCheckpoint()
        contents = PointInTimeSnapshot.Written(tree, state)
        self.scratch = scratch
    }
}
