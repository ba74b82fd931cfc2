import ArgumentParser
import BenchmarkSupport

/// Runs the baseline server in the foreground.
struct FloorServerCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "floor-server",
        abstract: "Run the minimal baseline server (\"floor\") until it is terminated.",
        discussion: """
            The server parses ZooKeeper's framing, syncs writes in groups on a second thread (O_DIRECT|O_DSYNC on a \
            zero-filled file of 256 MiB), and returns constant replies. It stores no data. Use it only for \
            benchmarks.
            """)

    @Option(help: "Port to listen on at 127.0.0.1; 0 selects a free port.")
    var port: UInt16 = 0
    @Option(name: .customLong("value-bytes"), help: "Size in bytes of the constant value that gets return.")
    var valueByteCount = 100
    @Option(help: "Keep the log file in a new subdirectory of this directory. Must be on a real disk.")
    var directory = ".aviary-bench"
    @Option(help: "In a cluster: the port at which the previous server of the ring connects.")
    var peerPort: UInt16?
    @Option(help: "In a cluster: the --peer-port of the next server, which also syncs this server's writes.")
    var nextPort: UInt16?

    func validate() throws {
        try check(valueByteCount, in: 0...Workload.valueByteCountMax, "--value-bytes")
        guard (peerPort == nil) == (nextPort == nil) else {
            throw ValidationError("--peer-port and --next-port must be given together")
        }
    }

    func run() throws {
        var ring: BaselineRing?
        if let peerPort, let nextPort { ring = try BaselineRing(port: peerPort, nextPort: nextPort) }
        var server = try BaselineServer(
            directory: try RunDirectory.create(in: directory), port: port, valueByteCount: valueByteCount, ring: ring)
        print("listening on 127.0.0.1:\(server.port)")
        flushOutput()
        try server.run()
    }
}
