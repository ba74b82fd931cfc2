import ArgumentParser
import ControlSocket
import CoreTypes
import DirectoryTools
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage
import ToolOutput

/// The commands for snapshot files.
struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Take, print and compare snapshots. A snapshot is one file with the whole tree.",
        subcommands: [CreateSnapshot.self, DumpSnapshot.self, DiffSnapshots.self],
        defaultSubcommand: CreateSnapshot.self)
}

/// Takes a snapshot, by sending a request to a running server or by reading a stopped server's directory.
struct CreateSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Take a snapshot and print its path. You can omit \"create\".",
        discussion: """
            A running server keeps serving, and writes the snapshot among its own, of which it retains only the \
            newest. With --to, this command then saves a copy, which holds every write that the cluster \
            acknowledged before the request.

            \(ServerTarget.discussion)

            A stopped server and an archive need --to. The newest state of a stopped member of a cluster also \
            needs --allow-stale. With --to, the snapshot can be of an earlier zxid or time, as far back as the \
            directory's snapshots and log reach. The directory is not changed. The target's file system needs \
            free space for a copy of the whole store.

            Examples:
              aviaryctl snapshot /var/lib/aviary --to /backup/today
              aviaryctl snapshot --server zk1:2181,zk2:2181 --login admin.txt --to /backup/today
              aviaryctl snapshot /var/lib/aviary --to - | gzip > today.gz
              aviaryctl snapshot /var/lib/aviary --to before --to-time 2026-03-01T04:05:06
            """)

    @Argument(help: "The data directory, which contains the file \"identity\". Omit it with --server.")
    var directory: String?
    @Option(
        name: .customLong("log-dir"),
        help: "The transaction log directory (dataLogDir), if it is separate from the data directory.")
    var logDirectory: String?
    @OptionGroup(title: "Remote server") var server: ServerOptions
    @Option(
        name: .customLong("to"),
        help:
            "Where to write the snapshot: a file, a pipe, or - for standard output. An earlier backup of the same cluster is replaced."
    )
    var path: String?
    @Flag(help: "Accept a member of a cluster that is stopped, cut off, behind or unresponsive.")
    var allowStale = false
    @OptionGroup var past: PointInTimeOptions
    @Flag(help: "Print one JSON object: file, slot, zxid, bytes.")
    var json = false

    private typealias Members = [(name: String, value: JSONValue)]

    func validate() throws {
        guard path != nil || !past.isGiven else {
            throw ValidationError("--to is required with these options; specify where to write the snapshot")
        }
        if server.givenServers != nil || directory == nil, past.isGiven || logDirectory != nil {
            throw ValidationError(
                "these options read the server's files, so they need its data directory, not --server")
        }
        if path == "" { throw ValidationError("--to must not be empty") }
        if path?.contains(where: \.isNewline) == true { throw ValidationError("--to must not contain line breaks") }
        if BackupTarget.isStandardOutput(path), isatty(STDOUT_FILENO) == 1 {
            throw ValidationError("refusing to write a snapshot to a terminal; redirect standard output")
        }
    }

    func run() async throws {
        do {
            let target = try path.map { try BackupTarget($0) }
            let link = try await ServerLink(directory: directory, server, anyOfList: true)
            if let target { return try await backUp(link, to: target) }
            let (file, response) = try await requestSnapshot(ControlMessage(("command", "snapshot")), link) { _ in }
            report(file, members(of: response))
        } catch let error as ControlClient.NoServer {
            throw unavailable(
                error, in: directory ?? "", remedy: "start the server, or check the path of its data directory")
        } catch let error as ServerRefusal {
            printError("aviaryctl: the snapshot failed: \(shown(error.reason.utf8))")
            throw ExitCode(73)
        } catch let error as EngineError {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        } catch let error as FileError {
            printError("aviaryctl: \(error)")
            throw ExitCode(73)
        }
    }

    private func backUp(_ link: ServerLink, to target: BackupTarget) async throws {
        guard let directory else {
            if !allowStale { try await waitUntilCurrent(link) }
            return report(absolute(target.name), try await download(link, to: target))
        }
        guard past.moment.point == .end else { return try await build(target, from: directory) }
        let status: ControlMessage
        do {
            status = try await Staleness.status(link)
        } catch {
            guard past.isGiven || access(directory, F_OK) == 0 else { throw error }
            return try await build(target, from: directory, silence: allowStale ? nil : Staleness.silence(error))
        }
        if !allowStale, status["server_state"] != "standalone" { try await waitUntilCurrent(link) }
        if past.isGiven { return try await build(target, from: directory) }
        do {
            report(absolute(target.name), try await download(link, to: target))
        } catch let refusal as ServerRefusal {
            guard let slot = refusal.response["slot"].flatMap({ UInt64($0) }) else { throw refusal }
            printError("the server reports: \(refusal.reason)\nbuilding the snapshot from its transaction log instead")
            try await build(
                target, from: directory, through: Slot(rawValue: slot), logDirectory: refusal.response["log"])
        }
    }

    private func waitUntilCurrent(_ link: ServerLink) async throws {
        guard let age = try await Staleness.lasting(link) else { return }
        printError(
            """
            aviaryctl: refusing a stale backup: this server has been cut off from its cluster or behind it for at \
            least \(age / 1_000) s; take the backup on another server, or pass --allow-stale
            """)
        throw ExitCode.unavailable
    }

    private func download(_ link: ServerLink, to target: BackupTarget) async throws -> Members {
        try await target.write { append in
            let request = ControlMessage(("command", "snapshot"), ("stream", "yes"))
            let response = try await requestSnapshot(request, link) { try append($0) }.response
            guard response.bodyByteCount != nil else { throw ServerRefusal(response: response) }
            return members(of: response)
        }
    }

    private func requestSnapshot(_ request: ControlMessage, _ link: ServerLink, consume: ([UInt8]) throws -> Void)
        async throws
        -> (file: String, response: ControlMessage)
    {
        let waiting = Task { try await reportElapsedTime("the server is writing the snapshot") }
        defer { waiting.cancel() }
        let progress = WorkProgress.bytes("copying the snapshot")
        let response = try await link.send(request) { bytes in
            waiting.cancel()
            try consume(bytes)
            _ = progress(bytes.count)
        }
        guard let name = response["file"].flatMap({ FilePath($0).lastComponent }) else {
            throw ServerRefusal(response: response)
        }
        return ((directory.map { "\($0)/" } ?? "") + "snapshots/\(name.string)", response)
    }

    /// Builds the snapshot from the directory's files.
    ///
    /// - Parameters:
    ///   - slot: the last slot that the running server has applied.
    ///   - logDirectory: the running server's `dataLogDir`.
    ///   - silence: why no server has confirmed that the directory is current, if a member of a cluster must do so.
    private func build(
        _ target: BackupTarget, from directory: String, through slot: Slot = .none, logDirectory: String? = nil,
        silence: String? = nil
    ) async throws {
        let scratch = target.isStream ? try ScratchDirectory(ScratchOptions.defaultPrefix) : nil
        defer { withExtendedLifetime(scratch) {} }
        let file = scratch?.path.appending("snapshot") ?? FilePath(target.name)
        let written: PointInTimeSnapshot.Written
        // The directory is locked only within this scope, so a stalled reader cannot keep a server from starting.
        do {
            let source = try StoppedDirectory.history(
                at: directory, logDirectory: self.logDirectory ?? logDirectory, archive: past.archive.archive,
                scratch: FilePath("\(file).scratch"))
            if let silence, let doubt = Staleness.doubt(about: source, silence: silence) {
                throw ExitCode.unavailable.printing(
                    "refusing a backup that may be stale: \(doubt), or pass --allow-stale")
            }
            written = try past.write(source, to: file, through: slot)
        }
        if target.isStream { try await target.write { try Backup.read(RealFileSystem().open(file, []), into: $0) } }
        let members: Members = [
            ("slot", .number(written.slot.rawValue)), ("zxid", .number(written.zxid.rawValue)),
            ("bytes", .number(written.byteCount)), ("time_ms", .signed(written.time.rawValue)),
            ("znodes", .number(written.znodeCount)),
            ("lost_slots", .list(written.lostSlots.map { .number($0.rawValue) })),
        ]
        report(target.name, members)
    }

    private func members(of response: ControlMessage) -> Members {
        ["slot", "zxid", "bytes"].map { name in (name, JSONValue.number(response[name].flatMap { UInt64($0) } ?? 0)) }
    }

    private func report(_ file: String, _ members: Members) {
        let object = jsonObject([("file", .text(file))] + members)
        guard BackupTarget.isStandardOutput(path) else { return print(json ? object : file) }
        if json { printError(object) }
    }

    private func absolute(_ path: String) -> String {
        guard !path.hasPrefix("/"), path != "-", let here = getcwd(nil, 0) else { return path }
        defer { free(here) }
        return "\(String(cString: here))/\(path)"
    }
}
