import ArgumentParser
import BenchmarkSupport
import Glibc
import ToolOutput
import ZooKeeperMigration

/// Replays recorded writes.
struct ReplayCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay",
        abstract: "Replay an Aviary archive or a ZooKeeper transaction log, and compare the final tree.",
        discussion: """
            Loads the starting snapshot, and sends the successful writes that follow it, in order and on \
            one session. It then compares every znode's data and number of children on every replica, and exits with \
            1 if they differ. The source is not changed.

            A log contains no reads. All znodes are created as persistent, with their recorded names. \
            The end of a session becomes the deletion of its ephemeral znodes. The tree is deleted afterwards, also after \
            Ctrl-C, unless you pass --root.

            Only the user of --login can read the tree. Without that option, a random login owns it, and a file in the current \
            directory holds that login while a running server has the tree.

            Examples:
              aviary-bench replay /mnt/archive --replicas 3
              aviary-bench replay /var/lib/zookeeper --speed 10
            """)

    @Argument(help: "An Aviary archive or data directory, or ZooKeeper's dataDir.")
    var source: String
    @Option(name: .customLong("log-dir"), help: "The transaction log directory (dataLogDir), if it is separate.")
    var logDirectory: String?
    @Option(
        name: .customLong("from"),
        help: "The snapshot to start from. (default: the oldest state that the log continues)")
    var snapshot: String?
    @Option(
        help: "Multiple of the recorded speed; latency is measured from the scheduled time. 0 is as fast as possible.")
    var speed = 0.0
    @Option(help: "Maximum number of requests in flight.")
    var outstanding = 128
    @Option(help: "Replay under this new top-level znode, and keep the tree.")
    var root: String?
    @Flag(
        name: .customLong("public"),
        help: "Let every client read the tree, for a server without ACL checks or digest logins.")
    var isPublic = false
    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "Number of replicas of each server.")
    var replicas = 1
    @OptionGroup var delays: DelayOptions
    @OptionGroup(title: "Running servers") var running: WorkspaceOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        if speed != 0 { try check(speed, in: 0.001...1_000_000, "--speed") }
        try check(outstanding, in: 1...10_000, "--outstanding")
        try check(replicas, in: 1...9, "--replicas")
        try validating(recipes)
        guard let root else { return }
        guard running.path == "/" else { throw ValidationError("--root and --path exclude each other; omit one") }
        let name = root.dropFirst()
        guard root.hasPrefix("/"), !name.isEmpty,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") })
        else { throw ValidationError("--root must be a slash followed by letters, digits or hyphens") }
    }

    private func recipes() throws -> [ServerRecipe] {
        let recipes = try choice.recipes(servers, replicaCount: replicas, valueByteCount: 0)
        try recipes.require(
            { $0.isManagedZnodeServer || $0.isExternal }, "because it has no tree; remove it from --servers")
        return try delays.added(to: recipes)
    }

    func run() throws {
        let recipes = try running.connection.applied(to: recipes())
        for path in [source, logDirectory, snapshot].compactMap({ $0 }) where access(path, F_OK) != 0 {
            throw BenchmarkError.system("cannot find", path)
        }
        let directory = try common.prepareDirectory()
        let workspace = root == nil && recipes.contains(where: \.isExternal) ? running.newWorkspace() : nil
        let trace = try ReplayTrace(
            root: root ?? "/bench-replay", in: workspace, directory: directory, isPublic: isPublic)
        try fill(trace, scratch: directory)
        let replay = Replay(trace, speed: speed, outstandingCount: outstanding)
        try common.show("replay", replay.run(on: recipes, directory: directory))
    }

    private func fill(_ trace: ReplayTrace, scratch directory: String) throws {
        ProgressReporter.step("reading \(source)")
        let history = try RecordedHistory(at: source, logDirectory: logDirectory, from: snapshot, scratch: directory)
        var (progress, count) = (ProgressReporter(), 0 as UInt64)
        try history.read { item in
            count += 1
            progress.note("converting the history", count, of: nil, "records")
            switch item {
            case .initial(let znode): trace.addInitial(path: znode.path, data: znode.data)
            case .final(let znode): trace.addFinal(path: znode.path, data: znode.data, childCount: znode.childCount)
            case .transaction(let milliseconds, let writes):
                trace.addTransaction(milliseconds: milliseconds, writes.map { (operation($0.kind), $0.path, $0.data) })
            }
        }
    }

    private func operation(_ kind: RecordedHistory.Write.Kind) -> BenchmarkSupport.Operation {
        switch kind {
        case .create: .create
        case .set: .set
        case .delete: .delete
        }
    }
}
