internal import PosixIO
package import ReplicaDirectory
package import SystemPackage

/// Keeps a followed copy from filling a volume that ZooKeeper may share.
package struct SpaceReserve {
    private let folder: FilePath

    package init(folder: FilePath) { self.folder = folder }

    /// Two of ZooKeeper's preallocated log files, and one checkpoint.
    private static let baseByteCount: UInt64 = 192 << 20

    /// Throws `.diskFull` unless there is also free space for a merge of the copy and for ZooKeeper's next snapshot.
    package func require(treeByteCount: UInt64) throws(EngineError) {
        let needed = Self.baseByteCount + 2 * treeByteCount
        let free = try EngineError.ofFiles("cannot read the free space") { () throws(FileError) in
            try RealFileSystem().freeByteCount(folder)
        }
        if free >= needed { return }
        throw EngineError(
            .diskFull,
            "\(folder.removingLastComponent()): the copy does not fit: \(free >> 20) MiB are free, and at least "
                + "\(needed >> 20) MiB must stay free for ZooKeeper and for merges; provide 200 MiB plus four times "
                + "the size of a ZooKeeper snapshot, or use another volume")
    }
}
