package import CoreTypes
internal import PosixIO
package import ReplicaEngine
package import SystemPackage
internal import ZnodeStore
internal import ZnodeTree
internal import ZooKeeperWire

/// Creates a data directory from ZooKeeper's newest intact snapshot and the later transaction log.
///
/// Everything that a client can see is preserved: data, ACLs, Stats, zxids, and sessions with their ephemeral znodes.
/// The exception is /zookeeper/config, which lists the old servers.
package struct ZooKeeperImport {
    /// A summary of the import.
    package struct Report: Sendable {
        package enum Digest: String, Sendable { case matches, differs, none }

        /// The ZooKeeper snapshot that the import started from. Nil if there was none, and all data came from the
        /// transaction log.
        package var snapshot: FilePath?
        package var transactionCount = 0
        /// The zxid of the last imported write. If the source was an ensemble, the new directory continues at a higher
        /// zxid, which `base` records.
        package var lastZxid = Zxid.zero
        package var lastTime = WallClockTime.zero
        package var znodeCount: UInt64 = 0
        package var sessionCount = 0
        package var ephemeralCount = 0
        /// Whether the tree matches ZooKeeper's digest, or `none` if the files have no digest of the final state.
        package var digest = Digest.none
        package var base: RestoredBase?
    }

    /// The highest zxid that can be imported. Clients treat a zxid as a signed 64-bit number, so this limit leaves room
    /// for later writes before zxids would turn negative.
    static let zxidMax = Zxid(rawValue: 1 << 62)

    let snapshots: FilePath
    let logs: FilePath
    private let isLogNamed: Bool
    /// The directory in which compressed snapshots are decompressed.
    private let scratch: FilePath
    private let fileSystem = RealFileSystem()

    /// - Parameters:
    ///   - source: ZooKeeper's `dataDir`.
    ///   - logSource: ZooKeeper's `dataLogDir`, or nil if it is the same as `source`.
    ///   - scratch: temporary space for decompressing snapshots.
    package init(from source: String, logSource: String?, scratch: String) {
        self.scratch = FilePath(scratch)
        snapshots = Self.versioned(source)
        logs = Self.versioned(logSource ?? source)
        isLogNamed = logSource != nil
    }

    /// ZooKeeper keeps its files in the subdirectory `version-2` of the configured directory.
    private static func versioned(_ path: String) -> FilePath {
        let below = FilePath(path).appending("version-2")
        return ((try? RealFileSystem().exists(below)) ?? false) ? below : FilePath(path)
    }

    /// - Parameter onStep: called with a description of each step.
    package func run(into directory: NewDirectory, onStep: (String) -> Void) throws(EngineError) -> Report {
        try directory.refuseContents()
        var report = Report()
        let scratch = try ScratchDirectory(scratch.appending("aviaryctl-import"))
        let snapshot = try newestSnapshot(scratch, onStep)
        report.snapshot = snapshot?.name
        let base = try directory.make { storePath throws(EngineError) in
            let store = try StoppedTree.openStore(in: storePath, isReadOnly: false)
            let tree = try StoppedTree(nil, store, isScratch: true)
            var builder = ZooKeeperTreeBuilder(tree)
            try read(snapshot, into: &builder, &report, onStep)
            report.lastZxid = builder.lastZxid
            try builder.end(lastZxid: highestVisibleZxid(after: builder.lastZxid))
            try tree.writeCheckpoint()
            if let expected = builder.digest {
                onStep("comparing with ZooKeeper's digest")
                report.digest = try ZooKeeperDigest.of(tree) == expected ? .matches : .differs
            }
            report.znodeCount = tree.tree.nodeCount
            report.sessionCount = tree.tree.sessionCount
            report.ephemeralCount = tree.tree.ephemeralCount
            report.lastTime = tree.tree.lastTime
            return RestoredBase(of: &tree.tree)
        }
        report.base = base
        return report
    }

    /// Returns an upper bound on the zxids that ZooKeeper's clients may have seen, given the zxid of the last write. In
    /// an ensemble, each election exposes a higher zxid even without a write. A standalone ZooKeeper holds no
    /// elections, so its clients have seen nothing later than `last`.
    private func highestVisibleZxid(after last: Zxid) -> Zxid {
        let text = (try? fileSystem.readFile(snapshots.appending("acceptedEpoch"), byteCountMax: 64)) ?? []
        let accepted = UInt64(String(decoding: text, as: UTF8.self).filter { !$0.isWhitespace }) ?? 0
        guard accepted > 0 || last.epoch > 0 else { return last }
        return last.beyondElections(acceptedEpoch: min(accepted, Self.zxidMax.epoch))
    }

    private func read(
        _ snapshot: File?, into builder: inout ZooKeeperTreeBuilder, _ report: inout Report,
        _ onStep: (String) -> Void
    ) throws(EngineError) {
        if let snapshot {
            onStep("reading \(snapshot.name)")
            try builder.add(ZooKeeperSnapshot(path: snapshot.path), lastZxid: Zxid(rawValue: snapshot.zxid))
        }
        let files = try files("log.", in: logs)
        if files.isEmpty, !isLogNamed, let snapshot, snapshot.zxid > 0 {
            throw EngineError(
                .directoryNotUsable,
                """
                \(logs): there is a snapshot but no log, so the newest writes would be missing; specify \
                ZooKeeper's dataLogDir with 
                """
                    + "--zookeeper-log-dir, or this directory if there is none")
        }
        let first = files.lastIndex { $0.zxid <= snapshot?.zxid ?? 0 } ?? files.startIndex
        // Without a snapshot, the log must start with the first transaction of an epoch.
        if snapshot == nil, let oldest = files.first, Zxid(rawValue: oldest.zxid).counter > 1 {
            throw EngineError(
                .damaged,
                "\(snapshots): there is no snapshot, and the log begins at zxid 0x\(String(oldest.zxid, radix: 16))")
        }
        let start = Zxid(rawValue: snapshot?.zxid ?? 0)
        var last = start
        // Newer snapshots were unreadable, but the zxid in each one's file name proves that a transaction with that
        // zxid existed. The log must contain these zxids, or writes are missing. A zxid with counter 0 marks the start
        // of an epoch and has no transaction.
        var unmatched = try self.files("snapshot.", in: snapshots).filter {
            $0.zxid > start.rawValue && Zxid(rawValue: $0.zxid).counter > 0
        }
        for file in files[first...] {
            onStep("reading \(file.path)")
            try ZooKeeperLog(path: file.path).read { transaction throws(EngineError) in
                let zxid = transaction.zxid
                guard zxid > start else { return }
                guard zxid.continues(after: last) else {
                    throw EngineError(
                        .damaged,
                        "\(file.path): the transaction log has a gap between zxids 0x\(String(last.rawValue, radix: 16)) and "
                            + "0x\(String(zxid.rawValue, radix: 16)): a log or a newer snapshot is missing; restore that file, "
                            + "or import the directory of another server")
                }
                last = max(last, zxid)
                unmatched.removeAll { $0.zxid == zxid.rawValue }
                report.transactionCount += 1
                try builder.add(transaction)
            }
        }
        if let file = unmatched.last {
            throw EngineError(
                .damaged,
                "\(file.path): writes are missing: this snapshot is corrupt, and the transaction log lacks its zxid; import "
                    + "the directory of another server, or move this file away to accept the loss")
        }
    }

    /// The newest intact snapshot, and the transaction logs that continue it.
    func newestFiles(
        unpackingInto scratch: ScratchDirectory, _ onStep: (String) -> Void
    ) throws(EngineError) -> (snapshot: FilePath?, logs: [FilePath]) {
        let snapshot = try newestSnapshot(scratch, onStep)
        let files = try files("log.", in: logs)
        let first = files.lastIndex { $0.zxid <= snapshot?.zxid ?? 0 } ?? files.startIndex
        return (snapshot?.path, files[first...].map(\.path))
    }

    private struct File {
        /// The path in ZooKeeper's directory.
        var name: FilePath
        /// The path to read, which is a decompressed copy if the original is compressed.
        var path: FilePath
        var zxid: UInt64
    }

    /// Returns the newest intact snapshot.
    private func newestSnapshot(
        _ scratch: ScratchDirectory, _ onStep: (String) -> Void
    ) throws(EngineError) -> File? {
        let found = try files("snapshot.", in: snapshots)
        var failure: EngineError?
        for file in found.reversed() {
            onStep("checking \(file.path)")
            do throws(EngineError) {
                let path = try CompressedSnapshot(path: file.path).unpack(into: scratch) ?? file.path
                _ = try ZooKeeperSnapshot(path: path).read(onSession: { _, _ in }, onNode: { _ in })
                return File(name: file.path, path: path, zxid: file.zxid)
            } catch {
                failure = failure ?? error
                try scratch.empty()
            }
        }
        if let failure { throw failure }
        guard try files("log.", in: logs).first != nil else {
            throw EngineError(
                .directoryNotUsable, "\(snapshots): no ZooKeeper data found: there are no snapshot.* or log.* files")
        }
        return nil
    }

    /// Returns the files whose names are `prefix` followed by a zxid, sorted by zxid.
    func files(_ prefix: String, in directory: FilePath) throws(EngineError) -> [(path: FilePath, zxid: UInt64)] {
        try EngineError.ofFiles("ZooKeeper's files cannot be listed") { () throws(FileError) in
            try fileSystem.list(directory).compactMap { name in
                // Ignore the extension of a compressed file.
                let number = name.dropFirst(prefix.count).prefix { $0 != "." }
                guard name.hasPrefix(prefix), let zxid = UInt64(number, radix: 16),
                    zxid <= Self.zxidMax.rawValue
                else { return nil }
                return (directory.appending(name), zxid)
            }.sorted { $0.zxid < $1.zxid }
        }
    }
}
