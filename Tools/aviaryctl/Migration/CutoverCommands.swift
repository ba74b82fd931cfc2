import ArgumentParser
import ConfigurationParser
import ControlSocket
import CoreTypes
import DirectoryTools
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage
import ToolOutput
import ZooKeeperMigration
import ZooKeeperServer

struct TailZooKeeperCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tail-zookeeper",
        abstract: "Write the end of a stopped ZooKeeper server's transaction log, for the cutover.",
        discussion: """
            Run it on the server's own machine, after you have stopped and disabled ZooKeeper there. It changes \
            nothing. The output is binary, and contains znode data.

            Example:
              aviaryctl tail-zookeeper /etc/zookeeper/conf/zoo.cfg > zk1.tail
            """)

    @Argument(help: "This server's zoo.cfg.") var config: String
    @Option(help: "How much of the log to include, in MiB. It must cover the lag of every copy.") var megabytes = 4
    @OptionGroup var zooKeeper: ZooKeeperOptions

    func validate() throws {
        guard (1...1_024).contains(megabytes) else { throw ValidationError("--megabytes must be from 1 to 1024") }
    }

    func run() async throws {
        if isatty(STDOUT_FILENO) == 1 { throw ValidationError("the output is binary; redirect it to a file or a pipe") }
        try await exitingOnMigrationError {
            let source = try ZooKeeperSource(config, zooKeeper)
            let files = try source.directory()
            try source.requireOwnServerStopped()
            let tail = try source.labelled(
                ZooKeeperTail(of: files, isStandalone: source.isStandalone, byteCount: megabytes << 20))
            try source.requireOwnServerStopped()
            var output = LineBuffer()
            output.write(tail.encoded)
            printError(
                "server \(tail.server): currentEpoch \(tail.currentEpoch), zxid \(hexadecimal(tail.last.rawValue))")
        }
    }
}

struct CutoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cutover",
        abstract: "Complete a directory that follows ZooKeeper, so that Aviary can start from it.",
        discussion: """
            Stop and disable every ZooKeeper server, and run "aviaryctl tail-zookeeper" on each. Then give the same \
            tails, from at least a quorum, to this command on every new server. The running import adds the last \
            writes from the most advanced tail, and exits. It refuses if an acknowledged write could be missing.

            Restarting ZooKeeper is safe only until Aviary first serves.

            Example:
              aviaryctl cutover /var/lib/aviary zk1.tail zk2.tail zk3.tail
            """)

    @Argument(help: "The directory of a running \"aviaryctl import-zookeeper --follow\".") var directory: String
    @Argument(help: "Files with one or more tails each, or - for standard input.") var tails: [String]
    @Flag(help: "Check the tails against the copy, and change nothing.") var dryRun = false
    @Flag(help: "Print one JSON object.") var json = false

    private static let byteCountMax = 8 << 30

    func run() async throws {
        try await exitingOnMigrationError {
            let folder = NewDirectory(directory, logDirectory: nil).followPath
            guard access(folder.string, F_OK) == 0 || errno != ENOENT else {
                throw EngineError(
                    .directoryNotUsable,
                    "\(directory) does not follow ZooKeeper, or is cut over already; start Aviary "
                        + "from it only if ZooKeeper has not run since that cutover")
            }
            var random = SystemRandomNumberGenerator()
            let name = "tails-\(Identifier128(using: &random))"
            try copyTails(to: folder.appending(name))
            let request = ControlMessage(("command", "cutover"), ("tails", name), ("dry-run", "\(dryRun)"))
            report(try await FollowProcess.ask(request, in: directory))
        }
    }

    /// The import may run as another user, who cannot read the originals.
    private func copyTails(to path: FilePath) throws {
        TemporaryFiles.add(path)
        let copy = try RealFileSystem().open(path, [.write, .create])
        var (piece, offset) = ([UInt8](repeating: 0, count: 1 << 18), 0)
        for name in tails {
            do {
                let input = name == "-" ? FileDescriptor.standardInput : try FileDescriptor.open(name, .readOnly)
                while case let count = try piece.withUnsafeMutableBytes({ try input.read(into: $0) }), count > 0 {
                    try copy.write(piece.span.bytes.extracting(first: count), at: UInt64(offset))
                    offset += count
                    if offset > Self.byteCountMax { throw Errno.fileTooLarge }
                }
            } catch let error as Errno {
                throw EngineError(.directoryNotUsable, "\(name) cannot be read: \(error)")
            }
        }
        RealFileSystem().inheritOwner(at: path, from: path.removingLastComponent())
    }

    private func report(_ response: ControlMessage) {
        func number(_ name: String) -> UInt64 { response[name].flatMap { UInt64($0) } ?? 0 }
        let base = response["base"] ?? ""
        let numbers = ["server", "transactions", "last_zxid"].map { ($0, JSONValue.number(number($0))) }
        if dryRun {
            return print(
                json ? jsonObject(numbers) : "\(directory): dry run: would add \(number("transactions")) transactions")
        }
        if json {
            print(jsonObject(numbers + [("sessions", .number(number("sessions"))), ("base", .text(base))]))
        } else {
            print(
                "added \(number("transactions")) transactions from server \(number("server")), up to zxid "
                    + "\(hexadecimal(number("last_zxid"))); \(number("sessions")) sessions")
            print("\(directory): ready to start; base \(base), which must match on every server of a cluster")
        }
        printError(
            "restarting ZooKeeper is safe only until Aviary first serves; if you restart it, erase this directory")
    }
}
