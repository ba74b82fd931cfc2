internal import CoreTypes

/// One of the two pages at the start of an LMDB file (`MDB_meta`). The one with the higher transaction is current.
package struct MetaPage {
    package let geometry: MappedFile.Geometry
    /// The root of the database that lists the named ones; 0 if there are none.
    package let mainRoot: Int
    package let transaction: UInt64

    /// The bytes that cover all fields in both formats.
    package static let byteCount = 160

    /// Returns nil if the bytes are not the start of a meta page.
    package init?(_ page: RawSpan) {
        guard page.byteCount >= Self.byteCount else { return nil }
        for format in FileFormat.allCases {
            let start = format.pageHeaderByteCount
            let pageByteCount = Int(page.integer(at: start + 24, UInt32.self))
            let lastPage = page.integer(at: start + 120, Int.self)
            guard page.integer(at: start, UInt32.self) == 0xBEEF_C0DE,
                page.integer(at: start + 4, UInt32.self) == format.rawValue,
                (4_096...65_536).contains(pageByteCount), pageByteCount.nonzeroBitCount == 1,
                (1..<1 << 40).contains(lastPage)
            else { continue }
            geometry = .init(format: format, pageByteCount: pageByteCount, pageCount: lastPage + 1, salt: nil)
            mainRoot = max(page.integer(at: start + 112, Int.self), 0)
            transaction = page.integer(at: start + 128)
            return
        }
        return nil
    }
}
