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
    /// Number u64, transaction u64 (1.0 only), padding u16, flags u16, lower u16, upper u16.
    var headerByteCount: Int { file.pageHeaderByteCount }
    var flagsOffset: Int { headerByteCount - 6 }
    var lowerOffset: Int { headerByteCount - 4 }
    var upperOffset: Int { headerByteCount - 2 }
    /// Pages in a run of overflow pages, in place of lower and upper.
    var overflowCountOffset: Int { lowerOffset }
    /// What a node holds in place of a large value: the first page u64, and in 1.0 a transaction u64 and a page count u64.
    var overflowReferenceByteCount: Int { file == .lmdb09 ? 8 : 24 }

    /// Reads lower, upper or the pointer to a node, as an offset from the start of the page.
    func position(in page: RawSpan, at offset: Int) -> Int {
        Int(page.integer(at: offset, UInt16.self)) + (file == .lmdb09 ? 0 : headerByteCount)
    }

    /// The transaction that wrote a page; 0 if the format does not record it.
    func transaction(of page: RawSpan) -> UInt64 { file == .lmdb09 ? 0 : page.integer(at: 8) }

    /// Bytes from the start of a key to its value.
    func paddedKeyByteCount(_ count: Int) -> Int { file == .lmdb09 ? count : (count + 1) & ~1 }

    /// Count of data or page number in two halves, flags, count of key.
    static let nodeHeaderByteCount = 8
    static let nodeFlagsOffset = 4
    static let nodeKeyCountOffset = 6
    /// The longest key that LMDB 0.9 accepts; the store writes no longer one under 1.0.
    static let keyByteCountMax = 511

    /// Two pages of meta stand before all others.
    static let metaPageCount: UInt64 = 2
    static let metaMagic: UInt32 = 0xBEEF_C0DE
    /// Deeper than any tree that LMDB can walk.
    static let depthMax = 32

    enum Flag {
        static let branch: UInt16 = 0x01
        static let leaf: UInt16 = 0x02
        static let overflow: UInt16 = 0x04
        static let meta: UInt16 = 0x08
    }

    enum NodeFlag {
        /// The value lies in overflow pages; the node has their number.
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

/// One entry of a page: where its parts lie, after every offset and count was found to be within the page.
struct PageNode {
    var keyRange: Range<Int>
    /// The value in a leaf; the page number of its overflow pages where `isBig`.
    var valueRange: Range<Int>
    /// Bytes of the value, wherever it lies.
    var valueByteCount: Int
    var isBig: Bool
    var isDatabase: Bool
    /// In a branch page: the page below.
    var child: UInt64

    /// Bytes in the page, rounded as LMDB does.
    var byteCount: Int {
        (PageFormat.nodeHeaderByteCount + valueRange.upperBound - keyRange.lowerBound + 1) & ~1
    }

    /// Reads the entry that begins at an offset of a page; nil when it does not lie within.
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
            child = 0
        } else {
            isBig = false
            isDatabase = false
            valueByteCount = 0
            valueRange = keyRange.upperBound..<keyRange.upperBound
            child = UInt64(low) | UInt64(high) << 16 | UInt64(flags) << 32
        }
    }
}

/// What one of the two meta pages says: `MDB_meta`.
struct MetaPage: Equatable {
    var format: PageFormat
    var free: DatabaseRecord
    var main: DatabaseRecord
    /// Bytes of every page of the file.
    var pageByteCount: Int
    var lastPage: UInt64
    var transaction: UInt64

    /// Bytes of a meta page that mean something, in the longer format.
    private static let byteCount = 160

    /// Reads a meta page; nil when it is none, or of another format.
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

    /// The state of a transaction, or the newest one where that is nil.
    ///
    /// Nobody may commit meanwhile: a page that is being written may be read half old and half new.
    ///
    /// - Throws: `.notAStore` when the file does not begin as one of LMDB's; `.damaged` when only its second page is none;
    ///   `.failed` when the transaction given is not one of the newest two.
    static func read(_ file: any File, transaction: UInt64? = nil) throws(StoreError) -> MetaPage {
        let path = file.path.string
        guard let first = try read(file, at: 0) else {
            throw StoreError(.notAStore, path, "page 0 is no meta page of LMDB")
        }
        guard let second = try read(file, at: UInt64(first.pageByteCount)),
            second.pageByteCount == first.pageByteCount, second.format == first.format
        else { throw StoreError(.damaged, path, "page 1 is no meta page of LMDB") }
        guard let transaction else { return first.transaction >= second.transaction ? first : second }
        guard let wanted = [first, second].first(where: { $0.transaction == transaction }) else {
            throw StoreError(.failed, path, "state \(transaction) is not one of the newest two any more")
        }
        return wanted
    }

    private static func read(_ file: any File, at offset: UInt64) throws(StoreError) -> MetaPage? {
        let buffer = AlignedBuffer(byteCount: byteCount)
        let count = try StoreError.ofFiles { () throws(FileError) in
            var target = buffer.mutableBytes(0..<byteCount)
            return try file.read(into: &target, at: offset)
        }
        guard count == byteCount else { return nil }
        for format in FileFormat.allCases {
            if let meta = MetaPage(buffer.bytes(0..<byteCount), PageFormat(file: format)) { return meta }
        }
        return nil
    }
}
