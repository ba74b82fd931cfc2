internal import CoreTypes
internal import PosixIO
internal import SnapshotFile
package import SystemPackage

/// Writes the bytes of a snapshot to a path that an operator names. The copy replaces an earlier snapshot only after it
/// is synced and verified, and never replaces another kind of file. Used by one thread.
package final class BackupFile {
    /// Unique, because several processes may write to the same target. Removed unless `finish` succeeds.
    package let temporaryPath: FilePath
    private let path: FilePath
    private let file: any File
    private let fileSystem = RealFileSystem()
    private var byteCount: UInt64 = 0

    /// Keeps the disk queue short, because the transaction log may be on the same disk.
    private static let syncByteCount: UInt64 = 1 << 20

    /// - Parameter target: may be a symbolic link to a snapshot.
    package init(_ target: FilePath) throws(EngineError) {
        let path = target.followingLink()
        var random = SystemRandomNumberGenerator()
        let temporaryPath = FilePath("\(path).new-\(Identifier128(using: &random))")
        file = try Self.writing {
            try SnapshotWriter.refuseOther(at: path, fileSystem: RealFileSystem())
            return try RealFileSystem().open(temporaryPath, [.write, .create])
        }
        self.path = path
        self.temporaryPath = temporaryPath
    }

    deinit { try? fileSystem.remove(temporaryPath) }

    package func append(_ bytes: [UInt8]) throws(EngineError) {
        let offset = byteCount
        byteCount += UInt64(bytes.count)
        try Self.writing {
            try unsafe file.write(bytes.span.bytes, at: offset)
            if byteCount / Self.syncByteCount > offset / Self.syncByteCount { try file.sync() }
        }
    }

    package func finish() throws(EngineError) {
        try Self.writing {
            try file.syncAll()
            try SnapshotReader(temporaryPath, fileSystem: fileSystem).verify()
            try fileSystem.rename(temporaryPath, to: path)
            let directory = path.removingLastComponent()
            try fileSystem.syncDirectory(directory.isEmpty ? "." : directory)
        }
    }

    private static func writing<Value>(_ body: () throws -> Value) throws(EngineError) -> Value {
        do {
            return try body()
        } catch {
            let isFull = (error as? FileError)?.isOutOfSpace == true
            throw EngineError(isFull ? .diskFull : .directoryNotUsable, "cannot write the backup: \(error)")
        }
    }
}
