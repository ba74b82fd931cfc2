import ArgumentParser
import Aviary
import AviaryClient
import ConfigurationParser
import CoreTypes
import DirectoryTools
import ReplicaEngine
import SystemPackage
import ToolOutput
import ZnodeTree
import ZooKeeperMigration
import ZooKeeperServer

/// Migrates data from ZooKeeper.
struct ImportZooKeeperCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import-zookeeper",
        abstract: "Create a data directory from the files of Apache ZooKeeper 3.4 to 3.9, or from a running ensemble.",
        discussion: """
            With --follow, the command keeps the directory current with a running ZooKeeper and prints its lag, until \
            "aviaryctl cutover" completes the directory. Run it on every new server. After a restart, it resumes.

            Without a flag, stop ZooKeeper first. The command reads the newest intact snapshot and the later \
            transaction log, and does not change them. For an ensemble, give the directories of at least a quorum; \
            the most advanced is imported. Import the same directories on every new server.

            Both ways preserve data, ACLs, Stats, zxids, sessions and ephemeral znodes.

            With --live, the command copies znodes and their Stats from a running ensemble, and follows its \
            changes. To cut over, stop all writers and press return. The command exits after a pass that finds no \
            change; then point the clients at the new server. Sessions and ephemeral znodes are not copied. If \
            standard input is already at end of file, the command does not wait for return.

            With --live, add --types-from, because ZooKeeper reports container and TTL znodes to clients as ordinary znodes. \
            With --lossy instead, they become permanent. An import of its files always keeps their types.

            Examples:
              aviaryctl import-zookeeper --follow /etc/zookeeper/conf/zoo.cfg /var/lib/aviary
              aviaryctl import-zookeeper /backup/zk1 /backup/zk2 /backup/zk3 /var/lib/aviary
              aviaryctl import-zookeeper --live 10.0.0.1:2181,10.0.0.2:2181 /var/lib/aviary --types-from http://10.0.0.1:8080
            """)

    @Argument(
        help: """
            The source, then the data directory to create, which must be empty or absent. The source is the dataDir \
            of one or more servers, or one snapshot file; with --follow, ZooKeeper's zoo.cfg; with --live, a comma-separated list of servers.
            """)
    var paths: [String]
    @Flag(help: "Follow a running ZooKeeper until the cutover, with its sessions.")
    var follow = false
    @Option(help: "With --follow: disconnect while this many MiB of transactions wait in memory.")
    var maxLagMegabytes = 256
    @OptionGroup var zooKeeper: ZooKeeperOptions
    @Option(
        name: .customLong("voters-from"),
        help: "ZooKeeper's zoo.cfg, to check that the directories are a quorum. Required for a ZooKeeper 3.4 ensemble.")
    var voterSource: String?
    /// For `aviaryctl migrate`: print no status, and end when standard input closes.
    @Flag(help: .private) var supervised = false
    @Flag(help: "Copy from running servers as a client, without sessions.")
    var live = false
    @Option(
        name: .customLong("auth-file"),
        help:
            "Credentials for --live, such as the superuser's: a file with one digest:user:password per line."
    )
    var authFile: String?
    @Option(
        name: .customLong("types-from"),
        help: """
            With --live: keep container and TTL znodes, by reading their types at the cutover from the admin server of \
            ZooKeeper 3.9 (http://HOST:8080), from ZooKeeper's dataDir, or from a snapshot file.
            """)
    var typeSource: String?
    @Option(
        name: .customLong("log-dir"), help: "A separate directory for the new transaction log (dataLogDir).")
    var logDirectory: String?
    @OptionGroup var scratch: ScratchOptions
    @Flag(
        help:
            "Accept fewer directories than a quorum; with --live, accept that container and TTL znodes become permanent."
    )
    var lossy = false
    @Flag(help: "Print one JSON object; with --follow, one every second.")
    var json = false

    private var logSources: [String] { zooKeeper.zookeeperLogDir }
    private var source: String { paths[0] }
    private var directory: String { paths[paths.count - 1] }

    func validate() throws {
        if follow, live || authFile != nil {
            throw ValidationError(
                "--follow reads zoo.cfg, and cannot be used with --live or --auth-file")
        }
        if !follow, zooKeeper.zookeeperDir != nil || zooKeeper.address != nil {
            throw ValidationError("--zookeeper-dir and --zookeeper-address need --follow")
        }
        guard paths.count == 2 || paths.count > 2 && !live && !follow else {
            throw ValidationError(
                "specify the source and the new directory; only an offline import takes several sources")
        }
        let given = [Array(paths.dropLast()), logSources]
        guard given.allSatisfy({ Set($0.map(resolvedPath)).count == $0.count }),
            [0, paths.count - 1].contains(logSources.count)
        else {
            throw ValidationError(
                "specify each dataDir once, and its own --zookeeper-log-dir for each in the same order or for none")
        }
        guard (1...65_536).contains(maxLagMegabytes) else {
            throw ValidationError("--max-lag-megabytes must be from 1 to 65536")
        }
        if voterSource != nil, live || follow {
            throw ValidationError("--voters-from is for an offline import, without --live and --follow")
        }
        if typeSource != nil, !live {
            throw ValidationError("--types-from needs --live; an import of ZooKeeper's files always keeps the types")
        }
    }

    func run() async throws {
        if live { return try await copyLive() }
        if follow { return try await exitingOnMigrationError { try await keepCurrent() } }
        var quorum: ZooKeeperQuorum?
        try await exitingOnMigrationError { quorum = try voterSource.map(configuredQuorum) }
        try exitingOnEngineError {
            let sources = paths.dropLast().enumerated().map { index, path in
                ZooKeeperDirectory(path, logSource: logSources.isEmpty ? nil : logSources[index])
            }
            var files = ZooKeeperImport(sources, scratch: scratch.path)
            files.isLossy = lossy
            files.configuredQuorum = quorum
            let report = try files.run(into: NewDirectory(directory, logDirectory: logDirectory)) { printError($0) }
            report.omissions.report()
            if json { print(jsonObject(members(report))) } else { lines(report).forEach { print($0) } }
            if report.digest == .differs {
                throw EngineError(.damaged, "the imported tree does not match ZooKeeper's digest; do not use it")
            }
        }
    }

    private func configuredQuorum(in path: String) throws -> ZooKeeperQuorum {
        if let quorum = try ZooKeeperSource(path, zooKeeper).quorum { return quorum }
        throw EngineError(
            .misconfigured,
            "--voters-from: \(path) describes a standalone server; specify the ensemble's zoo.cfg, or pass --lossy instead"
        )
    }

    private func keepCurrent() async throws {
        let new = NewDirectory(directory, logDirectory: logDirectory)
        let source = FollowSource(
            zooKeeper: try ZooKeeperSource(paths[0], zooKeeper), feed: FollowFeed(byteCountMax: maxLagMegabytes << 20),
            folder: new.followPath, isSupervised: supervised)
        try await FollowProcess(source).run(into: new, json: json)
    }

    private func copyLive() async throws {
        do throws(any Error) {
            let new = NewDirectory(directory, logDirectory: logDirectory)
            try new.refuseContents()
            let mirror = try MirroredTree(
                in: try ScratchDirectory(FilePath(scratch.path).appending("aviaryctl-import")))
            // Reject a chroot, because the import copies the whole tree.
            _ = try ServerAddress.parse(source)
            var omissions = Omissions()
            if typeSource == nil {
                omissions.add(
                    "the types of container and TTL znodes, which ZooKeeper hides from clients",
                    remedy: "add --types-from, or import ZooKeeper's files without --live")
            }
            var options = ZooKeeperClient.Options()
            options.credentials = try credentials()
            try omissions.require(accepted: lossy)
            let types = try typeSource.map {
                try ZnodeTypeSource(
                    $0, logSource: logSources.first, scratch: scratch.path, credentials: options.credentials)
            }
            let client = try await MetadataStore.withTimeout(.seconds(10)) {
                try await ZooKeeperClient.connect(source, options: options)
            }
            let last = try await LiveImport(client: client, mirror: mirror).follow()
            let zxid = Zxid(rawValue: UInt64(bitPattern: client.lastZxid))
            let restored = try types.map { try $0.restoreTypes(in: mirror, isLossy: lossy) }
            omissions = restored?.omissions ?? omissions
            let base = try mirror.finish(new, lastZxid: zxid)
            try? await client.close()
            omissions.report()
            if json {
                return print(
                    jsonObject([
                        ("znodes", .number(mirror.znodeCount)),
                        ("left_ephemerals", .number(UInt64(last.ephemeralCount))),
                        ("last_zxid", .number(base.zxid.rawValue)), ("base", .text(base.text)),
                        ("containers", .number(UInt64(restored?.containerCount ?? 0))),
                        ("ttl_znodes", .number(UInt64(restored?.ttlCount ?? 0))),
                        ("warnings", .list(omissions.losses.map { .text("the result lacks \($0)") })),
                    ]))
            }
            print("\(mirror.znodeCount) znodes copied; the last pass found no changes")
            if let restored {
                print("\(restored.containerCount) containers and \(restored.ttlCount) TTL znodes kept their types")
            }
            print("\(directory): imported; start the server and point the clients at it; base \(base.text)")
        } catch let error as EngineError {
            throw ExitCode(error).printing("\(error)")
        } catch let error as AviaryError {
            printError("aviaryctl: \(error.message)")
            switch error.code {
            case .badArguments: throw ExitCode(64)
            case .notAuthorized: throw ExitCode(1)
            default: throw ExitCode.unavailable
            }
        }
    }

    private func credentials() throws -> [(scheme: String, secret: String)] {
        guard let authFile else { return [] }
        let file = SecretFile(authFile)
        guard let lines = try file.lines() else { throw file.failure("the file cannot be read: it does not exist") }
        guard !lines.isEmpty else {
            throw ValidationError("--auth-file: \(authFile) holds no login; write digest:user:password on each line")
        }
        return try lines.map { line in
            file.warnOfBlanks(around: line)
            let parts = line.split(separator: ":", maxSplits: 1)
            guard parts.count == 2 else {
                throw ValidationError("--auth-file: \(authFile): each line must have the form digest:user:password")
            }
            return (String(parts[0]), String(parts[1]))
        }
    }

    private func lines(_ report: ZooKeeperImport.Report) -> [String] {
        let source = report.snapshot.map { "\($0) and" } ?? "no snapshot and"
        let digest =
            switch report.digest {
            case .matches: "the tree matches ZooKeeper's digest"
            case .differs: "DAMAGED: the tree does not match ZooKeeper's digest; do not use it"
            case .none: "the files contain no digest of this state to compare with"
            }
        return [
            "read \(source) \(report.transactionCount) transactions",
            """
            \(report.znodeCount) znodes, \(report.ephemeralCount) ephemerals in \(report.sessionCount) \
            sessions, up to zxid 
            """
                + "\(hexadecimal(report.lastZxid.rawValue)), \(TimeText.text(report.lastTime))",
            digest,
            report.base == nil
                ? "\(directory): not imported"
                : "\(directory): imported; ready to start; base \(report.base?.text ?? ""), which must match on every server of a cluster",
        ]
    }

    private func members(_ report: ZooKeeperImport.Report) -> [(name: String, value: JSONValue)] {
        [
            ("snapshot", report.snapshot.map { .text($0.string) } ?? .none),
            ("transactions", .number(UInt64(report.transactionCount))), ("znodes", .number(report.znodeCount)),
            ("sessions", .number(UInt64(report.sessionCount))), ("ephemerals", .number(UInt64(report.ephemeralCount))),
            ("last_zxid", .number(report.lastZxid.rawValue)), ("last_write_ms", .signed(report.lastTime.rawValue)),
            ("digest", .text(report.digest.rawValue)), ("base", .text(report.base?.text ?? "")),
            ("first_zxid", report.base.map { .number($0.zxid.next.rawValue) } ?? .none),
            ("source", .text(report.source)),
            ("lost", .list(report.omissions.losses.map { .text($0) })),
        ]
    }
}

/// Migrates data back to ZooKeeper.
struct ExportZooKeeperCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export-zookeeper",
        abstract:
            "Write a snapshot for Apache ZooKeeper, with the same znodes, ACLs and versions.",
        discussion: """
            Sessions that were imported from ZooKeeper are preserved, as are those that were opened under \
            aviary.zookeeperSessionPasswords. ZooKeeper expires the other sessions after \
            their timeouts. Container znodes need ZooKeeper 3.5 or later, and TTL znodes need its \
            extendedTypesEnabled setting.

            Example:
              aviaryctl export-zookeeper /var/lib/aviary /var/lib/zookeeper
            Then start ZooKeeper with that dataDir, and an empty dataLogDir. For a cluster, export on every server, and give all \
            snapshots to every ZooKeeper server, which loads the newest.
            """)

    @OptionGroup var place: SourceOptions
    @Argument(help: "ZooKeeper's dataDir, which must not contain data.")
    var target: String
    @OptionGroup var loss: LossOptions
    @Flag(help: "Print one JSON object.")
    var json = false

    func run() throws {
        try exitingOnEngineError {
            var source = place.znodes
            source.mustBeFinal = true
            source.isLossy = loss.lossy
            let tree = try source.open()
            var progress = ProgressReporter()
            let total = tree.tree.nodeCount
            let written = try ZooKeeperExport(tree).run(into: target) {
                progress.note("writing the snapshot", $0, of: total, "znodes")
            }
            let laterCount = place.moment.point == .end ? tree.laterSlotCount : 0
            let endedCount = tree.tree.sessionCount - written.sessionCount
            if json {
                return print(
                    jsonObject([
                        ("file", .text(written.path.string)), ("znodes", .number(written.znodeCount)),
                        ("bytes", .number(written.byteCount)), ("last_zxid", .number(written.lastZxid.rawValue)),
                        ("with_time_to_live", .number(written.expiringCount)),
                        ("sessions", .number(UInt64(written.sessionCount))),
                        ("ended_sessions", .number(UInt64(endedCount))), ("undecided_slots", .number(laterCount)),
                    ]))
            }
            if written.expiringCount > 0 {
                print(
                    """
                    \(written.expiringCount) znodes have a TTL: set extendedTypesEnabled=true in zoo.cfg before \
                    ZooKeeper 
                    """
                        + "starts, or it deletes them")
            }
            print(
                "\(written.sessionCount) sessions are kept; \(endedCount) will expire, and lose their ephemeral znodes")
            print("\(written.path): \(written.znodeCount) znodes up to zxid \(hexadecimal(written.lastZxid.rawValue))")
        }
    }
}
