internal import CLMDB
internal import CoreTypes

/// A cursor over the rows of several databases in key order, within one read transaction.
///
/// Rows with equal keys appear one after the other, in the order of their databases. `key` and `value` are valid until
/// the cursor moves or the transaction ends.
@safe package struct MergedCursor: ~Copyable, ~Escapable {
    private var places: [CursorPlace] = []
    /// A binary min-heap of the indexes of the places that are on a row.
    private var heap: [Int] = []
    private let databases: [Database]
    private let handle: ReadHandle
    private let path: String

    /// Whether the previous row had the same key, and so came from an earlier database.
    package private(set) var isDuplicate = false

    @_lifetime(borrow transaction)
    package init(_ transaction: borrowing ReadTransaction, _ databases: [Database]) {
        self.databases = databases
        handle = transaction.handle
        path = transaction.environment.path
    }

    deinit {
        for (place, database) in zip(places, databases) {
            unsafe handle.giveBack(cursor: place.pointer, database.handle)
        }
    }

    /// Whether the cursor is on a row. Only then may the row's properties be read.
    package var isAtRow: Bool { !heap.isEmpty }

    /// The index of the database that holds the current row.
    package var source: Int { heap[0] }

    package var key: RawSpan {
        @_lifetime(borrow self)
        get { unsafe _overrideLifetime(places[heap[0]].key.bytes, borrowing: self) }
    }

    package var value: RawSpan {
        @_lifetime(borrow self)
        get { unsafe _overrideLifetime(places[heap[0]].value.bytes, borrowing: self) }
    }

    /// Moves to the first row with an equal or greater key.
    @_lifetime(self: copy self)
    package mutating func move(toOrAfter key: RawSpan) throws(LMDBError) {
        heap.removeAll(keepingCapacity: true)
        isDuplicate = false
        for index in databases.indices {
            if index == places.count {
                places.append(unsafe CursorPlace(try handle.openCursor(databases[index], path), handle.bounds))
            }
            if try places[index].move(toOrAfter: key, path) { heap.append(index) }
        }
        for position in (0..<heap.count / 2).reversed() { sink(from: position) }
    }

    /// Moves to the next row.
    ///
    /// - Parameter endsSource: skips all further rows of the current row's database.
    @_lifetime(self: copy self)
    package mutating func moveToNext(endsSource: Bool = false) throws(LMDBError) {
        let index = heap[0]
        // Keys of a read transaction stay valid after the cursor has moved.
        let previous = unsafe places[index].key
        let hasNext = endsSource ? false : try places[index].move(MDB_NEXT, path)
        if hasNext {
            unsafe aviary_lmdb_prefetch_next_row(places[index].key)
        } else {
            heap[0] = heap[heap.count - 1]
            heap.removeLast()
        }
        sink(from: 0)
        isDuplicate = unsafe isAtRow && heap[0] != index && aviary_lmdb_compare(previous, places[heap[0]].key) == 0
    }

    @_lifetime(self: copy self)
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
        let order = unsafe aviary_lmdb_compare(places[left].key, places[right].key)
        return order < 0 || order == 0 && left < right
    }
}
