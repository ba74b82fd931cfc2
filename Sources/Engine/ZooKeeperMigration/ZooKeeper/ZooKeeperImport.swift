package import CoreTypes
package import DirectoryTools
package import ReplicaDirectory
package import SystemPackage
internal import ZnodeTree

/// Creates a data directory from ZooKeeper's newest intact snapshot and the later transaction log.
///
/// Everything that a client can see is preserved: data, ACLs, Stats, zxids, and sessions with their ephemeral znodes.
/// The exception is /zookeeper/config, which lists the old servers.
package struct ZooKeeperImport {
    /// A summary of the import.
    package struct Report: Sendable {
        /// The `dataDir` that was imported.
        package var source: String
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
        package var digest = ZooKeeperDigest.Verdict.none
        package var base: RestoredBase?
        package var omissions = Omissions()
    }

    /// Whether to import although acknowledged writes may be missing.
    package var isLossy = false
    /// The voters in ZooKeeper's configuration. The files of ZooKeeper 3.4 do not list them.
    package var configuredQuorum: ZooKeeperQuorum?
    private let sources: [ZooKeeperDirectory]
    /// The directory in which compressed snapshots are decompressed.
    private let scratch: FilePath

    /// - Parameter sources: the directories of one or more servers of an ensemble. The most advanced is imported.
    package init(_ sources: [ZooKeeperDirectory], scratch: String) {
        (self.sources, self.scratch) = (sources, FilePath(scratch))
    }

    package init(from source: String, logSource: String?, scratch: String) {
        self.init([ZooKeeperDirectory(source, logSource: logSource)], scratch: scratch)
    }

    /// - Parameter onStep: called with a description of each step.
    package func run(into directory: NewDirectory, onStep: (String) -> Void) throws(EngineError) -> Report {
        try directory.refuseContents()
        let source = try mostAdvanced(onStep)
        var report = Report(source: source.name)
        let scratch = try ScratchDirectory(scratch.appending("aviaryctl-import"))
        defer { extendLifetime(scratch) }
        let snapshot = try source.newestSnapshot(scratch, onStep)
        report.snapshot = snapshot?.name
        let locked = try directory.begin()
        defer { locked.release() }
        try build(in: locked.storePath, source, snapshot, &report, onStep)
        if let base = report.base { try directory.complete(locked, base) }
        return report
    }

    /// Leaves the report without a base if the digest differs.
    private func build(
        in storePath: FilePath, _ source: ZooKeeperDirectory, _ snapshot: ZooKeeperDirectory.File?,
        _ report: inout Report, _ onStep: (String) -> Void
    ) throws(EngineError) {
        let builder = try ZooKeeperTreeBuilder(try ImportedTree(in: storePath))
        try read(source, snapshot, into: builder, &report, onStep)
        (report.lastZxid, report.digest) = (builder.imported.lastZxid, builder.digest.verdict)
        // A copy of a server's directory may lack the epoch files.
        let isMember = source.epoch("currentEpoch") != nil || builder.quorum != nil && source.serverID != nil
        if isMember || configuredQuorum != nil { check(builder.quorum, &report) }
        try report.omissions.require(accepted: isLossy)
        let base = try builder.finish(
            acceptedEpoch: sources.compactMap { $0.epoch("acceptedEpoch") }.max() ?? 0, isBackup: source.isLoneSnapshot)
        let tree = builder.imported.stored
        report.znodeCount = tree.tree.nodeCount
        report.sessionCount = tree.tree.sessionCount
        report.ephemeralCount = tree.tree.ephemeralCount
        report.lastTime = tree.tree.lastTime
        if report.digest != .differs { report.base = base }
    }

    /// Notes whether the directories of an ensemble are a quorum.
    private func check(_ storedQuorum: ZooKeeperQuorum?, _ report: inout Report) {
        let loss = "the acknowledged writes that only other servers have"
        let quorums = [storedQuorum, configuredQuorum].compactMap { $0 }
        guard !quorums.isEmpty else {
            return report.omissions.add(
                "\(loss), unless these directories are a quorum; their files do not list the voters",
                remedy: "pass ZooKeeper's zoo.cfg with --voters-from")
        }
        let ids = Set(sources.compactMap(\.serverID))
        func count(in quorum: ZooKeeperQuorum) -> Int { quorum.voters.intersection(ids).count }
        guard let unmet = quorums.first(where: { count(in: $0) < $0.size }) else { return }
        report.omissions.add(
            "\(loss): by their myid files, the directories are from \(count(in: unmet)) of \(unmet.voters.count) voters",
            remedy: "import those of at least \(unmet.size)")
    }

    private func mostAdvanced(_ onStep: (String) -> Void) throws(EngineError) -> ZooKeeperDirectory {
        if sources.count == 1 { return sources[0] }
        var best: (source: ZooKeeperDirectory, tail: ZooKeeperTail)?
        var newest = Zxid.zero
        // Sort, so that the order of the arguments cannot break a tie.
        for source in sources.sorted(by: { $0.name < $1.name }) {
            let tail = try ZooKeeperTail(of: source, isStandalone: false, byteCount: 1)
            onStep("\(source.name): currentEpoch \(tail.currentEpoch), zxid \(tail.last.text)")
            // A server accepts an epoch before it logs any of its transactions.
            guard tail.last.epoch <= max(tail.acceptedEpoch, tail.currentEpoch) else {
                throw EngineError(
                    .damaged,
                    "\(source.logs) is not the log of \(source.name): it has zxid \(tail.last.text), from an epoch that this "
                        + "server has not accepted; give --zookeeper-log-dir for each dataDir in the same order")
            }
            newest = max(newest, tail.last)
            if best?.tail.isBehind(tail) != false { best = (source, tail) }
        }
        if let best, newest > best.tail.last, newest.epoch >= best.tail.currentEpoch {
            throw EngineError(
                .damaged,
                "\(best.source.name) has the latest epoch, but another log has the later zxid \(newest.text); give "
                    + "--zookeeper-log-dir for each dataDir in the same order")
        }
        return best?.source ?? sources[0]
    }

    private func read(
        _ source: ZooKeeperDirectory, _ snapshot: ZooKeeperDirectory.File?, into builder: ZooKeeperTreeBuilder,
        _ report: inout Report, _ onStep: (String) -> Void
    ) throws(EngineError) {
        let (snapshots, files) = (source.snapshots, try source.requireLogs())
        if let snapshot {
            onStep("reading \(snapshot.name)")
            let digest = try builder.add(
                ZooKeeperSnapshot(path: snapshot.path), lastZxid: Zxid(rawValue: snapshot.zxid))
            if source.isLoneSnapshot, let digest, !builder.digest.matches(digest) {
                report.omissions.add(
                    "a part of the writes that ran while ZooKeeper took this snapshot, because it does not match its digest",
                    remedy: "import the dataDir with its transaction log")
            }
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
        var unmatched = try source.files("snapshot.", in: snapshots).filter {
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
                try builder.imported.stored.writeCheckpointIfLarge()
            }
        }
        if let file = unmatched.last {
            throw EngineError(
                .damaged,
                "\(file.path): writes are missing: this snapshot is corrupt, and the transaction log lacks its zxid; import "
                    + "the directory of another server, or move this file away to accept the loss")
        }
    }
}
