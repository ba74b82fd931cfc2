import CoreTypes
import LMDB
import PosixIO
import SystemPackage

/// Creates an empty LMDB data file, as a machine with a different page size would.
enum EmptyDataFile {
    /// Writes the two meta pages. LMDB reads the page size from them, and creates everything else when it opens the
    /// file.
    static func write(_ path: FilePath, pageByteCount: Int) throws {
        let format = try FileFormat.linked(for: path.string)
        let pages = ByteBuilder(capacity: 2 * pageByteCount)
        for number in 0..<2 {
            appendHeader(UInt64(number), format, to: pages)
            pages.append(littleEndian: UInt32(0xBEEF_C0DE))
            pages.append(littleEndian: format.rawValue)
            pages.append(zeros: 8)  // the map's address
            pages.append(littleEndian: UInt64(1) << 40)  // and size
            // The free list's record. Its first word holds the page size, and its flags select integer keys.
            appendEmptyDatabase(UInt32(pageByteCount), flags: 8, to: pages)
            appendEmptyDatabase(0, flags: 0, to: pages)
            pages.append(littleEndian: UInt64(1))  // the last page
            pages.append(zeros: 8)  // the transaction
            pages.append(zeros: (number + 1) * pageByteCount - pages.count)
        }
        let file = try RealFileSystem().open(path, [.write, .create])
        let bytes = pages.bytes
        try file.write(bytes, at: 0)
    }

    private static func appendHeader(_ number: UInt64, _ format: FileFormat, to pages: ByteBuilder) {
        pages.append(littleEndian: number)
        pages.append(zeros: format.pageHeaderByteCount - 14)
        pages.append(littleEndian: UInt16(8))  // a meta page
        pages.append(zeros: 4)
    }

    private static func appendEmptyDatabase(_ word: UInt32, flags: UInt16, to pages: ByteBuilder) {
        pages.append(littleEndian: word)
        pages.append(littleEndian: flags)
        pages.append(zeros: 2 + 4 * 8)  // depth, pages and entries
        pages.append(littleEndian: UInt64.max)  // no root
    }
}
