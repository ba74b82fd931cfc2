internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The two files that hold a log's `DurablePosition`.
struct PositionFiles: Sendable {
    let fileSystem: any FileSystem
    /// Written before each acknowledgement, and never synced. It is beside the segments, so that a commit depends on no other disk.
    let latest: FilePath
    /// Synced in the background. It is in the data directory, so that it also reveals an old copy of the log's directory.
    let synced: FilePath

    /// The offsets of the two copies in `synced`, which share no block.
    static let copyOffsets = [0, UInt64(Layout.blockByteCount)]

    /// - Parameter dataDirectory: nil for a log that belongs to no data directory.
    init(_ fileSystem: any FileSystem, directory: FilePath, dataDirectory: FilePath?) {
        self.fileSystem = fileSystem
        latest = directory.appending("durable-position.latest")
        synced = (dataDirectory ?? directory).appending("durable-position")
    }

    /// Reads all copies. A missing or corrupt one is nil.
    func read() throws(FileError) -> [DurablePosition?] {
        try read(latest, at: [0]) + read(synced, at: Self.copyOffsets)
    }

    func read(_ path: FilePath, at offsets: [UInt64]) throws(FileError) -> [DurablePosition?] {
        try offsets.map { offset throws(FileError) in
            do throws(FileError) {
                let bytes = try fileSystem.open(path, []).read(byteCountMax: DurablePosition.byteCount, at: offset)
                return unsafe DurablePosition(decoding: bytes.span.bytes)
            } catch {
                guard error.errno == .noSuchFileOrDirectory || error.provesCorruption else { throw error }
                return nil
            }
        }
    }

    /// Durable on return.
    func remove() throws(FileError) {
        for path in [latest, synced] {
            if try fileSystem.exists(path) { try fileSystem.remove(path) }
            try fileSystem.syncDirectory(path.removingLastComponent())
        }
    }
}
