import ArgumentParser
import BenchmarkSupport
import CoreTypes
import Glibc
import ToolOutput

/// The entry point for evaluating one server or cluster.
struct CheckCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Measure a server or cluster in about a minute, and name its limit.",
        discussion: """
            Reports the latency of reads, writes, lists and locks at rising loads, and whether the disk, the links, \
            the server's CPU or this tool's load generator is the limit.

            Without an address, it starts an aviaryd and saturates it. A running Aviary or ZooKeeper gets at most \
            4000 reads, 1000 writes or 1000 lists per second, and then 16 clients of one lock, unless you pass \
            --saturate. The run's znodes are deleted afterwards, also after Ctrl-C.

            As in aviaryctl, AVIARY_SERVER, AVIARY_TLS and AVIARY_LOGIN are the defaults of --server, --tls and --login.

            Examples:
              aviary-bench check --report report
              aviary-bench check --replicas 3 --link-delay-microseconds 2000
              aviary-bench check --server zk1:2281,zk2:2281,zk3:2281 \\
                  --tls tls/client-bench --login bench.login --path /tests
            """)

    @Option(
        name: .shortAndLong,
        help: "The running servers, as a comma-separated list of host:port, with an optional chroot.")
    var server: String?
    @Flag(help: "Find the highest rates of running servers. This slows down their other clients.")
    var saturate = false
    @Option(help: "Duration of each of the 18 steps, in seconds.")
    var seconds = 2.5
    @Option(help: "Number of znodes that requests choose from. (default: 100000; 1000 on running servers)")
    var keys: Int?
    @Option(name: .customLong("value-bytes"), help: "Value size in bytes.")
    var valueByteCount = 100
    @Option(help: "Number of load generator threads.")
    var threads = 1
    @Option(help: "Number of servers to start. (default: 1)")
    var replicas: Int?
    @Option(help: "Path of the aviaryd to start. (default: the one in this tool's directory)")
    var aviaryd: String?
    @OptionGroup(title: "Running servers") var running: WorkspaceOptions
    @OptionGroup(title: "Modeled links and disks") var delays: DelayOptions
    @OptionGroup var common: CommonOptions

    mutating func validate() throws {
        try check(seconds, in: 0.2...3600, "--seconds")
        try check(keys ?? 1, in: 1...KeySpace.keyCountMax, "--keys")
        try check(valueByteCount, in: 0...1_000_000, "--value-bytes")
        try check(threads, in: 1...16, "--threads")
        try check(replicas ?? 1, in: 1...9, "--replicas")
        server = server ?? Self.variable("AVIARY_SERVER")
        guard server == nil || replicas == nil && aviaryd == nil && !delays.isAnyGiven else {
            throw ValidationError(
                "--replicas, --aviaryd and the models do not apply to running servers; omit them, or omit --server and"
                    + " unset AVIARY_SERVER")
        }
        try validating(recipes)
    }

    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    private func recipes() throws -> [ServerRecipe] {
        if let server {
            let addresses = try ConnectionOptions.addresses(String(server.prefix { $0 != "/" }))
            return [ServerRecipe(name: "target", program: .running(addresses))]
        }
        let path = aviaryd ?? ScratchDirectory.sibling("aviaryd")
        var recipe = ServerRecipe(name: "aviaryd", program: .aviaryd(path: path, arguments: []))
        recipe.replicaCount = replicas ?? 1
        return try delays.added(to: [recipe])
    }

    /// Adds the environment's defaults, and any chroot at the end of `--server`.
    private func workspaceOptions() throws -> WorkspaceOptions {
        guard let server else { return running }
        var options = running
        options.path = String(server.drop { $0 != "/" }) + running.path
        options.connection.tls = running.connection.tls ?? Self.variable("AVIARY_TLS")
        if running.connection.login.isEmpty, let file = InheritedLogin.file(for: server, program: "aviary-bench") {
            options.connection.login = [file]
        }
        try options.validate()
        return options
    }

    func run() throws {
        let recipes = try workspaceOptions().applied(to: recipes())
        var options = ServerComparison.Options()
        options.roundNanoseconds = UInt64(seconds * 1e9)
        options.keyCount = keys ?? (server == nil ? 100_000 : 1000)
        options.isKeyCountDefault = keys == nil
        options.valueByteCount = valueByteCount
        options.threadCount = threads
        try common.prepareOutputs()
        let directory = try server == nil ? RunDirectory.create(in: common.directory) : "/"
        var machine = MachineDescription(directory: directory)
        if let server {
            machine.describeAsClient(of: server)
            ProgressReporter.step("checking \(server) \(saturate ? "up to saturation" : "at limited rates")")
        } else {
            Interruption.postpone()
        }
        let saturates = saturate || server == nil
        let result = try PerformanceCheck(Experiment(recipes, options, directory: directory), saturates: saturates)
        func json(_ found: Bottleneck?) -> JSONValue { found.map { .text($0.resource.rawValue) } ?? JSONValue.none }
        let limits =
            result.bottlenecks.map { ($0.series, json($0.found)) } + [("writeLatency", json(result.latencyLimit))]
        common.print(machine.lines + [""] + result.findings.lines)
        try common.publish(
            "check" + (server.map { " \($0)" } ?? ""), result.findings, machine,
            [("limit", json(result.limit)), ("limits", .object(limits))])
    }
}
