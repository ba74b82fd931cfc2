package import CoreTypes
internal import DirectoryTools
internal import PosixIO
package import ReplicaDirectory
package import SystemPackage

/// The snapshots, transaction logs and epoch files of one ZooKeeper server. They are only read.
package struct ZooKeeperDirectory: Sendable {
    package let name: String
    let snapshots: FilePath
    package let logs: FilePath
    private let isLogNamed: Bool
    /// Set if the source is one snapshot file, such as a download from ZooKeeper's admin server.
    private let loneSnapshot: FilePath?
    private let fileSystem = RealFileSystem()

    var isLoneSnapshot: Bool { loneSnapshot != nil }

    /// - Parameters:
    ///   - source: ZooKeeper's `dataDir`, or one snapshot file.
    ///   - logSource: ZooKeeper's `dataLogDir`, or nil if it is the same as `source`.
    package init(_ source: String, logSource: String?) {
        (name, isLogNamed) = (source, logSource != nil)
        loneSnapshot = (try? RealFileSystem().readStream(FilePath(source).followingLink(), byteCountMax: 1)).map { _ in
            FilePath(source).followingLink()
        }
        (snapshots, logs) = (Self.versioned(source), Self.versioned(logSource ?? source))
    }

    /// ZooKeeper keeps its files in the subdirectory `version-2` of the configured directory.
    private static func versioned(_ path: String) -> FilePath {
        let below = FilePath(path).appending("version-2")
        return ((try? RealFileSystem().exists(below)) ?? false) ? below : FilePath(path)
    }

    /// The number in `currentEpoch` or `acceptedEpoch`; nil if the file is missing or invalid.
    func epoch(_ name: String) -> UInt64? {
        let text = (try? fileSystem.readFile(snapshots.appending(name), byteCountMax: 64)) ?? []
        let words = String(decoding: text, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        return words.first.flatMap { UInt64($0) }.map { min($0, ImportedTree.zxidMax.epoch) }
    }

    /// The number in `myid`; nil if the file is missing or invalid.
    var serverID: Int? {
        let path = snapshots.appending("../myid").followingLink()
        let text = (try? fileSystem.readFile(path, byteCountMax: 64)) ?? []
        return String(decoding: text, as: UTF8.self).split(whereSeparator: \.isWhitespace).first.flatMap { Int($0) }
    }

    /// Lists the transaction logs, and throws if they seem to be in another directory.
    @discardableResult
    package func requireLogs() throws(EngineError) -> [(path: FilePath, zxid: UInt64)] {
        if let loneSnapshot {
            let folder = loneSnapshot.removingLastComponent()
            let names = (try? fileSystem.list(folder.isEmpty ? "." : folder)) ?? []
            let isInDataDirectory =
                loneSnapshot.lastComponent?.string.hasPrefix("snapshot.") == true
                && (folder.lastComponent == "version-2" || names.contains { $0.hasPrefix("log.") })
            guard isLogNamed || isInDataDirectory else { return [] }
            throw EngineError(
                .directoryNotUsable,
                "\(name): this snapshot alone lacks the later writes in the transaction log; give ZooKeeper's dataDir instead"
            )
        }
        let found = try files("log.", in: logs)
        guard found.isEmpty, !isLogNamed, try files("snapshot.", in: snapshots).last != nil else { return found }
        throw EngineError(
            .directoryNotUsable,
            "\(logs): there is a snapshot but no log, so the newest writes would be missing; specify ZooKeeper's "
                + "dataLogDir with --zookeeper-log-dir, or this directory if there is none")
    }

    /// Throws if a server's files end before the zxid that it has reported.
    package static func require(_ end: Zxid, reaches reported: Zxid) throws(EngineError) {
        if end >= reported { return }
        throw EngineError(
            .stopped,
            "writes would be missing: ZooKeeper has reported zxid \(reported.text), but its files end at \(end.text); "
                + "correct dataDir and dataLogDir, or pass --zookeeper-dir and --zookeeper-log-dir")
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

    struct File {
        /// The path in ZooKeeper's directory.
        var name: FilePath
        /// The path to read, which is a decompressed copy if the original is compressed.
        var path: FilePath
        var zxid: UInt64
    }

    /// Returns the newest intact snapshot.
    func newestSnapshot(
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
        if let loneSnapshot { return prefix == "snapshot." ? [(path: loneSnapshot, zxid: UInt64(0))] : [] }
        return try EngineError.ofFiles("ZooKeeper's files cannot be listed") { () throws(FileError) in
            try fileSystem.list(directory).compactMap { name in
                // Ignore the extension of a compressed file.
                let number = name.dropFirst(prefix.count).prefix { $0 != "." }
                guard name.hasPrefix(prefix), let zxid = UInt64(number, radix: 16),
                    zxid <= ImportedTree.zxidMax.rawValue
                else { return nil }
                return (directory.appending(name), zxid)
            }.sorted { $0.zxid < $1.zxid }
        }
    }
}
