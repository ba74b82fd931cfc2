internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage

/// Verifies the page structure of one state of a store file, without using LMDB.
///
/// LMDB's pages have no checksums, and LMDB trusts them, so a corrupt header can make it read or write out of bounds.
/// The audit reads the file directly and finds every page that is unsafe for LMDB: a wrong kind or number, offsets or
/// counts beyond the page, keys out of order, a page used twice or beyond the end, and inconsistent totals. It cannot
/// find corruption within keys and values that preserves the structure; the row checksums do that.
///
/// Memory: one page per tree level, and one bit per page of the file.
struct PageAudit {
    /// The page counts of a successful audit.
    struct Report: Equatable {
        var transaction: UInt64 = 0
        /// Pages of all trees.
        var usedPageCount = 0
        /// Pages on the lists of free ones.
        var freePageCount = 0
        /// Pages that are neither used nor free. They are harmless, and a rebuild reclaims them.
        var lostPageCount = 0
    }

    /// Receives each row of the named databases, in key order within a database.
    typealias RowVisitor = (_ database: String, _ key: RawSpan, _ value: RawSpan) throws(StoreError) -> Void

    private let file: any File
    private let path: String
    private let meta: MetaPage
    private var format: PageFormat { meta.format }
    private let pageByteCount: Int
    /// The number of complete pages in the file.
    private let filePageCount: UInt64
    private var seen: PageSet
    /// Free pages whose numbers are beyond the end of the file. That is valid: a single transaction allocated and freed
    /// them, so LMDB never wrote them.
    private var unwritten: Set<UInt64> = []
    private var pages: [AlignedBuffer] = []
    private var databases: [(name: String, record: DatabaseRecord)] = []
    private var report = Report()
    /// Called periodically with the pages and bytes read since the last call. Returning false cancels the audit.
    private let afterPages: (Int, Int) -> Bool
    private var pagesSinceCall = 0
    private var visitRow: RowVisitor?

    private static let pagesPerCall = 256

    /// Checks the state that a meta page describes.
    ///
    /// - Throws: `.damaged` at the first invalid page; `.failed` if a read fails for a reason other than a disk error.
    static func run(
        _ file: any File, _ meta: MetaPage, visitRow: RowVisitor? = nil,
        afterPages: @escaping (Int, Int) -> Bool = { _, _ in true }
    ) throws(StoreError) -> Report {
        let byteCount = try StoreError.ofFiles { () throws(FileError) in try file.byteCount() }
        var audit = PageAudit(file, meta, fileByteCount: byteCount, afterPages: afterPages)
        try audit.walk(meta.free, "list of free pages")
        try audit.walk(meta.main, "list of databases")
        let named = audit.databases
        audit.visitRow = visitRow
        for (number, database) in named.enumerated() {
            try audit.walk(database.record, "database \(number)", database: database.name)
        }
        try audit.checkEnd()
        audit.report.usedPageCount = audit.seen.count + audit.unwritten.count - audit.report.freePageCount
        audit.report.lostPageCount =
            Int(meta.lastPage + 1 - PageFormat.metaPageCount) - audit.seen.count - audit.unwritten.count
        return audit.report
    }

    private init(
        _ file: any File, _ meta: MetaPage, fileByteCount: UInt64, afterPages: @escaping (Int, Int) -> Bool
    ) {
        self.file = file
        path = file.path.string
        self.meta = meta
        pageByteCount = meta.pageByteCount
        filePageCount = fileByteCount / UInt64(pageByteCount)
        self.afterPages = afterPages
        seen = PageSet(through: min(meta.lastPage, filePageCount))
        report.transaction = meta.transaction
    }

    /// Checks that the file is not truncated. The meta page may count pages beyond the end of the file, but LMDB
    /// guarantees that all of those are on a free list.
    private func checkEnd() throws(StoreError) {
        guard meta.lastPage < filePageCount || meta.lastPage - filePageCount + 1 == UInt64(unwritten.count) else {
            throw StoreError(.damaged, path, "the last page (\(meta.lastPage)) is beyond the end of the file")
        }
    }
}

extension PageAudit {
    private struct Totals {
        var branchPageCount: UInt64 = 0
        var leafPageCount: UInt64 = 0
        var overflowPageCount: UInt64 = 0
        var entryCount: UInt64 = 0
    }

    private mutating func walk(_ record: DatabaseRecord, _ name: String, database: String = "") throws(StoreError) {
        var totals = Totals()
        if !record.isEmpty {
            guard record.depth >= 1, Int(record.depth) <= PageFormat.depthMax else {
                throw StoreError(.damaged, path, "\(name): depth \(record.depth)")
            }
            let bounds = KeyBounds(
                name: name, database: database, isFreeList: record == meta.free, isMain: record == meta.main)
            try visit(record.root, level: 1, depth: Int(record.depth), bounds, nil, nil, &totals)
        }
        guard totals.branchPageCount == record.branchPageCount, totals.leafPageCount == record.leafPageCount,
            totals.overflowPageCount == record.overflowPageCount, totals.entryCount == record.entryCount
        else {
            throw StoreError(
                .damaged, path,
                "\(name): the entry or page counts differ from its record "
                    + "(\(totals.entryCount) entries found, \(record.entryCount) expected)")
        }
    }

    /// The properties that all pages of one tree share.
    private struct KeyBounds {
        /// A description of the B-tree, for error messages.
        var name: String
        /// The name of the LMDB database; empty for LMDB's two internal trees, the free list and the list of databases.
        var database: String
        var isFreeList: Bool
        var isMain: Bool

        /// Returns whether `left` sorts before `right` in this tree.
        func precedes(_ left: RawSpan, _ right: RawSpan) -> Bool {
            guard isFreeList else { return left.precedes(right) }
            guard left.byteCount == 8, right.byteCount == 8 else { return false }
            return left.integer(at: 0, UInt64.self) < right.integer(at: 0, UInt64.self)
        }
    }

    /// Checks a page and its subtree. Every key must be at least `lower` and less than `upper`.
    private mutating func visit(
        _ number: UInt64, level: Int, depth: Int, _ tree: KeyBounds, _ lower: RawSpan?, _ upper: RawSpan?,
        _ totals: inout Totals
    ) throws(StoreError) {
        try claim(number, tree.name)
        let buffer = try load(number, level: level)
        let page = buffer.bytes(0..<pageByteCount)
        let isLeaf = level == depth
        let entryCount = try checkHeader(page, number, isLeaf: isLeaf, tree.name)
        if isLeaf { totals.leafPageCount += 1 } else { totals.branchPageCount += 1 }
        var previous: Range<Int>?
        var byteCount = 0
        for index in 0..<entryCount {
            let node = try node(page, index, number, isLeaf: isLeaf, tree.name)
            byteCount += node.byteCount
            // The first key of a branch page represents everything before the second key, so it is not checked.
            if isLeaf || index > 0 {
                let key = page.extracting(node.keyRange)
                guard isInOrder(key, previous, in: page, lower, upper, tree) else {
                    throw damage(number, tree.name, "entry \(index) is out of order")
                }
                previous = node.keyRange
            }
            if isLeaf {
                totals.entryCount += 1
                try visitLeafNode(node, page, number, tree, &totals)
            } else {
                var below = lower
                if index > 0 { below = page.extracting(node.keyRange) }
                var above = upper
                if index + 1 < entryCount {
                    let next = try self.node(page, index + 1, number, isLeaf: false, tree.name)
                    above = page.extracting(next.keyRange)
                }
                try visit(node.child, level: level + 1, depth: depth, tree, below, above, &totals)
            }
        }
        let upperEnd = format.position(in: page, at: format.upperOffset)
        guard byteCount == pageByteCount - upperEnd else {
            throw damage(number, tree.name, "the size of its entries does not match its header")
        }
    }

    /// Returns whether a key follows the page's previous key (or is at least `lower`), and is less than `upper`.
    private func isInOrder(
        _ key: RawSpan, _ previous: Range<Int>?, in page: RawSpan, _ lower: RawSpan?, _ upper: RawSpan?,
        _ tree: KeyBounds
    ) -> Bool {
        if let previous {
            guard tree.precedes(page.extracting(previous), key) else { return false }
        } else if let lower {
            guard !tree.precedes(key, lower) else { return false }
        }
        if let upper { return tree.precedes(key, upper) }
        return true
    }

    private func checkHeader(
        _ page: RawSpan, _ number: UInt64, isLeaf: Bool, _ name: String
    ) throws(StoreError) -> Int {
        let lower = format.position(in: page, at: format.lowerOffset)
        let upper = format.position(in: page, at: format.upperOffset)
        try checkOrigin(page, number, name)
        let flags: UInt16 = page.integer(at: format.flagsOffset)
        guard flags == (isLeaf ? PageFormat.Flag.leaf : PageFormat.Flag.branch) else {
            throw damage(number, name, "unexpected page flags \(flags)")
        }
        guard lower >= format.headerByteCount, lower % 2 == 0, lower <= upper, upper <= pageByteCount else {
            throw damage(number, name, "invalid free space bounds \(lower) to \(upper)")
        }
        let count = (lower - format.headerByteCount) / 2
        guard count >= (isLeaf ? 1 : 2) else { throw damage(number, name, "too few entries (\(count))") }
        return count
    }

    private func checkOrigin(_ page: RawSpan, _ number: UInt64, _ name: String) throws(StoreError) {
        guard page.integer(at: 0, UInt64.self) == number else {
            throw damage(number, name, "its header has the wrong page number")
        }
        // Reject a page whose transaction ID is above the last committed one. LMDB would take it for a dirty page of
        // its current write transaction, and modify it in the read-only map.
        guard format.transaction(of: page) <= meta.transaction else {
            throw damage(number, name, "it claims to be from a transaction that was never committed")
        }
    }

    private func node(
        _ page: RawSpan, _ index: Int, _ number: UInt64, isLeaf: Bool, _ name: String
    ) throws(StoreError) -> PageNode {
        let offset = format.position(in: page, at: format.headerByteCount + index * 2)
        let upper = format.position(in: page, at: format.upperOffset)
        guard offset >= upper, let node = PageNode(page, at: offset, isLeaf: isLeaf, format) else {
            throw damage(number, name, "entry \(index) extends beyond the page")
        }
        return node
    }

    private mutating func visitLeafNode(
        _ node: PageNode, _ page: RawSpan, _ number: UInt64, _ tree: KeyBounds, _ totals: inout Totals
    ) throws(StoreError) {
        if node.isDatabase {
            guard tree.isMain, node.valueByteCount == DatabaseRecord.byteCount else {
                throw damage(number, tree.name, "unexpected database record")
            }
            // LMDB 1.0 stores a name with its terminating zero.
            let name = [UInt8](copying: page.extracting(node.keyRange)).prefix { $0 != 0 }
            databases.append(
                (String(decoding: name, as: UTF8.self), DatabaseRecord(page, at: node.valueRange.lowerBound)))
        } else if node.isBig {
            let first: UInt64 = page.integer(at: node.valueRange.lowerBound)
            let count = try visitOverflow(first, node, tree)
            guard format.file == .lmdb09 || page.integer(at: node.valueRange.upperBound - 8, UInt64.self) == count
            else { throw damage(number, tree.name, "wrong length for the overflow run at page \(first)") }
            totals.overflowPageCount += count
            // The page check needs only the header of an overflow run. Read the value itself only if it is a free list,
            // or if a row visitor wants it.
            guard tree.isFreeList || visitRow != nil else { return }
            let end = format.headerByteCount + node.valueByteCount
            let buffer = AlignedBuffer(byteCount: end)
            try read(first, end, into: buffer)
            try visitValue(buffer.bytes(format.headerByteCount..<end), page.extracting(node.keyRange), first, tree)
        } else {
            try visitValue(page.extracting(node.valueRange), page.extracting(node.keyRange), number, tree)
        }
    }

    private mutating func visitValue(
        _ value: RawSpan, _ key: RawSpan, _ number: UInt64, _ tree: KeyBounds
    ) throws(StoreError) {
        if tree.isFreeList {
            try visitFreeList(value, number)
        } else if let visitRow {
            try visitRow(tree.database, key, value)
        }
    }

    /// Checks a run of overflow pages, which holds one large value, and marks its pages as used.
    ///
    /// - Returns: the number of pages in the run, which may exceed what the value needs. LMDB keeps a run when a
    ///   shorter value replaces a longer one within the same transaction, as happens with free lists.
    private mutating func visitOverflow(
        _ first: UInt64, _ node: PageNode, _ tree: KeyBounds
    ) throws(StoreError) -> UInt64 {
        try claim(first, tree.name)
        let byteCount = format.headerByteCount + node.valueByteCount
        let needed = (byteCount - 1) / pageByteCount + 1
        let header = AlignedBuffer(byteCount: format.headerByteCount)
        try read(first, format.headerByteCount, into: header)
        let bytes = header.bytes(0..<format.headerByteCount)
        let count: UInt32 = bytes.integer(at: format.overflowCountOffset)
        try checkOrigin(bytes, first, tree.name)
        guard bytes.integer(at: format.flagsOffset, UInt16.self) == PageFormat.Flag.overflow, count >= needed
        else { throw damage(first, tree.name, "it is not the start of \(needed) overflow pages") }
        for number in 1..<UInt64(count) { try claim(first + number, tree.name) }
        return UInt64(count)
    }

    /// Checks one of LMDB's lists of free pages, and marks those pages as free. The list is a 64-bit count followed by
    /// 64-bit page numbers.
    private mutating func visitFreeList(_ list: RawSpan, _ number: UInt64) throws(StoreError) {
        let name = "list of free pages"
        guard list.byteCount >= 8, list.byteCount % 8 == 0 else {
            throw damage(number, name, "a free list is truncated")
        }
        let count: UInt64 = list.integer(at: 0)
        guard count <= UInt64(list.byteCount / 8 - 1) else {
            throw damage(number, name, "a free list is longer than its row")
        }
        for index in 0..<Int(count) {
            try claim(list.integer(at: 8 + index * 8), name, isFree: true)
            report.freePageCount += 1
        }
    }

    /// Marks a page as used or free. Each page may be claimed only once.
    private mutating func claim(_ number: UInt64, _ name: String, isFree: Bool = false) throws(StoreError) {
        guard number >= PageFormat.metaPageCount, number <= meta.lastPage else {
            throw damage(number, name, "the page does not exist")
        }
        guard number < filePageCount || isFree else {
            throw damage(number, name, "the page is beyond the end of the file")
        }
        let isNew = number < filePageCount ? seen.insert(number) : unwritten.insert(number).inserted
        guard isNew else { throw damage(number, name, "the page is used twice") }
    }

    /// Reads a page into the buffer of its level.
    private mutating func load(_ number: UInt64, level: Int) throws(StoreError) -> AlignedBuffer {
        while pages.count < level { pages.append(AlignedBuffer(byteCount: pageByteCount)) }
        let buffer = pages[level - 1]
        try read(number, pageByteCount, into: buffer)
        pagesSinceCall += 1
        if pagesSinceCall == Self.pagesPerCall {
            pagesSinceCall = 0
            guard afterPages(Self.pagesPerCall, Self.pagesPerCall * pageByteCount) else {
                throw StoreError(.cancelled, path, "page check cancelled")
            }
        }
        return buffer
    }

    /// Reads bytes from the start of a page on.
    private func read(_ number: UInt64, _ byteCount: Int, into buffer: AlignedBuffer) throws(StoreError) {
        let count = try StoreError.ofFiles { () throws(FileError) in
            try file.read(0..<byteCount, of: buffer, at: number * UInt64(pageByteCount))
        }
        guard count == byteCount else { throw damage(number, "file", "the page is truncated") }
    }

    private func damage(_ page: UInt64, _ name: String, _ what: String) -> StoreError {
        StoreError(.damaged, path, "page \(page) (offset \(page &* UInt64(pageByteCount))), \(name): \(what)")
    }
}

/// A set of page numbers: one bit each.
struct PageSet {
    private var words: [UInt64]
    private(set) var count = 0

    /// Creates an empty set for page numbers up to `last`.
    init(through last: UInt64) { words = Array(repeating: 0, count: Int(last / 64) + 1) }

    /// Inserts a page number, which must not exceed `last`. Returns false if it was already present.
    mutating func insert(_ page: UInt64) -> Bool {
        let bit: UInt64 = 1 << (page % 64)
        guard words[Int(page / 64)] & bit == 0 else { return false }
        words[Int(page / 64)] |= bit
        count += 1
        return true
    }
}
