internal import LMDB
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Measures the store's pages that are resident in this process's page tables. Limits them for offline tools, which
/// read each page only once. A server has no limit.
///
/// These are clean pages that the kernel can reclaim at any time. They count as this process's memory, however, and the
/// kernel offers no limit for them. Above the limit, this class releases consecutive 8 MiB windows of the file,
/// continuing where it last stopped, until the resident size is an eighth below the limit. Frequently read pages come
/// back at the cost of one minor fault per 64 KiB.
final class Residency: Sendable {
    private let environment: Environment
    private let byteCountMax: Int?
    /// `/proc/self/statm`, kept open; nil where there is none.
    private let statistics: (any File)?
    /// The resident size of mapped files before the store was opened, which is the executable itself.
    private let baseByteCount: Int
    /// A counter that selects the next 8 MiB range of the data file whose pages are released, so that releases rotate
    /// through the file.
    private let windowStart = Atomic(0)

    private static let windowByteCount = 8 * 1_048_576
    /// `releaseAll` does nothing unless more than this many bytes of the store are resident, because the gain would be
    /// too small.
    private static let releasedByteCountMin = 16 * 1_048_576

    init(_ environment: Environment, byteCountMax: Int?) {
        self.environment = environment
        self.byteCountMax = byteCountMax
        statistics = try? RealFileSystem().open("/proc/self/statm", [])
        baseByteCount = Self.read(statistics) ?? 0
    }

    /// The approximate resident size of the file; nil if the kernel does not report it.
    var byteCount: Int? { Self.read(statistics).map { max($0 - baseByteCount, 0) } }

    /// Releases pages if they exceed the limit. Costs about 1 µs if they do not. Thread-safe.
    func releaseIfNeeded() {
        guard let byteCountMax, let byteCount, byteCount > byteCountMax else { return }
        let wanted = byteCountMax - byteCountMax / 8
        let windowCount = environment.information.usedByteCount / Self.windowByteCount + 1
        for _ in 0..<windowCount {
            release(windowOf: windowCount)
            if let left = self.byteCount, left <= wanted { return }
        }
    }

    /// Releases all pages, unless too few are resident to make that worthwhile.
    func releaseAll() {
        guard let byteCount, byteCount > Self.releasedByteCountMin else { return }
        // A failure affects only the reported memory use, so it is ignored.
        try? environment.releaseResidentPages()
    }

    private func release(windowOf windowCount: Int) {
        let number = windowStart.wrappingAdd(1, ordering: .relaxed).oldValue % windowCount
        let start = number * Self.windowByteCount
        try? environment.releaseResidentPages(start..<(start + Self.windowByteCount))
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
                if field == 3 { return pages * Environment.machinePageByteCount }
            } else if field == 2, byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") {
                pages = pages * 10 + Int(byte - UInt8(ascii: "0"))
            }
        }
        return nil
    }
}
