internal import CLMDB

/// A handle for one named B-tree of an environment. It stays valid until the environment is closed.
package struct Database: Hashable, Sendable {
    /// LMDB's `MDB_dbi`.
    let handle: UInt32

    /// The tree that lists the named databases. Its values must not be written directly.
    package static var main: Database { Database(handle: 1) }

    /// The tree of pages that are free for reuse; for counting only.
    static var free: Database { Database(handle: 0) }
}

/// The shape of one database at one moment.
package struct DatabaseStatistics: Equatable, Sendable {
    package var depth: Int
    package var branchPageCount: Int
    package var leafPageCount: Int
    /// Pages for values that are too large for a leaf page. Under LMDB 0.9, the store's rows need none.
    package var overflowPageCount: Int
    package var entryCount: Int

    /// All pages of the tree.
    package var pageCount: Int { branchPageCount + leafPageCount + overflowPageCount }

    init(_ statistics: MDB_stat) {
        depth = Int(statistics.ms_depth)
        branchPageCount = Int(clamping: statistics.ms_branch_pages)
        leafPageCount = Int(clamping: statistics.ms_leaf_pages)
        overflowPageCount = Int(clamping: statistics.ms_overflow_pages)
        entryCount = Int(clamping: statistics.ms_entries)
    }
}

/// The address range in which a value from LMDB must be, or else it is rejected as corrupt.
///
/// A corrupt page can make LMDB return any address up to 128 KiB after the page, and any length up to 4 GiB. A value
/// within one page of the file is safe to read, and its row's checksum then verifies it.
@safe struct ValueBounds {
    /// The address of the map's first byte, and the address after the file's last page. If the map's address is
    /// unknown, they span the whole address space.
    var start: UInt = 0
    var end = UInt.max
    var pageByteCount: UInt = 4_096
    var pageHeaderByteCount: UInt = 16
    /// Whether to trust values outside the map. A write transaction keeps its dirty pages in its own memory.
    var isElsewhereAllowed = false

    /// Returns whether a value is within one page, or starts an overflow page and ends within the file.
    @inline(__always)
    func contain(_ value: MDB_val) -> Bool {
        let address = unsafe UInt(bitPattern: value.mv_data)
        let byteCount = unsafe UInt(value.mv_size)
        guard address >= start, address < end else { return isElsewhereAllowed || byteCount == 0 }
        let offset = (address &- start) & (pageByteCount - 1)
        return offset + byteCount <= pageByteCount || (offset == pageHeaderByteCount && byteCount <= end - address)
    }
}

extension MDB_val {
    /// The bytes that the value points to. The caller must ensure that they stay valid.
    @unsafe var bytes: RawSpan {
        @_lifetime(immortal)
        get {
            let span = unsafe RawSpan(_unsafeBytes: UnsafeRawBufferPointer(start: mv_data, count: mv_size))
            return unsafe _overrideLifetime(span, borrowing: ())
        }
    }
}

/// Calls `body` with a span as an `MDB_val`. LMDB does not write through the pointer.
@inline(__always)
func withValue<Result>(_ span: RawSpan, _ body: (inout MDB_val) -> Result) -> Result {
    unsafe span.withUnsafeBytes { bytes in
        var value = unsafe MDB_val(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
        return unsafe body(&value)
    }
}

extension Environment {
    /// Looks up a key, and checks that its value is within `bounds`.
    @inline(__always)
    @unsafe func get(
        _ key: RawSpan, in database: Database, _ transaction: OpaquePointer, _ bounds: ValueBounds
    ) throws(LMDBError) -> MDB_val? {
        var found = unsafe MDB_val()
        let code = unsafe withValue(key) { unsafe mdb_get(transaction, database.handle, &$0, &found) }
        if code == 0, unsafe bounds.contain(found) { return unsafe found }
        if code == MDB_NOTFOUND { return nil }
        throw LMDBError(code: code == 0 ? MDB_CORRUPTED : code, "read", path: path)
    }
}
