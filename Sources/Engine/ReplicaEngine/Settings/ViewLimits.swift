internal import CoreTypes
internal import PosixIO
package import ZnodeTree

/// The bounds on read views. `ReplicaEngine.tick` ends the views that are too old.
package struct ViewLimits: Sendable {
    package var lifetimeMilliseconds: UInt64 = 60_000
    /// The memory for the before-images of all views.
    package var byteCountMax = 64 * 1_048_576

    package init() {}

    /// Opens a view whose lifetime starts now.
    package func open(in tree: inout ZnodeTree) -> TreeView {
        tree.openView(until: deadline, byteCountMax: byteCountMax)
    }

    var deadline: Tick { MonotonicClock.tick.adding(milliseconds: lifetimeMilliseconds) }
}
