internal import CoreTypes
internal import ZooKeeperWire

/// Keeps sibling names that tie in their own order, which their keys lack. The article *ChildLists* has the argument.
///
/// Invariant: a complete group has every name of its tie that any open or later view sees. It may have more.
struct TiedNames {
    final class Group {
        /// Without the prefix of the tie. Nil if they have exceeded the memory limit.
        fileprivate(set) var names: OrderedNames? = OrderedNames()
        /// The key after which the scan continues; nil once the group is complete.
        fileprivate(set) var cursor: [UInt8]?
        /// How often a reader has met a name that its view lacks.
        var missCount = 0

        fileprivate init(prefix: [UInt8]) { cursor = prefix }
    }

    private struct Tie: Equatable {
        let parent: NodeID
        let prefix: [UInt8]

        var hash: UInt64 { unsafe hash64(prefix.span.bytes, seed: parent.rawValue) }
    }

    private var groups = HashTable<Tie, Group>()
    private var byteCount = 0
    var byteCountMax = 64 * 1_048_576

    /// The rows that one call scans.
    private static let stepCount = 512
    private static let groupByteCount = 1_024

    /// Called for each created znode whose name may tie.
    mutating func noteCreation(of name: RawSpan, below parent: NodeID) {
        guard !groups.isEmpty else { return }
        let prefix = [UInt8](copying: name.extracting(first: ChildPage.orderedByteCount))
        let tie = Tie(parent: parent, prefix: prefix)
        guard let group = groups.value(hash: tie.hash, matches: { $0 == tie }), group.names != nil else { return }
        insert([rest(of: name)], into: group)
        // Most of its names may have been deleted, so the next reader scans again.
        if group.names == nil { remove(tie) }
    }

    private mutating func remove(_ tie: Tie) {
        guard let group = groups.remove(hash: tie.hash, matches: { $0 == tie }) else { return }
        byteCount -= (group.names?.byteCount ?? 0) + Self.groupByteCount
    }

    /// Returns the group of a tie, after one more step of its scan if it is incomplete.
    static func group(_ prefix: [UInt8], below parent: Znode, _ tree: inout ZnodeTree) throws(TreeFailure) -> Group {
        let group = tree.tiedNames.usableGroup(Tie(parent: parent.id, prefix: prefix))
        guard let start = group.cursor, group.names != nil else { return group }
        // An older view may see the ephemerals that this one does not.
        let hidden = exchange(&tree.large.cleanup.hidden, with: HiddenOwners())
        defer { tree.large.cleanup.hidden = hidden }
        var bounds = ScanBounds(end: prefix + [.max], skippedCountMax: ViewCursor.countedCountMax)
        var names: [[UInt8]] = []
        var resumeKey: [UInt8]?
        try tree.forEachChild(of: parent, after: start, within: &bounds) { child in
            names.append(rest(of: child.name))
            if names.count == stepCount { resumeKey = [UInt8](copying: child.keyName) }
            return resumeKey == nil
        }
        resumeKey = resumeKey ?? bounds.resumeKey
        let last = resumeKey ?? prefix + [.max]
        for images in tree.views.generations.compactMap(\.images) {
            let order = images.table.order(of: parent.id)
            var cursor = unsafe ChildOrder.Cursor(order, behind: start.span.bytes, in: images.table)
            while let index = cursor.current, unsafe !last.span.bytes.precedes(RawSpan(images.table[index].keyName)) {
                if !images.table[index].isRemoved {
                    unsafe names.append(rest(of: RawSpan(images.table[index].fullName)))
                }
                cursor.advance()
            }
        }
        group.cursor = resumeKey
        tree.tiedNames.insert(names, into: group)
        return group
    }

    /// Starts again once the deleted names have cost readers as much as a scan would.
    private mutating func usableGroup(_ tie: Tie) -> Group {
        if let group = groups.value(hash: tie.hash, matches: { $0 == tie }) {
            guard let names = group.names, group.missCount > names.count + Self.stepCount else { return group }
            remove(tie)
        }
        let group = Group(prefix: tie.prefix)
        groups.insert(hash: tie.hash, key: tie, value: group)
        byteCount += Self.groupByteCount
        return group
    }

    private mutating func insert(_ names: [[UInt8]], into group: Group) {
        byteCount -= group.names?.byteCount ?? 0
        for name in names { group.names?.insert(name) }
        let own = group.names?.byteCount ?? 0
        byteCount += own
        guard byteCount > byteCountMax else { return }
        // A scan is never displaced, so that the readers of several ties cannot restart each other forever.
        var displaced: [Tie] = []
        groups.forEach { tie, other in
            if other !== group, other.cursor == nil || other.names == nil { displaced.append(tie) }
        }
        for tie in displaced { remove(tie) }
        if byteCount > byteCountMax {
            group.names = nil
            byteCount -= own
        }
    }
}

private func rest(of name: RawSpan) -> [UInt8] {
    [UInt8](copying: name.extracting(droppingFirst: ChildPage.orderedByteCount))
}
