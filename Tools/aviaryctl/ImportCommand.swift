import ArgumentParser
import CoreTypes
import FoundationEssentials
import ReplicaEngine
import ToolOutput
import ZnodeTree
import ZooKeeperMigration
import ZooKeeperWire

/// Creates a data directory from JSON lines.
struct ImportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Create a data directory from JSON lines, one znode per line.",
        discussion: """
            The format is that of "aviaryctl store dump --json". Only the path is required. A znode without zxids \
            or times gets new ones, and missing parents are created. Ephemeral znodes are skipped, \
            because their sessions have ended. New zxids continue after a gap, as after a restore.

            Example:
              aviaryctl store dump /var/lib/aviary --json | grep -v '"/tmp/' | aviaryctl import - /var/lib/new
              echo '{"path": "/config/db", "data": "10.0.0.7"}' | aviaryctl import - /var/lib/new
            """)

    @Argument(help: "The input file, or - for standard input.")
    var file: String
    @Argument(help: "The data directory to create. It must be empty or absent.")
    var directory: String
    @Option(
        name: .customLong("log-dir"), help: "A separate directory for the transaction log (dataLogDir).")
    var logDirectory: String?

    func run() throws {
        try exitingOnEngineError {
            var (count, ephemeralCount, progress) = (0, 0, ProgressReporter())
            let now = WallClockTime(rawValue: Int64(Date().timeIntervalSince1970 * 1_000))
            let new = NewDirectory(directory, logDirectory: logDirectory)
            let base = try TreeMaker.make(new, now: now) { maker throws(EngineError) in
                var lines = try LineReader(file)
                while let znode = try ZnodeLine.next(in: &lines) {
                    if znode.session != nil {
                        ephemeralCount += 1
                        continue
                    }
                    let data = try znode.bytes(at: lines.place)
                    try maker.add(
                        Array(znode.path.utf8), data, try znode.validACL(at: lines.place), owner: znode.owner,
                        znode.stat, counter: znode.counter, amend: znode.amend)
                    count += 1
                    progress.note("importing", UInt64(count), of: nil, "znodes")
                }
                guard count + ephemeralCount > 0 else {
                    throw EngineError(.damaged, "\(file): the input has no znodes; check the command that produced it")
                }
            }
            if ephemeralCount > 0 { print("skipped \(ephemeralCount) ephemeral znodes") }
            print("\(directory): imported \(count) znodes; ready to start; base \(base.text)")
        }
    }
}
