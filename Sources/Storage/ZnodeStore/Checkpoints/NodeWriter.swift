internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// Writes znode rows in key order so that pages end up full, except for the room that their rows will need to grow.
///
/// LMDB splits a full page in the middle, unless the new row is the last in the page. In that case the old page stays
/// full, and the row starts a new one. When clients add children to many parents in turn, each new row lands after its
/// siblings but before the next parent's children in the same page. Every page would then stay half empty.
///
/// A *gap* is the key range between two adjacent existing rows. Once a gap has received a few new rows, the writer
/// removes the rows that follow it in the same page, and reinserts them when it moves past the gap. The new rows are
/// then the last in their page.
struct NodeWriter: ~Copyable, ~Escapable {
    private var cursor: WriteCursor
    /// The greatest key before this transaction; empty when there was none.
    private let lastKey = ByteBuilder(capacity: ZnodeKey.byteCountMax)
    /// Whether all further keys are greater than `lastKey`.
    private var isAppending = false
    /// While new rows are being inserted between two existing rows: the key of the second of these. Otherwise empty.
    private let gapEnd = ByteBuilder(capacity: ZnodeKey.byteCountMax)
    private var gapRowCount = 0
    /// The existing rows that are temporarily removed so that new rows are the last in their page.
    private let tail = RowList()
    /// Whether writing the row that `seek` was called for copies a page that this transaction has not yet changed.
    private(set) var needsPageCopy = false
    /// Whether the last `seek` found its key.
    private var isFound = false

    /// Once this many new rows have been inserted between the same two existing rows, the rest of the page is
    /// temporarily removed, so that page splits leave full pages. For fewer rows, that is not worth the work.
    private static let gapRowCountMin = 8
    /// LMDB's page size. Two rows whose addresses differ by this much or more are in different pages. It also limits
    /// how many bytes of rows are temporarily removed at once.
    private let pageByteCount: Int

    @_lifetime(copy cursor)
    init(_ cursor: consuming WriteCursor, pageByteCount: Int) throws(LMDBError) {
        var cursor = cursor
        if try cursor.moveToLast() { lastKey.append(cursor.key) }
        isAppending = lastKey.count == 0
        self.cursor = cursor
        self.pageByteCount = pageByteCount
    }

    /// The space that a row takes in its page.
    static func byteCount(_ key: RawSpan, _ value: RawSpan) -> Int { key.byteCount + value.byteCount + 10 }

    /// The bytes to leave free in a page of rows like this one. Without them, the first change of each znode would
    /// split every page, and double the size of the store.
    static func room(after key: RawSpan, _ value: RawSpan, pageByteCount: Int) -> Int {
        let (growth, byteCount) = (ZnodeRow.growthByteCount(value: value), Self.byteCount(key, value))
        // A longer row would move to an overflow page while the room is reserved.
        return byteCount > pageByteCount / 3 ? 0 : pageByteCount / (byteCount + growth) * growth
    }

    /// Whether a key is greater than all stored keys.
    func isAppend(_ key: RawSpan) -> Bool {
        let lastKey = lastKey
        return isAppending || lastKey.bytes.precedes(key)
    }

    /// Moves to the position of a key, which must be greater than all earlier keys.
    ///
    /// - Returns: whether a row with that key exists. If so, `key` and `value` refer to it.
    @_lifetime(self: copy self)
    mutating func seek(_ key: RawSpan) throws(LMDBError) -> Bool {
        (needsPageCopy, isFound) = (false, false)
        if isAppending { return false }
        let (lastKey, gapEnd) = (lastKey, gapEnd)
        if gapEnd.count > 0 {
            if key.precedes(gapEnd.bytes) { return false }
            try endGap()
        }
        if lastKey.bytes.precedes(key) {
            isAppending = true
            return false
        }
        guard try cursor.move(toOrAfter: key) else { return false }
        needsPageCopy = cursor.isOnCleanPage
        isFound = cursor.key.equals(key)
        if !isFound { gapEnd.append(cursor.key) }
        return isFound
    }

    /// The key of the row that `seek` found.
    var key: RawSpan {
        @_lifetime(borrow self)
        get { cursor.key }
    }

    /// The value of the row that `seek` found.
    var value: RawSpan {
        @_lifetime(borrow self)
        get { cursor.value }
    }

    /// Puts the row that `seek` was called for.
    @_lifetime(self: copy self)
    mutating func put(_ key: RawSpan, _ value: RawSpan) throws(LMDBError) {
        if isFound { return try cursor.replaceCurrent(key, value) }
        let isLast = isAppending || gapRowCount >= Self.gapRowCountMin
        let room = isLast ? Self.room(after: key, value, pageByteCount: pageByteCount) : 0
        if isAppending { return try cursor.append(key, value, leaving: room) }
        try cursor.put(key, value, leaving: room)
        guard gapEnd.count > 0 else { return }
        gapRowCount += 1
        if gapRowCount == Self.gapRowCountMin { try takeTail() }
    }

    /// Removes the row that `seek` found.
    @_lifetime(self: copy self)
    mutating func removeFound() throws(LMDBError) { try cursor.removeCurrent() }

    /// Reinserts the temporarily removed rows. Call this before the commit.
    @_lifetime(self: copy self)
    mutating func finish() throws(LMDBError) { try endGap() }

    /// Temporarily removes the rows that follow the last written row in its page, and saves them in `tail`. Further new
    /// rows are then the last in the page, so LMDB leaves the page full when it splits.
    @_lifetime(self: copy self)
    private mutating func takeTail() throws(LMDBError) {
        guard try cursor.readCurrent() else { return }
        var address = cursor.rowAddress
        while tail.byteCount < pageByteCount {
            guard try cursor.moveToNext(), isNear(address, cursor.rowAddress) else { return }
            address = cursor.rowAddress
            tail.append(cursor.key, cursor.value)
            try cursor.removeCurrent()
        }
    }

    private func isNear(_ left: UInt, _ right: UInt) -> Bool {
        (left > right ? left - right : right - left) < pageByteCount
    }

    /// Ends a run of insertions between two existing rows. Reinserts, in order, any rows that `takeTail` removed.
    @_lifetime(self: copy self)
    private mutating func endGap() throws(LMDBError) {
        gapRowCount = 0
        gapEnd.removeAll()
        let tail = tail
        try tail.forEach { key, value throws(LMDBError) in try cursor.put(key, value) }
        tail.removeAll()
    }
}
