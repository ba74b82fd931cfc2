internal import DirectoryTools
internal import ReplicaDirectory
internal import ZnodeTree

/// The usage of each quota in a tree under construction. ZooKeeper updates `zookeeper_stats` without a transaction, so
/// the imported value depends on the age of the snapshot.
struct QuotaTally {
    private typealias Usage = (nodeCount: Int64, byteCount: Int64)

    private static let prefix = Array("/zookeeper/quota".utf8)
    private static let suffix = Array("/zookeeper_stats".utf8)

    /// By the path that the quota covers.
    private var usages: [[UInt8]: Usage] = [:]
    private var uncounted: Set<[UInt8]> = []

    /// Whether `write` supplies this znode's data. Until then it is empty, so that copies can be compared.
    static func isUsage(_ path: [UInt8]) -> Bool {
        path.count > prefix.count + suffix.count && path.starts(with: prefix) && path[prefix.count] == suffix[0]
            && path.suffix(suffix.count).elementsEqual(suffix)
    }

    /// - Parameter sign: 1 to add a znode, -1 to remove it.
    mutating func count(_ path: [UInt8], byteCount: Int, sign: Int64) {
        if Self.isUsage(path) {
            let covered = Array(path.dropFirst(Self.prefix.count).dropLast(Self.suffix.count))
            usages[covered] = nil
            if sign > 0 {
                uncounted.insert(covered)
            } else {
                uncounted.remove(covered)
            }
        }
        var ancestor = path
        while !usages.isEmpty, ancestor.count > 1 {
            if let old = usages[ancestor] {
                usages[ancestor] = (old.nodeCount + sign, old.byteCount + sign * Int64(byteCount))
            }
            ancestor = ancestor.parentPath
        }
    }

    /// Walks the subtrees of the quotas that have appeared since the last call.
    mutating func countNewQuotas(in tree: StoppedTree) throws(EngineError) {
        while let covered = uncounted.popFirst() {
            var usage: Usage = (0, 0)
            var walk = try tree.znode(at: covered) == nil ? nil : try ZnodeWalk(tree, from: covered)
            while let place = try walk?.next() {
                usage = (usage.nodeCount + 1, usage.byteCount + Int64(max(place.node.dataByteCount, 0)))
            }
            usages[covered] = usage
        }
    }

    mutating func write(to imported: ImportedTree) throws(EngineError) {
        try countNewQuotas(in: imported.stored)
        for (covered, usage) in usages {
            let path = Self.prefix + covered + Self.suffix
            try imported.changing { tree throws(TreeFailure) in
                unsafe try tree.importUsage(path.span.bytes, nodeCount: usage.nodeCount, byteCount: usage.byteCount)
            }
        }
    }
}
