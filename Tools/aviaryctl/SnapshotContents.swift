import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput
import ZnodeTree

struct ScratchOptions: ParsableArguments {
    @Option(help: "The directory for temporary files. (default: TMPDIR or /tmp)")
    var scratch: String?

    var path: String { scratch ?? Self.defaultPath }
    /// The path prefix of a `ScratchDirectory`.
    var prefix: FilePath { FilePath(path).appending("aviaryctl-\(getpid())") }

    static var defaultPrefix: FilePath { FilePath(defaultPath).appending("aviaryctl-\(getpid())") }
    static var defaultPath: String { getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp" }
}

/// Reads a whole snapshot and verifies its checksums, for `verify` and `inspect`.
struct SnapshotCheck {
    /// The snapshot file, or - for standard input, which is first saved in TMPDIR.
    let file: String
    let json: Bool

    func run() throws {
        do throws(EngineError) {
            var progress = ProgressReporter()
            let source = BackupSource(name: file)
            let found = try source.withFile(scratch: ScratchOptions.defaultPrefix) { path throws(EngineError) in
                try DirectoryRestore.verify(path) { done, total in progress.note("verifying", done, of: total) }
            }
            guard !json else {
                return print(
                    jsonObject([
                        ("file", .text(file)), ("slot", .number(found.slot.rawValue)),
                        ("zxid", .number(found.zxid.rawValue)),
                        ("time_ms", .signed(found.time.rawValue)), ("znodes", .number(found.znodeCount)),
                        ("cluster", .text("\(found.cluster.value)")), ("bytes", .number(found.byteCount)),
                    ]))
            }
            print(
                "\(file): intact; \(found.znodeCount) znodes up to zxid \(hexadecimal(found.zxid.rawValue)), "
                    + "\(TimeText.text(found.time)), cluster \(found.cluster.value)")
        } catch {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
    }
}

struct DumpSnapshot: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dump", abstract: "Print the znodes of a snapshot, parents first, one per line.")

    @Argument(help: "The snapshot file.")
    var file: String
    @Argument(help: "The root of the subtree to print.")
    var path = "/"
    @OptionGroup var scratch: ScratchOptions
    @Flag(help: "Print one JSON object per line, with data, Stat and ACL.")
    var json = false

    func run() throws {
        do {
            let tree = try ZnodeSource(path: file, scratch: scratch).open()
            try StoreCommand.dump(tree, from: path, json: json)
        } catch let error as EngineError {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
    }
}

struct DiffSnapshots: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "diff",
        abstract: "Compare two snapshots, data directories or archives.",
        discussion: """
            Prints one line per differing znode: "+" for added, "-" for removed and "~" for changed. A changed \
            znode lists what differs: data, access (the ACL), kind (the owner or type) or stat (zxids, times and \
            versions). Exits with 1 if there is any difference. A point in time and an archive apply to the old \
            source.

            Example:
              aviaryctl snapshot diff /backup/yesterday /var/lib/aviary --path /config
            """)

    @Argument(help: "The old snapshot file, data directory or archive.")
    var old: String
    @Argument(help: "The new snapshot file, data directory or archive.")
    var new: String
    @Option(help: "Compare only this subtree.")
    var path = "/"
    @Flag(name: .customLong("ignore-stat"), help: "Ignore zxids, times and versions.")
    var ignoresStat = false
    @OptionGroup var moment: MomentOptions
    @OptionGroup var archive: ArchiveOptions
    @Option(name: .customLong("log-dir"), help: "The transaction log directory (dataLogDir) of the old source.")
    var logDirectory: String?
    @OptionGroup var scratch: ScratchOptions
    @Flag(help: "Print one JSON object per line.")
    var json = false

    func run() throws {
        var (lines, count, isMissing) = (LineBuffer(), 0, false)
        do throws(EngineError) {
            let trees = (
                try ZnodeSource(
                    path: old, scratch: scratch, logDirectory: logDirectory, archive: archive.archive,
                    moment: moment.point
                ).openForComparison(),
                try ZnodeSource(path: new, scratch: scratch, logDirectory: new == old ? logDirectory : nil)
                    .openForComparison()
            )
            let places = (try trees.0.znode(at: Array(path.utf8)), try trees.1.znode(at: Array(path.utf8)))
            isMissing = places.0 == nil && places.1 == nil
            try TreeDifference.run(from: trees.0, to: trees.1, at: Array(path.utf8), ignoresStat: ignoresStat) {
                change in
                count += 1
                return lines.add(json ? jsonObject(members(change)) : line(change))
            }
        } catch {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
        lines.flush()
        if isMissing { throw StoreCommand.missing(path) }
        if count > 0 { throw ExitCode(1) }
    }

    private func line(_ change: TreeDifference.Change) -> String {
        switch change {
        case .added(let place): "+ \(shown(place.path))"
        case .removed(let place): "- \(shown(place.path))"
        case .changed(_, let place, let parts): "~ \(shown(place.path))  \(parts.joined(separator: ", "))"
        }
    }

    private func members(_ change: TreeDifference.Change) -> [(name: String, value: JSONValue)] {
        let (kind, place, parts): (String, ZnodeWalk.Place, [String]) =
            switch change {
            case .added(let place): ("added", place, [])
            case .removed(let place): ("removed", place, [])
            case .changed(_, let place, let parts): ("changed", place, parts)
            }
        return [
            ("change", .text(kind)), ("path", .text(String(decoding: place.path, as: UTF8.self))),
            ("parts", .list(parts.map { .text($0) })),
        ]
    }
}
