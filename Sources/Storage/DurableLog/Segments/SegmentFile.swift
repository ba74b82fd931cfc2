internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// A segment's file for reading. It can give up its descriptor, so that a long log does not exhaust the process's limit. Each
/// later read opens the file for its own duration, and fails if the segment has been retired.
final class SegmentFile: File {
    /// The number of newest segments that keep their descriptors.
    static let openCountMax = 32

    let path: FilePath
    private let fileSystem: any FileSystem
    private let kept: Mutex<(any File)?>

    init(_ path: FilePath, in fileSystem: any FileSystem) throws(FileError) {
        self.path = path
        self.fileSystem = fileSystem
        kept = Mutex(try fileSystem.open(path, []))
    }

    var openFile: (any File)? { kept.withLock { $0 } }

    func close() { kept.withLock { $0 = nil } }

    private func opened() throws(FileError) -> any File {
        if let file = kept.withLock({ $0 }) { return file }
        return try fileSystem.open(path, [])
    }

    func read(into bytes: inout MutableRawSpan, at offset: UInt64) throws(FileError) -> Int {
        try opened().read(into: &bytes, at: offset)
    }

    func byteCount() throws(FileError) -> UInt64 { try opened().byteCount() }

    func write(_ bytes: RawSpan, at offset: UInt64) throws(FileError) { throw readOnly(.write) }
    func sync() throws(FileError) { throw readOnly(.sync) }
    func syncAll() throws(FileError) { throw readOnly(.sync) }
    func resize(to byteCount: UInt64) throws(FileError) { throw readOnly(.resize) }
    func allocate(byteCount: UInt64) throws(FileError) { throw readOnly(.allocate) }

    private func readOnly(_ operation: FileOperation) -> FileError {
        FileError(operation, path, errno: .badFileDescriptor)
    }
}
