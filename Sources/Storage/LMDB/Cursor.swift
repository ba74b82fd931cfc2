internal import CLMDB

/// A cursor over the rows of a database in key order, within one read transaction.
///
/// `key` and `value` point into the memory map. They are valid until the cursor moves or the transaction ends, and the
/// compiler checks both conditions.
@safe package struct Cursor: ~Copyable, ~Escapable {
    private var place: CursorPlace
    private let database: Database
    private let handle: ReadHandle
    private let path: String

    @_lifetime(immortal)
    init(_ pointer: OpaquePointer, _ database: Database, _ handle: ReadHandle, _ path: String) {
        unsafe place = CursorPlace(pointer, handle.bounds)
        self.database = database
        self.handle = handle
        self.path = path
    }

    deinit { unsafe handle.giveBack(cursor: place.pointer, database.handle) }

    /// The key of the current row; empty if the cursor is not on a row.
    package var key: RawSpan {
        @_lifetime(borrow self)
        get { unsafe _overrideLifetime(place.key.bytes, borrowing: self) }
    }

    /// The value of the current row; empty if the cursor is not on a row.
    package var value: RawSpan {
        @_lifetime(borrow self)
        get { unsafe _overrideLifetime(place.value.bytes, borrowing: self) }
    }

    /// Moves to the last row. Returns false if there is none.
    @_lifetime(self: copy self)
    package mutating func moveToLast() throws(LMDBError) -> Bool { try place.move(MDB_LAST, path) }

    /// Moves to the next row, or to the first if the cursor is not positioned. Returns false if there is none.
    @_lifetime(self: copy self)
    package mutating func moveToNext() throws(LMDBError) -> Bool { try place.move(MDB_NEXT, path) }

    /// Moves to the previous row. Returns false if there is none.
    @_lifetime(self: copy self)
    package mutating func moveToPrevious() throws(LMDBError) -> Bool { try place.move(MDB_PREV, path) }

    /// Moves to the first row with an equal or greater key, comparing unsigned bytes. Returns false if there is none.
    @_lifetime(self: copy self)
    package mutating func move(toOrAfter key: RawSpan) throws(LMDBError) -> Bool {
        try place.move(toOrAfter: key, path)
    }
}
