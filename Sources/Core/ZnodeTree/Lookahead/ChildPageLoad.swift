internal import CoreTypes
package import ZooKeeperWire

/// Brings one page of a znode's children into the page cache. Only `init` needs the tree.
package struct ChildPageLoad {
    private let parent: NodeID
    private var range: ChildRange
    /// The first child, if the tree has cached it because deleted children precede it.
    private let head: [UInt8]?
    /// The page's names, if they are cached. A scan could have to skip many tombstones.
    private var names: [[UInt8]]?

    /// Returns nil if the store has no child of this znode.
    package init?(of path: RawSpan, _ range: ChildRange, in tree: inout ZnodeTree) {
        guard range.limit > 0, let node = try? tree.znode(at: path), node.childCount > 0,
            node.id < tree.firstNodeNotInBase
        else { return nil }
        (parent, self.range) = (node.id, range)
        head = range.after == nil && !range.isDescending ? tree.heads.head(of: node.id) : nil
        self.range.limit = min(range.limit, LookupList.childCountMax)
        guard node.isMostlyDeleted else { return }
        names = CachedLists.forPage(of: node, &tree)?.names(in: self.range)
    }

    /// Waits for the disk. Faults are ignored, because the read that follows hits the same fault and reports it.
    package func load(with reader: any ZnodeBaseReader) {
        if let names {
            var rows = LookupList()
            for name in names { unsafe rows.add(parent: parent, name: name.span.bytes, rest: RawSpan(), .row) }
            rows.load(with: reader)
        }
        guard let keyNames = names ?? (try? loadRows(reader)), range.detail == .data, !keyNames.isEmpty else { return }
        var values = LookupList()
        for keyName in keyNames { unsafe values.add(parent: parent, name: keyName.span.bytes, rest: RawSpan(), .data) }
        reader.probe(&values)
        let buffer = ZnodeBuffer()
        var byteCount = 0
        for (keyName, lookup) in zip(keyNames, values.lookups)
        where lookup.coldPage != nil && byteCount < ViewCursor.pageByteCountMax {
            _ = unsafe try? reader.read(
                parent: parent, keyName: keyName.span.bytes, includingLargeData: true, into: buffer)
            byteCount += buffer.data.byteCount
        }
    }

    /// Returns the keys of the children that may have large values, in the page's order.
    private func loadRows(_ reader: any ZnodeBaseReader) throws(StorageFault) -> [[UInt8]] {
        guard !range.isDescending else {
            let keyNames = try reader.lastKeyNames(of: parent, before: range.before, count: range.limit)
            guard range.detail == .data else { return [] }
            return Array(
                keyNames.filter(range.contains).sorted { $1.lexicographicallyPrecedes($0) }.prefix(range.limit))
        }
        var keyNames = head.map { [$0] } ?? []
        var count = keyNames.count
        let (start, end) = (range.after ?? head ?? [], range.before ?? [])
        unsafe try reader.forEachChild(of: parent, after: start.span.bytes) { keyName, value in
            guard count < range.limit, unsafe range.before == nil || keyName.precedes(end.span.bytes) else {
                return false
            }
            if ZnodeRow.hasLargeData(value: value) { keyNames.append([UInt8](copying: keyName)) }
            count += 1
            return true
        }
        return keyNames
    }
}
