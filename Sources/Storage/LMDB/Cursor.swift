internal import CLMDBPages

/// A cursor over the rows of a database in key order. Its keys and values are verified copies. They are valid
/// while the cursor exists, a value until the next move, and a key until the move after that.
@safe package struct Cursor {
    private var state: aviary_cursor
    private let copies = PageCopies()
    private let isBackward: Bool
    /// Only on a row may `key` and `value` be read.
    package private(set) var isAtRow = false

    /// Starts at the first row from `key` on, or with `isBackward` at the last row before it.
    package init(_ database: Database, at key: RawSpan, isBackward: Bool = false) throws(LMDBError) {
        self.isBackward = isBackward
        unsafe state = aviary_cursor()
        unsafe state.tree = aviary_tree(file: database.file, root: database.root)
        unsafe state.copies = copies.state
        try arrive(unsafe aviary_cursor_seek(&state, key.start, key.byteCount, isBackward))
    }

    package var key: RawSpan {
        @_lifetime(immortal)
        get { unsafe RawSpan(mapped: state.row.key, byteCount: state.row.key_size) }
    }

    /// The number of the row's leaf page.
    package var page: Int { unsafe state.page }

    package var value: StoredValue { unsafe StoredValue(file: state.tree.file, row: state.row, copies: state.copies) }

    package mutating func advance() throws(LMDBError) { try arrive(unsafe aviary_cursor_step(&state, isBackward)) }

    private mutating func arrive(_ outcome: aviary_outcome) throws(LMDBError) {
        isAtRow = outcome == .found
        if outcome == .corrupt { throw unsafe LMDBError(corruptPage: state.page, of: state.tree.file) }
    }
}
