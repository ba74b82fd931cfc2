internal import CLMDB

/// An LMDB cursor and its current row. Both cursor types share this implementation.
@safe struct CursorPlace {
    let pointer: OpaquePointer
    var key: MDB_val
    var value: MDB_val

    private let bounds: ValueBounds

    init(_ pointer: OpaquePointer, _ bounds: ValueBounds) {
        unsafe self.pointer = pointer
        self.bounds = bounds
        unsafe key = MDB_val()
        unsafe value = MDB_val()
    }

    /// Moves the cursor. Returns false and clears the current row if no such row exists.
    mutating func move(_ operation: MDB_cursor_op, _ path: String) throws(LMDBError) -> Bool {
        var key = unsafe key
        var value = unsafe value
        let code = unsafe mdb_cursor_get(pointer, &key, &value, operation)
        unsafe self.key = key
        unsafe self.value = value
        return try arrived(code, path)
    }

    /// Moves to the first row with an equal or greater key. The empty key sorts before all others.
    mutating func move(toOrAfter wanted: RawSpan, _ path: String) throws(LMDBError) -> Bool {
        guard wanted.byteCount > 0 else { return try move(MDB_FIRST, path) }
        let pointer = unsafe pointer
        var key = unsafe MDB_val()
        var value = unsafe MDB_val()
        let code = unsafe withValue(wanted) { wanted in
            let code = unsafe mdb_cursor_get(pointer, &wanted, &value, MDB_SET_RANGE)
            unsafe key = wanted
            return code
        }
        unsafe self.key = key
        unsafe self.value = value
        return try arrived(code, path)
    }

    /// Whether the current row is in the memory map, as opposed to a page that a write transaction has copied.
    /// True if the map's address is unknown.
    var isMapped: Bool { unsafe bounds.end == 0 || (bounds.start..<bounds.end).contains(UInt(bitPattern: key.mv_data)) }

    /// Clears the current row.
    mutating func forget() {
        unsafe key = MDB_val()
        unsafe value = MDB_val()
    }

    private mutating func arrived(_ code: Int32, _ path: String) throws(LMDBError) -> Bool {
        if code == 0 {
            if unsafe bounds.contain(value), unsafe bounds.contain(key) { return true }
            forget()
            throw LMDBError(.corrupted, "move cursor", path: path)
        }
        forget()
        if code == MDB_NOTFOUND { return false }
        throw LMDBError(code: code, "move cursor", path: path)
    }
}
