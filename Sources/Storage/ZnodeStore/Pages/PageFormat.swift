internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage

/// The layout of LMDB's pages on a little-endian 64-bit machine, as far as the audit needs it. The article *ZnodeStore*
/// lists the differences between the two formats.
///
/// Source: `mdb.c` of LMDB 0.9.24 and 1.0.2, structures `MDB_page`, `MDB_node`, `MDB_ovpage`, `MDB_db` and `MDB_meta`.
struct PageFormat: Equatable {
    let file: FileFormat

    /// Possible page sizes. LMDB uses the machine's page size, but 0.9 at most 32 KiB.
    var byteCounts: ClosedRange<Int> { 4_096...(file == .lmdb09 ? 32_768 : 65_536) }
    /// The size of a page header. Its fields are the page number (u64), the transaction ID (u64, LMDB 1.0 only),
    /// padding (u16), flags (u16), and the start and end of the page's free space (`lower` and `upper`, u16 each).
    var headerByteCount: Int { file.pageHeaderByteCount }
    var flagsOffset: Int { headerByteCount - 6 }
    var lowerOffset: Int { headerByteCount - 4 }
    var upperOffset: Int { headerByteCount - 2 }
    /// The offset of the page count in the header of an overflow page. The count replaces the free space bounds `lower`
    /// and `upper`.
    var overflowCountOffset: Int { lowerOffset }
    /// The size of the reference that a leaf entry holds instead of a value in overflow pages: the first page number
    /// (u64), and in LMDB 1.0 also a transaction ID (u64) and a page count (u64).
    var overflowReferenceByteCount: Int { file == .lmdb09 ? 8 : 24 }

    /// Reads a 16-bit position within a page: a bound of its free space, or a pointer to an entry. Returns it as an
    /// offset from the start of the page; LMDB 1.0 stores it relative to the end of the header.
    func position(in page: RawSpan, at offset: Int) -> Int {
        Int(page.integer(at: offset, UInt16.self)) + (file == .lmdb09 ? 0 : headerByteCount)
    }

    /// The transaction that wrote a page; 0 if the format does not record it.
    func transaction(of page: RawSpan) -> UInt64 { file == .lmdb09 ? 0 : page.integer(at: 8) }

    /// Bytes from the start of a key to its value.
    func paddedKeyByteCount(_ count: Int) -> Int { file == .lmdb09 ? count : (count + 1) & ~1 }

    /// The size of the header of a page entry (`MDB_node`). It holds the data size or child page number in two 16-bit
    /// halves, the flags, and the key size.
    static let nodeHeaderByteCount = 8
    static let nodeFlagsOffset = 4
    static let nodeKeyCountOffset = 6
    /// The longest key that LMDB 0.9 accepts; the store writes no longer one under 1.0.
    static let keyByteCountMax = 511

    /// The file begins with two meta pages.
    static let metaPageCount: UInt64 = 2
    static let metaMagic: UInt32 = 0xBEEF_C0DE
    /// The maximum B-tree depth that the page check accepts. LMDB cannot traverse a deeper tree.
    static let depthMax = 32

    enum Flag {
        static let branch: UInt16 = 0x01
        static let leaf: UInt16 = 0x02
        static let overflow: UInt16 = 0x04
        static let meta: UInt16 = 0x08
    }

    enum NodeFlag {
        /// The value is in overflow pages, and the node holds the first page's number.
        static let big: UInt16 = 0x01
        /// The value is the record of a named database.
        static let database: UInt16 = 0x02
    }
}

/// The record of one database: `MDB_db`.
struct DatabaseRecord: Equatable {
    static let byteCount = 48
    private static let noRoot = UInt64.max

    var depth: UInt16
    var branchPageCount: UInt64
    var leafPageCount: UInt64
    var overflowPageCount: UInt64
    var entryCount: UInt64
    var root: UInt64

    /// Reads the record at an offset, which the caller has checked to be in the span.
    init(_ bytes: RawSpan, at offset: Int) {
        depth = bytes.integer(at: offset + 6)
        branchPageCount = bytes.integer(at: offset + 8)
        leafPageCount = bytes.integer(at: offset + 16)
        overflowPageCount = bytes.integer(at: offset + 24)
        entryCount = bytes.integer(at: offset + 32)
        root = bytes.integer(at: offset + 40)
    }

    var isEmpty: Bool { root == Self.noRoot }
}

/// The positions of the parts of one page entry, all verified to be within the page.
struct PageNode {
    var keyRange: Range<Int>
    /// In a leaf page: the byte range of the value or, if `isBig`, of the reference to the overflow pages that hold it.
    var valueRange: Range<Int>
    /// The size of the value, whether it is inline or in overflow pages.
    var valueByteCount = 0
    var isBig = false
    var isDatabase = false
    /// In a branch page: the number of the child page.
    var child: UInt64 = 0

    /// The space that the entry takes in its page, rounded up to an even size as LMDB does.
    var byteCount: Int {
        (PageFormat.nodeHeaderByteCount + valueRange.upperBound - keyRange.lowerBound + 1) & ~1
    }

    /// Decodes the entry at an offset. Returns nil if it is invalid or extends beyond the page.
    init?(_ page: RawSpan, at offset: Int, isLeaf: Bool, _ format: PageFormat) {
        let start = offset + PageFormat.nodeHeaderByteCount
        guard offset >= format.headerByteCount, offset % 2 == 0, start <= page.byteCount else { return nil }
        let low: UInt16 = page.integer(at: offset)
        let high: UInt16 = page.integer(at: offset + 2)
        let flags: UInt16 = page.integer(at: offset + PageFormat.nodeFlagsOffset)
        let keyCount = Int(page.integer(at: offset + PageFormat.nodeKeyCountOffset, UInt16.self))
        guard keyCount <= PageFormat.keyByteCountMax, start + keyCount <= page.byteCount else { return nil }
        keyRange = start..<(start + keyCount)
        if isLeaf {
            guard flags == 0 || flags == PageFormat.NodeFlag.big || flags == PageFormat.NodeFlag.database else {
                return nil
            }
            isBig = flags == PageFormat.NodeFlag.big
            isDatabase = flags == PageFormat.NodeFlag.database
            valueByteCount = Int(low) | Int(high) << 16
            let inPage = isBig ? format.overflowReferenceByteCount : valueByteCount
            let valueStart = start + format.paddedKeyByteCount(keyCount)
            guard inPage <= page.byteCount - valueStart else { return nil }
            valueRange = valueStart..<(valueStart + inPage)
        } else {
            valueRange = keyRange.upperBound..<keyRange.upperBound
            child = UInt64(low) | UInt64(high) << 16 | UInt64(flags) << 32
        }
    }
}

/// The contents of one of the two meta pages: `MDB_meta`.
struct MetaPage: Equatable {
    var format: PageFormat
    var free: DatabaseRecord
    var main: DatabaseRecord
    /// Bytes of every page of the file.
    var pageByteCount: Int
    var lastPage: UInt64
    var transaction: UInt64

    /// The number of bytes to read from a meta page. It covers all fields in both formats; that of LMDB 1.0 is the
    /// longer one.
    private static let byteCount = 160

    /// Decodes a meta page. Returns nil if the page is not a meta page of this format.
    private init?(_ page: RawSpan, _ format: PageFormat) {
        let start = format.headerByteCount
        self.format = format
        pageByteCount = Int(page.integer(at: start + 24, UInt32.self))
        guard page.integer(at: format.flagsOffset, UInt16.self) == PageFormat.Flag.meta,
            page.integer(at: start, UInt32.self) == PageFormat.metaMagic,
            page.integer(at: start + 4, UInt32.self) == format.file.rawValue,
            format.byteCounts.contains(pageByteCount), pageByteCount.nonzeroBitCount == 1
        else { return nil }
        free = DatabaseRecord(page, at: start + 24)
        main = DatabaseRecord(page, at: start + 24 + DatabaseRecord.byteCount)
        lastPage = page.integer(at: start + 24 + 2 * DatabaseRecord.byteCount)
        transaction = page.integer(at: start + 32 + 2 * DatabaseRecord.byteCount)
        guard lastPage >= PageFormat.metaPageCount - 1 else { return nil }
    }

    /// Reads the meta page of a transaction, or the newest one if `transaction` is nil.
    ///
    /// The caller must prevent concurrent commits, because a page that is being written may be read half old and half
    /// new.
    ///
    /// - Throws: `.notAStore` if the first page is not an LMDB meta page; `.damaged` if only the second is not;
    ///   `.failed` if the transaction is not one of the newest two.
    static func read(_ file: any File, transaction: UInt64? = nil) throws(StoreError) -> MetaPage {
        let path = file.path.string
        guard let first = try read(file, at: 0) else {
            throw StoreError(.notAStore, path, "page 0 is not an LMDB meta page")
        }
        guard let second = try read(file, at: UInt64(first.pageByteCount)),
            second.pageByteCount == first.pageByteCount, second.format == first.format
        else { throw StoreError(.damaged, path, "page 1 is not an LMDB meta page") }
        guard let transaction else { return first.transaction >= second.transaction ? first : second }
        guard let wanted = [first, second].first(where: { $0.transaction == transaction }) else {
            throw StoreError(.failed, path, "transaction \(transaction) is no longer one of the newest two")
        }
        return wanted
    }

    private static func read(_ file: any File, at offset: UInt64) throws(StoreError) -> MetaPage? {
        let buffer = AlignedBuffer(byteCount: byteCount)
        let count = try StoreError.ofFiles { () throws(FileError) in
            try file.read(0..<byteCount, of: buffer, at: offset)
        }
        guard count == byteCount else { return nil }
        for format in FileFormat.allCases {
            if let meta = MetaPage(buffer.bytes(0..<byteCount), PageFormat(file: format)) { return meta }
        }
        return nil
    }
}
