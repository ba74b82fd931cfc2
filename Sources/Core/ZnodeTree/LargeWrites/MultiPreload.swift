internal import CoreTypes
internal import ZooKeeperWire

/// Does the lookups of a large multi in steps. Afterwards the active delta has an entry for each path of the multi outside
/// `/zookeeper` whose parent exists, even if the znode does not.
struct MultiPreload {
    let operations: [MultiOperation]
    private var loadedCount = 0
    /// About the memory that the before-images of the multi take; nil if it deletes subtrees.
    private(set) var imageByteCount: Int? = 0

    private static let byteCountPerImage = 256

    init(_ operations: [MultiOperation]) { self.operations = operations }

    var isComplete: Bool { loadedCount == operations.count }

    /// A step is short, because it waits while the disk reads all of its missing pages in parallel.
    mutating func advance(_ body: RawSpan, in tree: inout ZnodeTree) {
        let step = operations[loadedCount...].prefix(max(tree.large.stepSize / 4, 1))
        loadedCount += step.count
        var lookahead = Lookahead()
        for operation in step { lookahead.add(operation.kind, body: operation.request(in: body), &tree) }
        lookahead.finish(&tree)?.load(with: tree.reader)
        // The multi itself reports a read fault, unless it fails earlier.
        var recent: RecentParent?
        for operation in step {
            let byteCount = (try? Self.load(operation.request(in: body), &recent, &tree)) ?? 0
            imageByteCount? += Self.byteCountPerImage + byteCount
            if operation.write == .removeRecursive { imageByteCount = nil }
        }
    }

    /// Returns the size of the znode's name and data.
    private static func load(_ request: RawSpan, _ recent: inout RecentParent?, _ tree: inout ZnodeTree)
        throws(TreeFailure) -> Int
    {
        var reader = JuteReader(request)
        // A lookup of a system path could complete a quota count in one piece.
        guard let path = try? reader.requiredString(), !path.isSystemPath, let parts = PathParts(path),
            parts.isReachable, !path.isRootPath
        else { return 0 }
        if recent.map({ parts.parent.equals($0.path) }) != true {
            recent = try tree.existing(parts.parent).map { unsafe RecentParent(path: ByteRun(parts.parent), index: $0) }
        }
        guard let parent = recent?.index else { return 0 }
        let index = try tree.childRememberingAbsence(parts.name, of: tree.active[parent].node.id)
        return parts.name.byteCount + (index.isNone ? 0 : Int(tree.active[index].node.dataByteCount))
    }
}
