internal import LMDB
internal import PosixIO

/// A data file that a compaction has replaced. It has no name, but readers may still use it.
///
/// Unmapping and freeing a large file takes long and delays the fsyncs of other files. So the writer keeps the last
/// reference, and frees the file in steps.
struct RetiredFile {
    private var mapped: StoreFile?
    private let handle: RealFile?

    init(_ file: StoreFile, handle: RealFile?) {
        mapped = file
        self.handle = handle
    }

    var isInUse: Bool { mapped != nil }

    /// Frees a part of the file, unless a reader still uses it.
    ///
    /// - Returns: whether this value can now be dropped.
    mutating func release() -> Bool {
        if mapped != nil {
            guard isKnownUniquelyReferenced(&mapped) else { return false }
            try? mapped?.environment.releaseResidentPages()
            mapped = nil
        }
        return handle?.shrinkIfUnreachable() != true
    }
}
