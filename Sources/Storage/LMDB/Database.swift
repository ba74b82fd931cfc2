internal import CLMDB

/// One named B-tree of an environment. A number: it stays valid until the environment is closed.
package struct Database: Hashable, Sendable {
    /// LMDB's own number.
    let handle: UInt32

    /// The tree that lists the named databases; its values must not be written by hand.
    package static var main: Database { Database(handle: 1) }

    /// The tree of pages that are free for reuse; for counting only.
    static var free: Database { Database(handle: 0) }
}

/// The shape of one database at one moment.
package struct DatabaseStatistics: Equatable, Sendable {
    package var depth: Int
    package var branchPageCount: Int
    package var leafPageCount: Int
    /// Pages of values that do not fit beside others; the store's rows need none under LMDB 0.9.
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

/// Where values may lie: what LMDB returns is believed only within these bounds.
///
/// A damaged page can make LMDB return any place within 128 KiB behind it and any length up to 4 GiB. What lies within
/// one page of the file is read without risk, and the checksum of its row tells whether it is right.
@safe struct ValueBounds {
    /// Addresses of the map's first byte, and of the first one behind the file's last page; the widest possible where
    /// the map's address is not known.
    var start: UInt = 0
    var end = UInt.max
    var pageByteCount: UInt = 4_096
    var pageHeaderByteCount: UInt = 16
    /// A write transaction keeps the pages it changed in memory of its own: what lies there is right.
    var isElsewhereAllowed = false

    /// Whether a value lies within a page, or from the start of a page on within the file (an overflow page).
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
    /// The bytes it points at, for as long as the caller knows them to stay.
    @unsafe var bytes: RawSpan {
        @_lifetime(immortal)
        get {
            let span = unsafe RawSpan(_unsafeBytes: UnsafeRawBufferPointer(start: mv_data, count: mv_size))
            return unsafe _overrideLifetime(span, borrowing: ())
        }
    }
}

/// Runs a body with a span as LMDB wants it. LMDB does not write through the pointer.
@inline(__always)
func withValue<Result>(_ span: RawSpan, _ body: (inout MDB_val) -> Result) -> Result {
    unsafe span.withUnsafeBytes { bytes in
        var value = unsafe MDB_val(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
        return unsafe body(&value)
    }
}

/// `mdb_get`: the code, and the value where the code is 0.
@inline(__always)
@unsafe func get(_ transaction: OpaquePointer, _ database: Database, _ key: RawSpan) -> (Int32, MDB_val) {
    var found = unsafe MDB_val()
    let code = unsafe withValue(key) { unsafe mdb_get(transaction, database.handle, &$0, &found) }
    return unsafe (code, found)
}
