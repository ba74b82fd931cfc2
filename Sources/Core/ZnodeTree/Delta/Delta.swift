import CoreTypes

/// A frozen delta: an immutable set of the znodes and system rows that changed between two checkpoints.
///
/// All values are absolute, so writing a delta is idempotent.
// A delta is immutable after `init`, so any number of threads may read it.
package final class Delta: @unchecked Sendable {
    let table: DeltaTable

    /// The metadata row of the checkpoint that writes this delta. After that checkpoint, the store contains every slot
    /// through `meta.appliedSlot`.
    package let meta: MetaRow

    init(_ table: consuming DeltaTable, meta: MetaRow) {
        self.table = table
        self.meta = meta
    }

    /// The number of znodes and deletions.
    package var count: Int { table.count }

    /// The approximate memory use.
    package var byteCount: Int { table.byteCount }

    /// The approximate size of the changed rows and their data. O(n).
    package var rowByteCount: Int {
        (0..<table.entryLimit).reduce(64 * table.systemRows.entries.count) { total, number in
            let entry = table[DeltaIndex(rawValue: number)]
            guard entry.flags.contains(.changed) else { return total }
            let contents = bytes(entry.longName).byteCount + bytes(entry.acl).byteCount + bytes(entry.data).byteCount
            return total + 8 + bytes(entry.keyName).byteCount + (entry.isRemoved ? 0 : 40 + contents)
        }
    }

    /// The bytes that `run` points to, which must be in this delta's arena.
    @_lifetime(borrow self)
    func bytes(_ run: ByteRun) -> RawSpan { unsafe _overrideLifetime(RawSpan(run), borrowing: self) }

    /// Calls `body` with all changed rows of znodes in key order, encoded on the fly; the spans are valid during the call only.
    /// Only `largeData` stays valid for as long as the delta exists.
    ///
    /// - Complexity: O(n log n) in the number of entries, once for the sort.
    package func forEachRow<Failure: Error>(
        _ body: (borrowing DeltaRow) throws(Failure) -> Void
    ) throws(Failure) {
        let key = ByteBuilder(capacity: ZnodeKey.byteCountMax)
        var scratch = RowScratch()
        let order = sortedIndexes()
        for (position, index) in order.enumerated() {
            table.prefetch(after: position, in: order)
            let entry = table[index]
            key.removeAll()
            ZnodeKey.append(parent: entry.parent, keyName: bytes(entry.keyName), to: key)
            if entry.isRemoved {
                let none = bytes(.empty)
                try body(
                    DeltaRow(
                        key: key.bytes, value: none, isRemoved: true, node: entry.node.id, largeDataChange: .none,
                        largeData: none, replacesLargeRow: entry.flags.contains(.largeBelow)))
                continue
            }
            let isLarge = ZnodeRow.isLarge(dataByteCount: Int(entry.node.dataByteCount))
            let checksum = ZnodeRow.encode(
                key: key.bytes, node: entry.node, longName: bytes(entry.longName),
                acl: bytes(entry.acl), data: bytes(isLarge ? .empty : entry.data),
                dataHash: entry.dataHash, into: &scratch)
            invariant(
                checksum == entry.checksum, "the row of node \(entry.node.id.rawValue) is not the one in the digest")
            let change: DeltaRow.LargeData =
                !isLarge ? .none : entry.flags.contains(.dataBelow) ? .unchanged : .replaced
            try body(
                DeltaRow(
                    key: key.bytes, value: scratch.bytes, isRemoved: false, node: entry.node.id,
                    largeDataChange: change, largeData: bytes(change == .replaced ? entry.data : .empty),
                    replacesLargeRow: entry.flags.contains(.largeBelow)))
        }
    }

    /// Calls `body` with all system rows in key order; the value is empty for a removal. The spans are valid during the
    /// call only.
    package func forEachSystemRow<Failure: Error>(
        _ body: (_ key: RawSpan, _ value: RawSpan, _ isRemoved: Bool) throws(Failure) -> Void
    ) throws(Failure) {
        let entries = table.systemRows.entries
        let order = entries.indices.sorted { left, right in
            bytes(entries[left].key).precedes(bytes(entries[right].key))
        }
        for index in order {
            let entry = entries[index]
            try body(bytes(entry.key), bytes(entry.value), entry.isRemoved)
        }
    }

    /// An entry's sort key: its parent, then the first 16 bytes of its name, which distinguish most names.
    private struct SortKey {
        var parent: UInt64
        var prefix: UInt64
        var afterPrefix: UInt64
        var index: DeltaIndex
    }

    private func sortedIndexes() -> [DeltaIndex] {
        var keys: [SortKey] = []
        keys.reserveCapacity(table.count)
        for number in 0..<table.entryLimit {
            let index = DeltaIndex(rawValue: number)
            guard table[index].flags.contains(.changed) else { continue }
            let name = bytes(table[index].keyName)
            keys.append(
                SortKey(
                    parent: table[index].parent.rawValue, prefix: name.sortingWord,
                    afterPrefix: name.extracting(droppingFirst: min(8, name.byteCount)).sortingWord, index: index
                ))
        }
        keys.sort { left, right in
            if left.parent != right.parent { return left.parent < right.parent }
            if left.prefix != right.prefix { return left.prefix < right.prefix }
            if left.afterPrefix != right.afterPrefix { return left.afterPrefix < right.afterPrefix }
            return bytes(table[left.index].keyName).precedes(bytes(table[right.index].keyName))
        }
        return keys.map(\.index)
    }
}

extension RawSpan {
    /// The first eight bytes, padded with zeros, as an integer with the same sort order.
    fileprivate var sortingWord: UInt64 {
        if byteCount >= 8 { return integer(bigEndianAt: 0) }
        var prefix: UInt64 = 0
        for offset in 0..<byteCount { prefix |= UInt64(byte(at: offset)) << UInt64(56 - 8 * offset) }
        return prefix
    }
}
