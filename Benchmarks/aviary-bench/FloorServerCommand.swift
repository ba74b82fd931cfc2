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
    @Option(help: "Directory for the log file. Must be on a real disk.")
    var directory = ".aviary-bench"

    func validate() throws { try check(valueByteCount, in: 0...Workload.valueByteCountMax, "--value-bytes") }

    func run() throws {
        var server = try BaselineServer(
            directory: try ScratchDirectory.prepare(directory), port: port, valueByteCount: valueByteCount)
        print("listening on 127.0.0.1:\(server.port)")
        flushOutput()
        try server.run()
    }
}
