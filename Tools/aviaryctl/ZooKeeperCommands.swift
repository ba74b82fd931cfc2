import ArgumentParser
import Aviary
import AviaryClient
import CoreTypes
import DirectoryTools
import ReplicaEngine
import SystemPackage
import ToolOutput
import ZnodeTree

/// Migrates data from ZooKeeper.
struct ImportZooKeeperCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import-zookeeper",
        abstract: "Create a data directory from the files of Apache ZooKeeper 3.4 to 3.9, or from a running ensemble.",
        discussion: """
            Stop ZooKeeper first. The command reads the newest intact snapshot and the later transaction log, and \
            does not change them. Data, ACLs, Stats, zxids and sessions are preserved, so clients that reconnect \
            in time keep their sessions and ephemeral znodes. For an ensemble, use the files of the server with \
            the highest zxid, and import those same files for every server of the new cluster.

            With --live, the command copies znodes and their Stats from a running ensemble, and follows its \
            changes. To cut over, stop all writers and press return. The command exits after a pass that finds no \
            change; then point the clients at the new server. Sessions and ephemeral znodes are not copied. If \
            standard input is already at end of file, the command does not wait for return.

            With --live, container and TTL znodes become permanent unless you add --types-from, because ZooKeeper reports them \
            to clients as ordinary znodes. An import of its files always keeps their types.

            Examples:
              aviaryctl import-zookeeper /var/lib/zookeeper /var/lib/aviary
              aviaryctl import-zookeeper --live 10.0.0.1:2181,10.0.0.2:2181 /var/lib/aviary
            """)

    @Argument(help: "ZooKeeper's dataDir, or with --live a comma-separated list of its servers.")
    var source: String
    @Flag(help: "Copy from running servers.")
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
    @Argument(help: "The data directory to create. It must be empty or absent.")
    var directory: String
    @Option(name: .customLong("zookeeper-log-dir"), help: "ZooKeeper's dataLogDir, if it has one.")
    var logSource: String?
    @Option(
        name: .customLong("log-dir"), help: "A separate directory for the new transaction log (dataLogDir).")
    var logDirectory: String?
    @OptionGroup var scratch: ScratchOptions
    @Flag(help: "Print one JSON object.")
    var json = false

    func validate() throws {
        if typeSource != nil, !live {
            throw ValidationError("--types-from needs --live; an import of ZooKeeper's files always keeps the types")
        }
    }

    func run() async throws {
        if live { return try await copyLive() }
        try exitingOnEngineError {
            let report = try ZooKeeperImport(from: source, logSource: logSource, scratch: scratch.path)
                .run(into: NewDirectory(directory, logDirectory: logDirectory)) { printError($0) }
            if json { print(jsonObject(members(report))) } else { lines(report).forEach { print($0) } }
            if report.digest == .differs {
                throw EngineError(.damaged, "the imported tree does not match ZooKeeper's digest; do not use it")
            }
        }
    }

    private static let liveWarning =
        "container and TTL znodes become permanent, because ZooKeeper reports them to clients as ordinary znodes; to keep "
        + "their types, add --types-from, or import ZooKeeper's files instead (without --live)"

    private func copyLive() async throws {
        do throws(any Error) {
            let new = NewDirectory(directory, logDirectory: logDirectory)
            try new.refuseContents()
            let mirror = try MirroredTree(
                in: try ScratchDirectory(FilePath(scratch.path).appending("aviaryctl-import")))
            // Reject a chroot, because the import copies the whole tree.
            _ = try ServerAddress.parse(source)
            var options = ZooKeeperClient.Options()
            options.credentials = try credentials()
            let types = try typeSource.map {
                try ZnodeTypeSource($0, logSource: logSource, scratch: scratch.path, credentials: options.credentials)
            }
            let client = try await MetadataStore.withTimeout(.seconds(10)) {
                try await ZooKeeperClient.connect(source, options: options)
            }
            if types == nil { printError("warning: \(Self.liveWarning)") }
            let last = try await LiveImport(client: client, mirror: mirror).follow()
            let zxid = Zxid(rawValue: UInt64(bitPattern: client.lastZxid)).beyondElections()
            let restored = try types.map { try mirror.restore($0.read()) }
            let warning = restored == nil ? Self.liveWarning : restored?.warning
            let base = try mirror.finish(new, lastZxid: zxid, lastTime: last.lastTime)
            try? await client.close()
            if json {
                return print(
                    jsonObject([
                        ("znodes", .number(mirror.znodeCount)),
                        ("left_ephemerals", .number(UInt64(last.ephemeralCount))),
                        ("last_zxid", .number(zxid.rawValue)), ("base", .text(base.text)),
                        ("containers", .number(UInt64(restored?.containerCount ?? 0))),
                        ("ttl_znodes", .number(UInt64(restored?.ttlCount ?? 0))),
                        ("warnings", .list(warning.map { [.text($0)] } ?? [])),
                    ]))
            }
            print("\(mirror.znodeCount) znodes copied; the last pass found no changes")
            if let restored {
                print("\(restored.containerCount) containers and \(restored.ttlCount) TTL znodes kept their types")
            }
            if let warning { print("warning: \(warning)") }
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
        var (reader, found) = (try LineReader(authFile), [(scheme: String, secret: String)]())
        while let line = try reader.next() {
            let parts = line.split(separator: ":", maxSplits: 1)
            guard parts.count == 2 else {
                throw ValidationError("--auth-file: \(authFile): each line must have the form digest:user:password")
            }
            found.append((String(parts[0]), String(parts[1])))
        }
        return found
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
            "\(directory): imported; ready to start; base \(report.base?.text ?? ""), which must match on every server of a cluster",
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
            Sessions that were imported from ZooKeeper are preserved. Other sessions end, and their ephemeral \
            znodes are omitted. Container znodes need ZooKeeper 3.5 or later, and TTL znodes need its \
            extendedTypesEnabled setting.

            Example:
              aviaryctl export-zookeeper /var/lib/aviary /var/lib/zookeeper
            Then start ZooKeeper with that dataDir. For an ensemble, copy it to every server.
            """)

    @OptionGroup var place: SourceOptions
    @Argument(help: "ZooKeeper's dataDir, which must not contain data.")
    var target: String
    @Flag(help: "Print one JSON object.")
    var json = false

    func run() throws {
        try StoreCommand.run(place, allowsEarlierState: false) { tree in
            var progress = ProgressReporter()
            let total = tree.tree.nodeCount
            let written = try ZooKeeperExport(tree).run(into: target) {
                progress.note("writing the snapshot", $0, of: total, "znodes")
            }
            if json {
                return print(
                    jsonObject([
                        ("file", .text(written.path.string)), ("znodes", .number(written.znodeCount)),
                        ("bytes", .number(written.byteCount)), ("last_zxid", .number(written.lastZxid.rawValue)),
                        ("with_time_to_live", .number(written.expiringCount)),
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
            print("\(written.path): \(written.znodeCount) znodes up to zxid \(hexadecimal(written.lastZxid.rawValue))")
        }
    }
}
