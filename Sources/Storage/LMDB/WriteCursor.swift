internal import CLMDB

/// A cursor that modifies a database within a write transaction.
///
/// `key` and `value` are valid until the next change through any cursor of the transaction. The compiler checks this
/// only for changes through this cursor.
@safe package struct WriteCursor: ~Copyable, ~Escapable {
    private var place: CursorPlace
    private let path: String

    @_lifetime(immortal)
    init(_ pointer: OpaquePointer, _ bounds: ValueBounds, _ path: String) {
        unsafe place = CursorPlace(pointer, bounds)
        self.path = path
    }

    /// Closes the cursor. LMDB requires the write transaction to be still open, which holds because the cursor borrows
    /// it.
    deinit { unsafe mdb_cursor_close(place.pointer) }

    /// The key of the row the cursor was moved to.
    package var key: RawSpan {
        @_lifetime(borrow self)
        get { unsafe _overrideLifetime(place.key.bytes, borrowing: self) }
    }

    /// The value of the row the cursor was moved to.
    package var value: RawSpan {
        @_lifetime(borrow self)
        get { unsafe _overrideLifetime(place.value.bytes, borrowing: self) }
    }

    /// Moves to the last row. Returns false if there is none.
    @_lifetime(self: copy self)
    package mutating func moveToLast() throws(LMDBError) -> Bool { try place.move(MDB_LAST, path) }

    /// Moves to the next row. Returns false if there is none.
    @_lifetime(self: copy self)
    package mutating func moveToNext() throws(LMDBError) -> Bool { try place.move(MDB_NEXT, path) }

    /// Moves to the first row with an equal or greater key, comparing unsigned bytes. Returns false if there is none.
    @_lifetime(self: copy self)
    package mutating func move(toOrAfter key: RawSpan) throws(LMDBError) -> Bool {
        try place.move(toOrAfter: key, path)
    }

    /// Reloads the current row, for example after `put`. Returns false if the cursor is not on a row.
    @_lifetime(self: copy self)
    package mutating func readCurrent() throws(LMDBError) -> Bool { try place.move(MDB_GET_CURRENT, path) }

    /// The memory address of the row's key. Rows in one page are less than a page size apart. Use this only to guess
    /// which rows share a page.
    package var rowAddress: UInt { unsafe UInt(bitPattern: place.key.mv_data) }

    /// Whether the current row's page is still unchanged in this transaction, so that a change must copy it.
    package var isOnCleanPage: Bool { place.isMapped }

    /// Sets the value of a key.
    ///
    /// - Parameter room: the bytes that must stay free in the row's page. If they do not, the page is split.
    @_lifetime(self: copy self)
    package mutating func put(_ key: RawSpan, _ value: RawSpan, leaving room: Int = 0) throws(LMDBError) {
        try put(key, value, 0, room: room)
    }

    /// Replaces the value of the current row, without a search. `key` must be a copy of that row's key.
    @_lifetime(self: copy self)
    package mutating func replaceCurrent(_ key: RawSpan, _ value: RawSpan) throws(LMDBError) {
        try put(key, value, UInt32(MDB_CURRENT), room: 0)
    }

    /// Appends a row whose key is greater than all others. Needs no search, and fills each page except for `room`.
    ///
    /// - Throws: `.keyExists` when the key is not the greatest.
    @_lifetime(self: copy self)
    package mutating func append(_ key: RawSpan, _ value: RawSpan, leaving room: Int = 0) throws(LMDBError) {
        try put(key, value, UInt32(MDB_APPEND), room: room)
    }

    /// Removes the row the cursor was moved to; `moveToNext` then goes to the one after it.
    @_lifetime(self: copy self)
    package mutating func removeCurrent() throws(LMDBError) {
        place.forget()
        try check(unsafe mdb_cursor_del(place.pointer, 0), "remove", path)
    }

    @_lifetime(self: copy self)
    private mutating func put(_ key: RawSpan, _ value: RawSpan, _ flags: UInt32, room: Int) throws(LMDBError) {
        place.forget()
        let pointer = unsafe place.pointer
        let code = unsafe withValue(key) { key in
            unsafe withValue(value) { unsafe aviary_lmdb_put(pointer, &key, &$0, flags, room) }
        }
        try check(code, "write", path)
    }
}
