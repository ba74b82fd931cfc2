import CoreTypes
package import ZnodeTree
import ZooKeeperWire

/// An in-memory model of the store that keeps rows in sorted arrays, for tests and simulation.
///
/// A checkpoint builds a new state from the old state and the delta, so a reader keeps its state until it is renewed.
// Only one thread at a time, that of the test or the simulator, uses the base and its readers.
package final class ModelZnodeBase: ZnodeBase, @unchecked Sendable {
    /// A set of rows, sorted by key.
    struct State {
        var rows: [Row]
        var systemRows: [Row]
        /// Large data by node id, sorted.
        let largeData: [(node: NodeID, bytes: [UInt8])]

        /// The index of the first row whose key is not less than `key`.
        func lowerBound(_ rows: [Row], _ key: [UInt8]) -> Int {
            rows.sortedSuffix { !$0.key.lexicographicallyPrecedes(key) }.startIndex
        }
    }

    /// A key and its value.
    package struct Row: Equatable, Sendable {
        package var key: [UInt8]
        package var value: [UInt8]

        package init(key: [UInt8], value: [UInt8]) {
            self.key = key
            self.value = value
        }
    }

    private(set) var state = State(rows: [], systemRows: [], largeData: [])

    /// The number of reads that succeed before reads throw a fault, or nil for no faults. Tests use it to inject
    /// faults.
    package var readsBeforeFault: Int?
    /// Whether every fourth lookup reports that its page is not in the page cache.
    package var missesPages = false

    /// If true, checkpoints into this base fail until its rows are replaced.
    package var isCorrupt = false

    package init() {}

    /// A base of rows that are sorted by key.
    package convenience init(
        rows: [Row], systemRows: [Row], largeData: [(node: NodeID, bytes: [UInt8])]
    ) {
        self.init()
        state = State(rows: rows, systemRows: systemRows, largeData: largeData)
    }

    /// Replaces all rows with those of `other`. Existing readers keep the old rows until they are renewed.
    package func replace(with other: ModelZnodeBase) { (state, isCorrupt) = (other.state, false) }

    /// Returns an independent copy of this base.
    package func copy() -> ModelZnodeBase {
        let base = ModelZnodeBase()
        base.state = state
        return base
    }

    package func makeReader() -> any ZnodeBaseReader { ModelZnodeBaseReader(self) }

    /// All rows of znodes in key order.
    package var rows: [Row] { state.rows }

    /// All system rows in key order.
    package var systemRows: [Row] { state.systemRows }

    /// The data that is stored outside the rows, by node ID.
    package var largeData: [(node: NodeID, bytes: [UInt8])] { state.largeData }

    /// How many znodes have data outside of their row.
    package var largeDataCount: Int { state.largeData.count }

    /// Flips a bit in a row's value, to test that corruption is detected.
    package func damage(rowAt index: Int, flippingBitOf offset: Int) {
        state.rows[index].value[offset] ^= 1
    }

    /// Removes a row, to test that a listing of children detects the loss.
    package func removeRow(at index: Int) {
        state.rows.remove(at: index)
    }

    /// Removes a system row, to test that the loss is detected.
    package func removeSystemRow(_ key: [UInt8]) {
        state.systemRows.removeAll { $0.key == key }
    }

    /// Writes a frozen delta to the base atomically.
    package func writeCheckpoint(_ delta: Delta) {
        var changes: [(key: [UInt8], value: [UInt8]?)] = []
        var largeData = state.largeData
        delta.forEachRow { row in
            let key = [UInt8](copying: row.key)
            dropLargeData(below: key, row.node, row.largeDataChange, from: &largeData)
            if row.largeDataChange == .replaced {
                largeData.append((row.node, [UInt8](copying: row.largeData)))
            }
            changes.append((key, row.isRemoved ? nil : [UInt8](copying: row.value)))
        }
        largeData.sort { $0.node < $1.node }
        var systemChanges: [(key: [UInt8], value: [UInt8]?)] = []
        delta.forEachSystemRow { key, value, isRemoved in
            systemChanges.append(([UInt8](copying: key), isRemoved ? nil : [UInt8](copying: value)))
        }
        state = State(
            rows: ModelZnodeBase.merge(state.rows, changes),
            systemRows: ModelZnodeBase.merge(state.systemRows, systemChanges), largeData: largeData)
    }

    /// Removes the large data of the row that a change replaces, unless the change keeps it.
    private func dropLargeData(
        below key: [UInt8], _ node: NodeID, _ change: DeltaRow.LargeData,
        from largeData: inout [(node: NodeID, bytes: [UInt8])]
    ) {
        let index = state.lowerBound(state.rows, key)
        guard index < state.rows.count, state.rows[index].key == key else { return }
        let value = state.rows[index].value
        guard let old = unsafe try? ZnodeRow.peek(value: value.span.bytes), old.largeData != nil else { return }
        if change == .unchanged {
            invariant(old.id == node, "unchanged large data belongs to another znode")
            return
        }
        largeData.removeAll { $0.node == old.id }
    }

    /// Merges sorted changes into sorted rows.
    private static func merge(_ rows: [Row], _ changes: [(key: [UInt8], value: [UInt8]?)]) -> [Row] {
        var merged: [Row] = []
        merged.reserveCapacity(rows.count + changes.count)
        var next = 0
        for change in changes {
            while next < rows.count, rows[next].key.lexicographicallyPrecedes(change.key) {
                merged.append(rows[next])
                next += 1
            }
            if next < rows.count, rows[next].key == change.key { next += 1 }
            if let value = change.value { merged.append(Row(key: change.key, value: value)) }
        }
        merged.append(contentsOf: rows[next...])
        return merged
    }
}
