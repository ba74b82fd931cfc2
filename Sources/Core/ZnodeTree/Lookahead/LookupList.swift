package import CoreTypes

/// The store rows that upcoming requests will read.
// Safe to share: another thread gets only a copy (`coldLookups`), whose bytes no longer change once that thread reads them.
package struct LookupList: @unchecked Sendable {
    /// The part of a znode that a request reads.
    package enum Need: Sendable { case row, data, children }

    package struct Lookup: Sendable {
        /// The position of the row's key in `bytes`.
        package var key: Range<Int>
        /// If the row is that of an ancestor: the size of the rest of the path, which follows the key.
        package var restByteCount: Int
        package var need: Need
        /// Set by `ZnodeBaseReader.probe`: the first page that the lookup needs and the page cache lacks.
        package var coldPage: Int?
        /// Set by `ZnodeBaseReader.probe`: whether a cached leaf page holds a row with this key.
        package var isFound = false
        /// Set by `ZnodeBaseReader.probe`: whether reading that row, with its `need`, touches no further page.
        package var isComplete = false
    }

    package let bytes = ByteBuilder(capacity: 256)
    package var lookups: [Lookup] = []

    /// The number of children whose pages are loaded for one lookup.
    static let childCountMax = 4_096

    package init() {}

    mutating func removeAll() {
        bytes.removeAll()
        lookups.removeAll(keepingCapacity: true)
    }

    package mutating func add(parent: NodeID, name: RawSpan, rest: RawSpan, _ need: Need) {
        let start = bytes.count
        bytes.append(bigEndian: parent.rawValue)
        ZnodeKey.appendKeyName(of: name, to: bytes)
        lookups.append(Lookup(key: start..<bytes.count, restByteCount: rest.byteCount, need: need))
        if !rest.isEmpty { bytes.append(rest) }
    }

    package mutating func add(contentsOf other: LookupList) {
        let (start, added) = (bytes.count, other.bytes)
        bytes.append(added.bytes)
        for var lookup in other.lookups {
            lookup.key = start + lookup.key.lowerBound..<start + lookup.key.upperBound
            lookups.append(lookup)
        }
    }

    /// A copy of the lookups that would wait for the disk, or nil if there are none.
    var coldLookups: LookupList? {
        guard lookups.contains(where: { $0.coldPage != nil }) else { return nil }
        var cold = LookupList()
        cold.bytes.append(bytes.bytes)
        cold.lookups = lookups.filter { $0.coldPage != nil }
        return cold
    }

    /// Lets the tree's reader find the rows, so that the reads that follow need no search.
    package mutating func probe(in tree: inout ZnodeTree) { tree.reader.probe(&self) }

    /// Reads the rows from the newest state of the store, to bring their pages into the page cache. This waits for the
    /// disk. Faults are ignored, because the request hits the same fault and reports it.
    package func load(with reader: any ZnodeBaseReader) {
        let buffer = ZnodeBuffer()
        var level = self
        while !level.lookups.isEmpty {
            reader.loadPages(of: &level)
            var below = LookupList()
            for lookup in level.lookups where !lookup.isComplete || lookup.restByteCount > 0 {
                try? level.read(lookup, reader, buffer, &below)
            }
            level = below
        }
    }

    /// - Parameter below: receives the lookup of the path's next component, if there is one.
    private func read(
        _ lookup: Lookup, _ reader: any ZnodeBaseReader, _ buffer: ZnodeBuffer, _ below: inout LookupList
    ) throws(StorageFault) {
        let bytes = bytes
        let key = bytes.bytes.extracting(lookup.key)
        let rest = bytes.bytes.extracting(lookup.key.upperBound..<lookup.key.upperBound + lookup.restByteCount)
        let exists = try reader.read(
            parent: ZnodeKey.parent(of: key) ?? .none, keyName: key.extracting(droppingFirst: 8),
            includingLargeData: rest.isEmpty && lookup.need == .data, into: buffer)
        guard exists else { return }
        let parent = buffer.node.id
        guard rest.isEmpty else {
            let end = rest.endOfComponent(at: 1)
            return below.add(
                parent: parent, name: rest.extracting(1..<end), rest: rest.extracting(droppingFirst: end), lookup.need)
        }
        guard lookup.need == .children else { return }
        var count = 0
        try reader.forEachChild(of: parent, after: RawSpan()) { _, _ in
            count += 1
            return count < Self.childCountMax
        }
    }
}
