internal import CoreTypes

/// The progress of a multi. A very large one pauses after each step, so that other threads can read the tree as it was before.
struct MultiCommit {
    let results = ByteBuilder()
    var nextIndex = 0
    let exceededQuota: QuotaExcess?
    /// Keeps the before-images. Without an open view, the commit does not pause.
    var view: TreeView?

    /// A multi of fewer steps is not worth the before-images.
    static let stepCountMin = 16
}

extension ZnodeTree {
    /// Whether a multi has paused. Until `advance` has completed it, the tree may be read only through views.
    package var isWithinCommand: Bool { large.commit != nil }
}
