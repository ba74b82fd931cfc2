import ArgumentParser
import BenchmarkSupport

/// Measures the isolation between clients.
struct BystanderCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bystander",
        abstract: "Measure how long a quiet client waits while another client does something large.",
        discussion: """
            The quiet client sends a get and a set about every millisecond, on two connections with a thread each. \
            In each row, the other client:
              nothing     is idle
              list        lists --size children
              count       counts them with getAllChildrenNumber
              many-lists  lists them on 100 connections at once
              quota       sets a quota on them
              multi       sends a multi of 15,000 creates
              big-gets    pipelines 2,000 gets of 1 MB
              big-sets    pipelines 500 sets of 1 MB
              saturate    keeps 1,000 sets of 100 bytes in flight
              session     closes a session with --size ephemerals

            A --size below a million reduces multi, big-gets and big-sets in proportion. All clients connect to the \
            same server, and memory is that server's RssAnon. If the large operation fails, its row has a note \
            instead of a duration.

            Example:
              aviary-bench bystander --servers aviaryd,before=../before/aviaryd \\
                  --rows nothing,session --places leader
            """)

    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "Comma-separated rows to measure. (default: all)")
    var rows: String?
    @Option(help: "Comma-separated places: standalone, and leader or follower of three. (default: all)")
    var places: String?
    @Option(help: "Number of children and of ephemerals.")
    var size = 1_000_000
    @Option(help: "Number of rounds. The table shows medians.")
    var rounds = 1
    @Option(help: "Duration of nothing and saturate, and of the measurement after each other operation.")
    var seconds = 1.5
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(size, in: 1...20_000_000, "--size")
        try check(rounds, in: 1...10_000, "--rounds")
        try check(seconds, in: 0.01...300, "--seconds")
        _ = try benchmark()
        try validating { try choice.plaintextZnodeServers(servers) }
    }

    private func benchmark() throws -> BystanderBenchmark {
        var benchmark = BystanderBenchmark()
        benchmark.rows = try selection(rows, "--rows")
        benchmark.places = try selection(places, "--places")
        (benchmark.size, benchmark.roundCount, benchmark.nanoseconds) = (size, rounds, UInt64(seconds * 1e9))
        return benchmark
    }

    private func selection<Case: CaseIterable & RawRepresentable<String>>(_ list: String?, _ option: String) throws
        -> [Case]
    {
        let known = Case.allCases.map(\.rawValue)
        let words = list?.split(separator: ",", omittingEmptySubsequences: false).map(String.init) ?? known
        for word in words where !known.contains(word) {
            throw ValidationError("unknown value '\(word)' in \(option); use \(known.joined(separator: ", "))")
        }
        return Case.allCases.filter { words.contains($0.rawValue) }
    }

    func run() throws {
        let recipes = try choice.managedZnodeServers(servers)
        try common.show("bystander", benchmark().run(recipes, directory: common.prepareDirectory()))
    }
}
