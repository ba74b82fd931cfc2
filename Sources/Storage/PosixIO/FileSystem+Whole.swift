package import SystemPackage

/// Helpers that read or replace a small file as a whole.
extension FileSystem {
    /// Reads a whole file. Throws if it is longer than `byteCountMax`.
    package func readFile(_ path: FilePath, byteCountMax: Int) throws(FileError) -> [UInt8] {
        let file = try open(path, [])
        let size = try file.byteCount()
        guard size <= UInt64(byteCountMax) else { throw FileError(.read, path, errno: .fileTooLarge) }
        return try file.read(byteCountMax: Int(size), at: 0)
    }

    /// Reads up to `byteCountMax` bytes of a file whose size the system does not report, such as one under `/proc`.
    package func readStream(_ path: FilePath, byteCountMax: Int) throws(FileError) -> [UInt8] {
        try open(path, []).read(byteCountMax: byteCountMax, at: 0)
    }

    /// Replaces a file atomically: after a crash, it has either the complete old contents or the complete new ones.
    ///
    /// Writes a temporary file with the suffix ".new", syncs it, renames it and syncs the directory. Durable on return.
    package func replaceFile(_ path: FilePath, with bytes: RawSpan) throws(FileError) {
        let directory = path.removingLastComponent()
        let name = path.lastComponent?.string ?? ""
        let temporary = directory.appending(name + ".new")
        if try exists(temporary) { try remove(temporary) }
        let file = try open(temporary, [.write, .create])
        try file.write(bytes, at: 0)
        try file.syncAll()
        try rename(temporary, to: path)
        try syncDirectory(directory)
    }

    /// The implementation for file systems without symbolic links.
    package func removeAll(_ path: FilePath) throws(FileError) {
        if (try? remove(path)) != nil { return }
        for name in try list(path) { try removeAll(path.appending(name)) }
        try remove(path)
    }

    /// Overwrites an existing file in place, for a disk without space for a second copy. Durable on return, but not
    /// atomic: a crash during the call may leave any contents.
    package func overwriteFile(_ path: FilePath, with bytes: RawSpan) throws(FileError) {
        let file = try open(path, .write)
        try file.write(bytes, at: 0)
        try file.resize(to: UInt64(bytes.byteCount))
        try file.syncAll()
    }

    /// Creates a directory and any missing ancestors. The directory and its entries are durable on return.
    ///
    /// Also syncs an existing directory and its entry in the parent, because an earlier process may have been killed
    /// before it did so. Its ancestors need no sync, because they were durable before it was created.
    package func createDirectories(_ path: FilePath) throws(FileError) {
        // The root always exists and has no parent, so the recursion ends here.
        if path.lastComponent == nil { return }
        let parent = path.removingLastComponent()
        let isThere = try exists(path)
        if !isThere, !parent.isEmpty { try createDirectories(parent) }
        try createDirectory(path)
        do throws(FileError) {
            try syncDirectory(parent.isEmpty ? "." : parent)
        } catch {
            // Syncing the parent failed. Ignore that if the directory already existed, unless it is an I/O error: such
            // a directory may be a mount point, or have a parent that this user cannot open.
            guard isThere, error.errno != .ioError else { throw error }
        }
        if isThere { try syncDirectory(path) }
    }
}

extension File {
    /// Reads into `range` of `buffer`, and returns the number of bytes read.
    package func read(_ range: Range<Int>, of buffer: AlignedBuffer, at offset: UInt64) throws(FileError) -> Int {
        var span = buffer.mutableBytes(range)
        return try read(into: &span, at: offset)
    }

    /// Reads `byteCountMax` bytes, or fewer if the file ends first.
    package func read(byteCountMax: Int, at offset: UInt64) throws(FileError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: byteCountMax)
        var span = bytes.mutableSpan
        var raw = unsafe span.mutableBytes
        let count = try read(into: &raw, at: offset)
        return Array(bytes.prefix(count))
    }
}
