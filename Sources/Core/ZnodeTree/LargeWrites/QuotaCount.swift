internal import CoreTypes
internal import ZooKeeperWire

/// The initial count of a quota, taken in steps while the subtree changes.
///
/// Writes to znodes that the walk has passed adjust its usage, and the walk sees the effect of all other writes when it
/// gets there. Any access to the quota's `zookeeper_stats` znode needs the complete count.
struct QuotaCount {
    /// The quota's znodes in the active delta, which is not frozen during a count.
    let limits: DeltaIndex
    let stats: DeltaIndex
    /// The command that created the quota.
    let zxid: Zxid
    private let statsPath: [UInt8]
    private(set) var walk: SubtreeWalk

    /// The path that the quota applies to.
    var path: [UInt8] { walk.path }

    init(_ walk: SubtreeWalk, limits: DeltaIndex, stats: DeltaIndex, zxid: Zxid) {
        (self.walk, self.limits, self.stats, self.zxid) = (walk, limits, stats, zxid)
        statsPath = Array("/zookeeper/quota".utf8) + walk.path + Array("/zookeeper_stats".utf8)
    }

    /// Whether an operation on `path` can see, change or end the quota's usage.
    func isReached(through path: RawSpan) -> Bool {
        path.byteCount > QuotaName.root.bytes.byteCount && (unsafe statsPath.span.bytes.begins(with: path))
    }

    /// Whether a read of `path` can see the quota's usage.
    func isShown(at path: RawSpan) -> Bool { unsafe statsPath.span.bytes.equals(path) }

    mutating func add(_ change: ZnodeTree.QuotaUsage, isPassed: Bool) { if isPassed { walk.usage += change } }

    /// Visits the next znodes of the tree's count, if it has one. Stores the usage when the walk is complete.
    static func advance(in tree: inout ZnodeTree, stepSize: Int) throws(TreeFailure) {
        guard var count = tree.large.count else { return }
        var budget = stepSize
        guard try count.walk.advance(in: &tree, budget: &budget) else { return tree.large.count = count }
        tree.large.count = nil
        tree.setUsage(count.walk.usage, in: count.stats)
    }
}
