internal import CoreTypes

/// A cursor over the rows of several databases in key order. Rows with equal keys appear one after the other, in the order
/// of their databases. It owns the memory of the current row, so the caller must extend its lifetime while it uses that row.
package struct MergedCursor {
    private var cursors: [Cursor] = []
    /// A binary min-heap of the indexes of the cursors that are on a row.
    private var heap: [Int] = []

    /// Whether the previous row had the same key, and so came from an earlier database.
    package private(set) var isDuplicate = false

    /// Starts at the first row from `key` on.
    package init(_ databases: [Database], at key: RawSpan) throws(LMDBError) {
        cursors.reserveCapacity(databases.count)
        heap.reserveCapacity(databases.count)
        for (index, database) in databases.enumerated() {
            cursors.append(try Cursor(database, at: key))
            if cursors[index].isAtRow { heap.append(index) }
        }
        for position in (0..<heap.count / 2).reversed() { sink(from: position) }
    }

    /// Whether the cursor is on a row. Only then may the row's properties be read.
    package var isAtRow: Bool { !heap.isEmpty }

    /// The index of the database that holds the current row.
    package var source: Int { heap[0] }

    package var key: RawSpan {
        @_lifetime(immortal)
        get { cursors[heap[0]].key }
    }

    package var value: StoredValue { cursors[heap[0]].value }

    package mutating func advance() throws(LMDBError) {
        let index = heap[0]
        let previous = cursors[index].key
        try cursors[index].advance()
        if !cursors[index].isAtRow {
            heap[0] = heap[heap.count - 1]
            heap.removeLast()
        }
        sink(from: 0)
        isDuplicate = false
        if isAtRow, heap[0] != index { isDuplicate = previous.equals(key) }
    }

    private mutating func sink(from start: Int) {
        var position = start
        while 2 * position + 1 < heap.count {
            var child = 2 * position + 1
            if child + 1 < heap.count, precedes(heap[child + 1], heap[child]) { child += 1 }
            guard precedes(heap[child], heap[position]) else { return }
            heap.swapAt(position, child)
            position = child
        }
    }

    @inline(__always)
    private func precedes(_ left: Int, _ right: Int) -> Bool {
        cursors[max(left, right)].key.precedes(cursors[min(left, right)].key) == (left > right)
    }
}
