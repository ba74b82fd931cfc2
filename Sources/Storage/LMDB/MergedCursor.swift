internal import CoreTypes

/// A cursor over the rows of several databases in key order. Rows with equal keys appear one after the other, in the order
/// of their databases. It owns the memory of the current row, so the caller must extend its lifetime while it uses that row.
@safe package struct MergedCursor: ~Copyable {
    /// The row of one cursor.
    @unsafe private struct Head {
        var key: UnsafePointer<UInt8>?
        var keyByteCount: Int
        var source: Int

        var span: RawSpan {
            @_lifetime(immortal)
            get { unsafe RawSpan(mapped: key, byteCount: keyByteCount) }
        }

        @inline(__always)
        func precedes(_ other: Head) -> Bool {
            unsafe source < other.source ? !other.span.precedes(span) : span.precedes(other.span)
        }
    }

    // Arrays would check their bounds and their uniqueness several times for each row.
    private let cursors: UnsafeMutablePointer<Cursor>
    private var cursorCount = 0
    /// A binary min-heap of the cursors that are on a row.
    private let heap: UnsafeMutablePointer<Head>
    private var heapCount = 0

    /// Whether the previous row had the same key, and so came from an earlier database.
    package private(set) var isDuplicate = false

    /// Starts at the first row from `key` on.
    package init(_ databases: [Database], at key: RawSpan) throws(LMDBError) {
        self.init(capacity: databases.count)
        for (index, database) in databases.enumerated() {
            unsafe (cursors + index).initialize(to: try Cursor(database, at: key))
            cursorCount += 1
            guard unsafe cursors[index].isAtRow else { continue }
            unsafe (heap + heapCount).initialize(to: head(of: index))
            heapCount += 1
        }
        for position in (0..<heapCount / 2).reversed() { unsafe sink(heap[position], from: position) }
    }

    private init(capacity: Int) {
        unsafe cursors = .allocate(capacity: capacity)
        unsafe heap = .allocate(capacity: capacity)
    }

    deinit {
        unsafe cursors.deinitialize(count: cursorCount).deallocate()
        unsafe heap.deallocate()
    }

    /// Whether the cursor is on a row. Only then may the row's properties be read.
    package var isAtRow: Bool { heapCount > 0 }

    /// The index of the database that holds the current row.
    package var source: Int { unsafe heap.pointee.source }

    package var key: RawSpan {
        @_lifetime(immortal)
        get { unsafe heap.pointee.span }
    }

    package var value: StoredValue { unsafe cursors[source].value }

    package mutating func advance() throws(LMDBError) {
        let previous = unsafe heap.pointee
        let index = unsafe previous.source
        unsafe try cursors[index].advance()
        if unsafe cursors[index].isAtRow {
            unsafe sink(head(of: index), from: 0)
        } else {
            heapCount -= 1
            unsafe sink(heap[heapCount], from: 0)
        }
        isDuplicate = false
        if isAtRow, source > index { isDuplicate = unsafe previous.span.equals(key) }
    }

    /// Calls `body` with the first row of each key that precedes `end`, until it returns false.
    ///
    /// - Parameter end: empty for no bound.
    /// - Returns: whether `body` has accepted all rows.
    package mutating func forEachRow(before end: RawSpan, _ body: (_ key: RawSpan, _ value: RawSpan) -> Bool)
        throws(LMDBError) -> Bool
    {
        while isAtRow, end.isEmpty || key.precedes(end) {
            if !isDuplicate, !body(key, try value.verified()) { return false }
            try advance()
        }
        return true
    }

    @inline(__always)
    private func head(of index: Int) -> Head {
        let key = unsafe cursors[index].key
        return unsafe Head(key: key.start, keyByteCount: key.byteCount, source: index)
    }

    @inline(__always)
    private func sink(_ head: Head, from start: Int) {
        var position = start
        while case var child = 2 &* position &+ 1, child < heapCount {
            if child &+ 1 < heapCount, unsafe heap[child &+ 1].precedes(heap[child]) { child &+= 1 }
            guard unsafe heap[child].precedes(head) else { break }
            unsafe heap[position] = heap[child]
            position = child
        }
        unsafe heap[position] = head
    }
}
