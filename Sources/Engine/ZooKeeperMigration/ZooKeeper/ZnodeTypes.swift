internal import CoreTypes
package import DirectoryTools
internal import PosixIO
package import ReplicaDirectory
internal import SystemPackage
internal import ZnodeTree

/// Which znodes are containers or have a TTL, according to ZooKeeper's files. The client protocol does not reveal that.
///
/// A znode's type never changes, so the files need not be current. Outdated files only lack the znodes that were
/// created later.
package struct ZnodeTypes {
    /// Identifies one znode by its path, creation zxid and creation time. A path alone is not enough, because a znode
    /// can be deleted and created again with another type.
    struct Creation: Hashable {
        var path: [UInt8]
        var zxid: UInt64
        var milliseconds: Int64

        init(_ path: [UInt8], _ zxid: Zxid, _ time: WallClockTime) {
            self.path = path
            self.zxid = zxid.rawValue
            milliseconds = time.rawValue
        }
    }

    /// The result of restoring the container and TTL types of znodes that were copied from a running ZooKeeper.
    package struct Report: Sendable {
        package var containerCount = 0
        package var ttlCount = 0
        /// The number of copied znodes that ZooKeeper's files do not contain. Their type is unknown, so they stay
        /// persistent.
        var unknownCount = 0
        var unknownExamples: [[UInt8]] = []

        package var omissions: Omissions {
            var omissions = Omissions()
            guard unknownCount > 0 else { return omissions }
            omissions.add(
                "the container or TTL types of \(unknownCount) znodes, such as \(unknownExamples.map(\.pathText).joined(separator: ", ")), "
                    + "which are not in the files of --types-from",
                remedy:
                    "use a snapshot that is taken after the writers have stopped, or ZooKeeper's dataDir and --zookeeper-log-dir"
            )
            return omissions
        }
    }

    private var reapables: [Creation: ZnodeOwner] = [:]
    /// Hashes of the znodes that are neither containers nor TTL znodes. Only hashes are kept, because there may be very
    /// many. A collision can only hide that a znode's type is unknown.
    private var others: Set<Int> = []

    /// - Parameters:
    ///   - source: a snapshot file, or ZooKeeper's `dataDir`. ZooKeeper may be running.
    ///   - logSource: ZooKeeper's `dataLogDir`, if it has one.
    package init(source: String, logSource: String?, scratch: String, onStep: (String) -> Void) throws(EngineError) {
        let unpacked = try ScratchDirectory(FilePath(scratch).appending("aviaryctl-import"))
        defer { extendLifetime(unpacked) }
        guard (try? RealFileSystem().list(FilePath(source))) != nil else {
            let path = FilePath(source)
            try add(ZooKeeperSnapshot(path: try CompressedSnapshot(path: path).unpack(into: unpacked) ?? path))
            return
        }
        let files = try ZooKeeperDirectory(source, logSource: logSource)
            .newestFiles(unpackingInto: unpacked, onStep)
        if let snapshot = files.snapshot { try add(ZooKeeperSnapshot(path: snapshot)) }
        for log in files.logs {
            onStep("reading \(log)")
            do throws(EngineError) {
                try add(ZooKeeperLog(path: log))
            } catch {
                // ZooKeeper may still be appending to this log, which can make it look corrupt. Skip the rest of the
                // file; znodes created there are reported as having an unknown type.
                onStep("warning: skipping the rest of a transaction log: \(error)")
            }
        }
    }

    /// The type of a znode, encoded as its owner: a container, a TTL, or `ZnodeOwner.none` for any other znode. Nil if
    /// ZooKeeper's files do not contain the znode.
    func owner(of creation: Creation) -> ZnodeOwner? {
        reapables[creation] ?? (others.contains(creation.hashValue) ? ZnodeOwner.none : nil)
    }

    private mutating func add(_ snapshot: ZooKeeperSnapshot) throws(EngineError) {
        _ = try snapshot.read(
            onSession: { _, _ in }, onNode: { add(Creation($0.path, $0.stat.czxid, $0.stat.ctime), $0.stat.owner) })
    }

    private mutating func add(_ log: ZooKeeperLog) throws(EngineError) {
        try log.read { transaction in
            for case .create(let path, _, _, let owner, _) in transaction.changes {
                add(Creation(path, transaction.zxid, transaction.time), owner)
            }
        }
    }

    private mutating func add(_ creation: Creation, _ owner: ZnodeOwner) {
        // One multi can create a path, delete it and create it again, so two creations can have the same path, zxid and
        // time. The later one overwrites the earlier one.
        reapables[creation] = owner.isReapable ? owner : nil
        if !owner.isReapable { others.insert(creation.hashValue) }
    }
}
