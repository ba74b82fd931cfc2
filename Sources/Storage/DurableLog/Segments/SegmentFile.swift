internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// A segment's bytes for reading, from `log-n` while that exists and from `log-n.packed` afterwards. The packer may run in
/// another process.
///
/// It can give up its descriptor, so that a long log does not exhaust the process's limit, and keeps none for a packed file.
/// Each read then opens the file for its own duration, and fails if the segment has been retired.
final class SegmentFile: ReadOnlyFile {
    /// The number of newest segments that keep their descriptors.
    static let openCountMax = 32

    private struct State {
        var kept: (any File)?
        var isPacked = false
    }

    private let unpackedPath: FilePath
    private let packedPath: FilePath
    private let fileSystem: any FileSystem
    private let state = Mutex(State())

    init(_ ordinal: UInt64, in directory: FilePath, _ fileSystem: any FileSystem) throws(FileError) {
        unpackedPath = directory.appending(SegmentName.log(ordinal).string)
        packedPath = directory.appending(SegmentName.packed(ordinal).string)
        self.fileSystem = fileSystem
        let file = try openUnpacked()
        state.withLock { $0.kept = file }
    }

    var isPacked: Bool { state.withLock { $0.isPacked } }
    var path: FilePath { isPacked ? packedPath : unpackedPath }
    var openFile: (any File)? { state.withLock { $0.kept } }

    func close() { state.withLock { $0.kept = nil } }

    func notePacked() { state.withLock { $0 = State(kept: nil, isPacked: true) } }

    func read(into bytes: inout MutableRawSpan, at offset: UInt64) throws(FileError) -> Int {
        if let file = try openUnpacked() {
            let count = try file.read(into: &bytes, at: offset)
            // The file is recycled only after it has lost its name, so this check must follow the read.
            guard detectPacking() else { return count }
        }
        return try readablePacked().read(into: &bytes, at: offset)
    }

    /// The size before packing.
    func byteCount() throws(FileError) -> UInt64 {
        if let file = try openUnpacked() { return try file.byteCount() }
        return try readablePacked().byteCount()
    }

    func openPacked() throws(LogError) -> PackedSegment {
        try PackedSegment(LogError.mapping { () throws(FileError) in try fileSystem.open(packedPath, []) })
    }

    /// A corrupt header makes every byte unreadable.
    private func readablePacked() throws(FileError) -> PackedSegment {
        do throws(LogError) {
            return try openPacked()
        } catch {
            if case .file(let error) = error { throw error }
            throw FileError(.read, packedPath, errno: .ioError)
        }
    }

    /// Nil if the segment is packed.
    private func openUnpacked() throws(FileError) -> (any File)? {
        let known = state.withLock { $0 }
        if known.isPacked || known.kept != nil { return known.kept }
        do throws(FileError) {
            return try fileSystem.open(unpackedPath, [])
        } catch {
            guard error.errno == .noSuchFileOrDirectory, detectPacking() else { throw error }
            return nil
        }
    }

    /// Returns whether the packed file has replaced the other one by now.
    private func detectPacking() -> Bool {
        if (try? fileSystem.exists(unpackedPath)) != true, (try? fileSystem.exists(packedPath)) == true { notePacked() }
        return isPacked
    }
}
