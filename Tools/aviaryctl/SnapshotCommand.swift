import ArgumentParser
import ControlSocket
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput

/// The commands for snapshot files.
struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Take, verify, print, compare and restore snapshots. A snapshot is one file with the whole tree.",
        subcommands: [
            CreateSnapshot.self, VerifySnapshot.self, DumpSnapshot.self, DiffSnapshots.self, RestoreCommand.self,
        ],
        defaultSubcommand: CreateSnapshot.self)
}

/// Takes a snapshot, by sending a request to a running server or by reading a stopped server's directory.
struct CreateSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Take a snapshot and print its path. You can omit \"create\".",
        discussion: """
            On a running server, the snapshot holds every write applied before the request. The server keeps \
            serving, and writes the file itself: either to the path given by --to, or among its own snapshots, of \
            which it retains only the newest. Run this as the server's user or as root.

            A stopped server and an archive need --to. With --to, the snapshot can also be of an earlier zxid or \
            time, as far back as the directory's snapshots and log reach. The directory is not changed. The \
            target's file system needs free space for a copy of the whole store.

            Examples:
              cp "$(aviaryctl snapshot /var/lib/aviary)" /backup
              aviaryctl snapshot /var/lib/aviary --to /backup/today
              aviaryctl snapshot /var/lib/aviary --to before --to-time 2026-03-01T04:05:06
            """)

    @OptionGroup var place: DirectoryOptions
    @Option(name: .customLong("to"), help: "Where to write the snapshot. An existing snapshot there is replaced.")
    var path: String?
    @OptionGroup var past: PointInTimeOptions
    @Flag(help: "Print one JSON object: file, slot, zxid, bytes.")
    var json = false

    private var directory: String { place.directory }

    func validate() throws {
        guard path != nil || !past.isGiven else {
            throw ValidationError("--to is required with these options; specify where to write the snapshot")
        }
    }

    func run() async throws {
        if past.isGiven { return try readDirectory() }
        var request = ControlMessage(("command", "snapshot"))
        if let path { request = ControlMessage(("command", "snapshot"), ("path", absolute(path))) }
        guard request.isWritable else { throw ValidationError("--to must not contain line breaks") }
        let waiting = Task { try await reportElapsedTime("the server is writing the snapshot") }
        defer { waiting.cancel() }
        let answer: ControlMessage
        do throws(ControlClient.NoServer) {
            answer = try await ControlClient.ask(request, in: directory)
        } catch {
            waiting.cancel()
            if path != nil, access(directory, F_OK) == 0 { return try readDirectory() }
            throw unavailable(error, in: directory, remedy: "start the server, or check the path of its data directory")
        }
        if path != nil, let failure = answer["failure"], let slot = answer["slot"].flatMap({ UInt64($0) }) {
            waiting.cancel()
            printError("the server \(failure)\nbuilding the snapshot from its transaction log instead")
            return try readDirectory(through: slot)
        }
        guard let file = answer["file"] else {
            printError("aviaryctl: the snapshot failed: \(answer["failure"] ?? "unexpected response from the server")")
            throw ExitCode(73)
        }
        let place = file.hasPrefix("/") ? file : "\(directory)/\(file)"
        guard json else { return print(place) }
        let figures = ["slot", "zxid", "bytes"].map { name in
            (name: name, value: JSONValue.number(answer[name].flatMap { UInt64($0) } ?? 0))
        }
        print(jsonObject([("file", .text(place))] + figures))
    }

    /// - Parameter slot: the last slot that the running server has applied.
    private func readDirectory(through slot: UInt64 = 0) throws {
        do throws(EngineError) {
            let target = FilePath(path ?? "")
            let source = try StoppedDirectory.history(
                at: directory, logDirectory: place.logDirectory, archive: past.archive.archive,
                scratch: FilePath("\(target).scratch"))
            let written = try past.write(source, to: target, through: Slot(rawValue: slot))
            guard json else { return print(path ?? "") }
            print(
                jsonObject([
                    ("file", .text(path ?? "")), ("slot", .number(written.slot.rawValue)),
                    ("zxid", .number(written.zxid.rawValue)), ("bytes", .number(written.byteCount)),
                    ("time_ms", .signed(written.time.rawValue)), ("znodes", .number(written.znodeCount)),
                    ("lost_slots", .list(written.lostSlots.map { .number($0.rawValue) })),
                ]))
        } catch {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
    }

    /// Makes a path absolute, because the server has a different working directory.
    private func absolute(_ path: String) -> String {
        guard !path.hasPrefix("/"), let here = getcwd(nil, 0) else { return path }
        defer { free(here) }
        return "\(String(cString: here))/\(path)"
    }
}
