package import CoreTypes
package import ZooKeeperWire

/// The names below one znode at one zxid. Another thread can list or count them while the tree changes.
///
/// A view holds a reader of the store, the frozen delta, and a copy of the active delta's names. The store may have
/// gained the frozen delta already, which changes nothing, because entries hold absolute values.
// Safe to share: one thread creates a view, and one other thread then uses it.
package final class SubtreeView: @unchecked Sendable {
    /// An entry of the active delta. Its name is in `names`, in the form of `DeltaEntry.name`.
    private struct Change {
        var parent: NodeID
        var id: NodeID
        var name: Range<Int>
        var childCount: UInt32
        var keyNameByteCount: UInt16
        var isRemoved: Bool
    }

    private let operation: OpCode
    private let top: Znode
    private let base: any ZnodeBase
    private let reader: any ZnodeBaseReader
    private let frozen: Delta?
    private let firstNodeNotInBase: NodeID
    private let hidden: HiddenOwners
    private var changes: [Change] = []
    private let names = ByteBuilder()

    /// A request is large if it visits more znodes than this, which takes about a millisecond.
    package static let znodeCountMin = 4_096

    /// Whether a request is a list or count that a view can answer, and is large.
    package static func isNeeded(for operation: OpCode, path: RawSpan, _ tree: inout ZnodeTree) -> Bool {
        guard let node = try? tree.znode(at: path) else { return false }
        // A list also visits the rows of deleted children, until a checkpoint has removed them.
        let frozenCount = Int(tree.frozen?.table.children(of: node.id).count ?? 0)
        if tree.large.cleanup.rowCount(below: node) + frozenCount > 16 * znodeCountMin { return true }
        guard operation == .getAllChildrenNumber else { return node.childCount > znodeCountMin }
        return (try? tree.countBelow(node, limit: znodeCountMin)) ?? 0 > znodeCountMin
    }

    /// - Parameter operation: `getChildren`, `getChildren2` or `getAllChildrenNumber`.
    /// - Complexity: O(entries of the active delta), which the checkpoints bound.
    package init(for operation: OpCode, path: RawSpan, identities: RawSpan, _ tree: inout ZnodeTree) throws(TreeFailure)
    {
        self.operation = operation
        top = try tree.readable(path, identities, wantsData: false).node
        do throws(StorageFault) { reader = try tree.makeReader() } catch { throw .fault(error) }
        base = tree.base
        frozen = tree.frozen
        hidden = tree.large.cleanup.hidden
        firstNodeNotInBase = tree.firstNodeNotInBase
        var changes: [Change] = []
        func copy(_ entry: DeltaEntry) {
            changes.append(
                Change(
                    parent: entry.parent, id: entry.node.id, name: names.count..<names.count + entry.name.count,
                    childCount: entry.node.childCount, keyNameByteCount: entry.keyNameByteCount,
                    isRemoved: tree.isDeleted(entry)))
            unsafe names.append(RawSpan(entry.name))
        }
        if operation == .getAllChildrenNumber {
            changes.reserveCapacity(tree.active.count)
            for number in 0..<tree.active.entryLimit {
                let entry = tree.active[DeltaIndex(rawValue: number)]
                if !entry.flags.contains(.free) { copy(entry) }
            }
        } else {
            var index = tree.active.children(of: top.id).first
            while !index.isNone {
                copy(tree.active[index])
                index = tree.active[index].next
            }
        }
        self.changes = changes
    }

    /// Appends the body of the reply.
    package func answer(into bytes: ByteBuilder) throws(TreeFailure) {
        var table = DeltaTable()
        let names = names
        for change in changes.reversed() {
            let name = names.bytes.extracting(change.name)
            let keyName = name.extracting(first: Int(change.keyNameByteCount))
            var node = Znode.empty
            (node.id, node.childCount) = (change.id, change.childCount)
            _ = table.insert(
                node, parent: change.parent, keyName: keyName, nameHash: hash64(keyName),
                longName: name.extracting(droppingFirst: keyName.byteCount), flags: change.isRemoved ? .removed : [])
        }
        var tree = ZnodeTree(names: table, frozen, reader, firstNodeNotInBase: firstNodeNotInBase, base: base)
        tree.large.cleanup = EphemeralCleanup(hiding: hidden)
        if operation == .getAllChildrenNumber {
            bytes.append(bigEndian: Int32(clamping: try tree.countBelow(top, limit: .max)))
        } else {
            try tree.appendChildren(of: top, withStat: operation == .getChildren2, to: bytes)
        }
    }
}
