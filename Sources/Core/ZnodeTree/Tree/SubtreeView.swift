internal import CoreTypes
internal import ZooKeeperWire

/// The znodes of a tree at one zxid. Another thread can read them while the tree changes.
///
/// A view holds a reader of the store, the frozen delta, and a copy of the active delta's entries, whose bytes it
/// shares. The store may have gained the frozen delta already, which changes nothing, because entries hold absolute
/// values.
// Safe to share: one thread creates a view, one other thread then reads it, and only then does the first take its lists.
package final class SubtreeView: @unchecked Sendable {
    private let base: any ZnodeBase
    private let reader: any ZnodeBaseReader
    private let frozen: Delta?
    private let firstNodeNotInBase: NodeID
    private let hidden: HiddenOwners
    private let meta: MetaRow
    private let entries: [DeltaEntry]
    private let bytes: ByteArena.Blocks
    /// The child lists that `read` has built.
    private var lists: [ChildList] = []

    /// - Parameter directory: if not empty, the view is valid only for the znode at this path and its children.
    /// - Parameter request: the encoded request that the view will answer.
    /// - Complexity: O(entries of the active delta), which the checkpoints bound.
    package init(of tree: inout ZnodeTree, directory: RawSpan, for request: RawSpan) throws(TreeFailure) {
        if tree.mayNeedQuotaCount(request, enforcesQuotas: false) { try tree.completeQuotaCount() }
        var entries: [DeltaEntry] = []
        if directory.byteCount == 0 {
            entries.reserveCapacity(tree.active.count)
            for number in 0..<tree.active.entryLimit {
                let index = DeltaIndex(rawValue: number)
                if !tree.active[index].flags.contains(.free) { entries.append(tree.active.share(index)) }
            }
        } else {
            entries = try Self.entries(around: directory, &tree)
        }
        do throws(StorageFault) { reader = try tree.makeReader() } catch { throw .fault(error) }
        self.entries = entries
        (base, frozen, firstNodeNotInBase) = (tree.base, tree.frozen, tree.firstNodeNotInBase)
        (hidden, meta, bytes) = (tree.large.cleanup.hidden, tree.meta, tree.active.arena.blocks)
    }

    /// The active delta's entries for a znode, its ancestors and its children.
    private static func entries(around path: RawSpan, _ tree: inout ZnodeTree) throws(TreeFailure) -> [DeltaEntry] {
        guard try tree.find(path) != nil else { throw .refused(.noNode) }
        var (entries, parent, start) = ([DeltaEntry](), path.isRootPath ? NodeID.none : .root, 1)
        repeat {
            let end = path.endOfComponent(at: start)
            let name = tree.nameKey(path.extracting(start..<end))
            let index = tree.active.find(parent: parent, keyName: name.keyName, nameHash: name.hash)
            if !index.isNone { entries.append(tree.active.share(index)) }
            do throws(StorageFault) {
                parent = try tree.look(parent, keyName: name.keyName, nameHash: name.hash, false)?.node.id ?? .none
            } catch {
                throw .fault(error)
            }
            start = end + 1
        } while start < path.byteCount
        var index = tree.active.children(of: parent).first
        entries.reserveCapacity(entries.count + Int(tree.active.children(of: parent).count))
        while !index.isNone {
            entries.append(tree.active.share(index))
            index = tree.active[index].next
        }
        return entries
    }

    /// Calls `body` with a tree that has no sessions, and must only be read.
    package func read<Result>(_ body: (inout ZnodeTree) throws -> Result) rethrows -> Result {
        defer { extendLifetime(bytes) }
        var tree = ZnodeTree(base, reader, meta)
        (tree.frozen, tree.firstNodeNotInBase) = (frozen, firstNodeNotInBase)
        tree.large.cleanup = EphemeralCleanup(hiding: hidden)
        for entry in entries.reversed() {
            let index = unsafe tree.active.insert(
                entry.node, parent: entry.parent, keyName: RawSpan(entry.keyName), nameHash: entry.nameHash,
                longName: RawSpan(entry.longName), flags: entry.flags)
            tree.active[index].acl = entry.acl
            tree.active[index].data = entry.data
        }
        defer { lists = tree.lists.lists }
        return try body(&tree)
    }

    /// Gives the tree the lists that it expects (`CachedLists.expect`). Call it after `read` has returned.
    package func passLists(to tree: inout ZnodeTree) {
        for list in exchange(&lists, with: []) { tree.lists.insert(list) }
    }
}
