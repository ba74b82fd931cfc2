internal import LMDB
internal import PosixIO
internal import SystemPackage

/// Measures the store's pages that are resident in this process's page tables. Limits them for offline tools, which
/// read each page only once. A server has no limit.
///
/// These are clean pages that the kernel can reclaim at any time. They count as this process's memory, however, and the
/// kernel offers no limit for them. Released pages come back at the cost of one minor fault per 64 KiB.
final class Residency: Sendable {
    private let byteCountMax: Int?
    /// `/proc/self/statm`, kept open; nil where there is none.
    private let statistics: (any File)?
    /// The resident size of mapped files before the store was opened, which is the executable itself.
    private let baseByteCount: Int

    init(byteCountMax: Int?) {
        self.byteCountMax = byteCountMax
        statistics = try? RealFileSystem().open("/proc/self/statm", [])
        baseByteCount = Self.read(statistics) ?? 0
    }

    /// The approximate resident size of the store; nil if the kernel does not report it.
    var byteCount: Int? { Self.read(statistics).map { max($0 - baseByteCount, 0) } }

    /// Releases the pages if they exceed the limit. Costs about 1 µs if they do not. Thread-safe.
    func releaseIfNeeded(_ tables: TableSet) { if let byteCountMax { release(tables, above: byteCountMax) } }

    /// Releases all pages, unless too few are resident to make that worthwhile.
    func release(_ tables: TableSet, above byteCountMin: Int = 16 * 1_048_576) {
        guard let byteCount, byteCount > byteCountMin else { return }
        for file in tables.files { file.releaseResidentPages() }
    }

    /// Parses the third field of `statm`, the resident file-backed pages, and returns their size in bytes.
    private static func read(_ statistics: (any File)?) -> Int? {
        guard let statistics else { return nil }
        var bytes: InlineArray<128, UInt8> = InlineArray(repeating: 0)
        var span = bytes.mutableSpan
        var raw = unsafe span.mutableBytes
        guard let count = try? statistics.read(into: &raw, at: 0) else { return nil }
        var field = 0
        var pages = 0
        for offset in 0..<count {
            let byte = unsafe raw.unsafeLoad(fromByteOffset: offset, as: UInt8.self)
            if byte == UInt8(ascii: " ") {
                field += 1
                if field == 3 { return pages * MappedFile.machinePageByteCount }
            } else if field == 2, byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") {
                pages = pages * 10 + Int(byte - UInt8(ascii: "0"))
            }
        }
        return nil
    }
}
