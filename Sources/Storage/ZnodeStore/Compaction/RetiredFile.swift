internal import LMDB
internal import PosixIO

/// A data file that a compaction has replaced. It has no name, but readers may still use it.
///
/// Unmapping and freeing a large file takes long and delays the fsyncs of other files. So the writer keeps the last
/// reference, and frees the file in steps.
struct RetiredFile {
    private var mapped: StoreFile?
    private let handle: RealFile?
    private var unmappedByteCount = 0

    /// Unmapping holds the lock of the address space, which the event loop's allocations may need. This much takes
    /// about 0.7 ms.
    static let byteCountPerStep = 32 * 1_048_576

    init(_ file: StoreFile, handle: RealFile?) {
        mapped = file
        self.handle = handle
    }

    /// The size that remains to be freed, which is never 0.
    var byteCount: Int { max(Int(clamping: (try? handle?.byteCount()) ?? 0), 1) }

    /// Whether the last `release` had to wait for a reader.
    private(set) var isInUse = true

    /// Frees a part of the file, unless a reader still uses it.
    ///
    /// - Returns: whether this value can now be dropped.
    mutating func release() -> Bool {
        if mapped != nil {
            isInUse = !isKnownUniquelyReferenced(&mapped)
            guard !isInUse else { return false }
            let part = unmappedByteCount..<unmappedByteCount + Self.byteCountPerStep
            try? mapped?.environment.releaseResidentPages(part)
            unmappedByteCount = part.upperBound
            guard unmappedByteCount >= mapped?.usedByteCount ?? 0 else { return false }
            mapped = nil
        }
        return handle?.shrinkIfUnreachable() != true
    }
}
