internal import PosixIO
internal import SystemPackage

/// A file that refuses every change.
protocol ReadOnlyFile: File {}

extension ReadOnlyFile {
    func write(_ bytes: RawSpan, at offset: UInt64) throws(FileError) { throw refusal(.write) }
    func sync() throws(FileError) { throw refusal(.sync) }
    func syncAll() throws(FileError) { throw refusal(.sync) }
    func resize(to byteCount: UInt64) throws(FileError) { throw refusal(.resize) }
    func allocate(byteCount: UInt64) throws(FileError) { throw refusal(.allocate) }

    private func refusal(_ operation: FileOperation) -> FileError {
        FileError(operation, path, errno: .badFileDescriptor)
    }
}
