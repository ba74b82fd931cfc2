package import CoreTypes
internal import PosixIO
internal import SnapshotFile
package import SystemPackage

/// Writes the bytes of a snapshot to a path that an operator names. The copy replaces only an earlier backup of the same
/// cluster, and only after it is synced and verified. Used by one thread.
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
        let header = try Self.writing {
            try file.syncAll()
            let reader = try SnapshotReader(temporaryPath, fileSystem: fileSystem)
            try reader.verify()
            return reader.header
        }
        try Self.requireEarlierBackup(at: path, of: header.cluster, than: header.zxid)
        try Self.writing {
            try fileSystem.rename(temporaryPath, to: path)
            let directory = path.removingLastComponent()
            try fileSystem.syncDirectory(directory.isEmpty ? "." : directory)
        }
    }

    /// Throws if the path holds a snapshot that a backup of this cluster and zxid does not supersede. It may be the only copy.
    package static func requireEarlierBackup(at path: FilePath, of cluster: ClusterID, than zxid: Zxid)
        throws(EngineError)
    {
        guard let former = try? SnapshotReader(path, fileSystem: RealFileSystem()).header,
            former.cluster != cluster || former.zxid > zxid
        else { return }
        let cause =
            former.cluster == cluster
            ? "it has later writes" : "it is of another cluster, or of a lossy or merged recovery"
        throw EngineError(
            .directoryNotUsable,
            "refusing to replace the backup \(path) from \(former.time.utcText), because \(cause); check that the server has "
                + "its data, and then move the file away or choose another name")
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
