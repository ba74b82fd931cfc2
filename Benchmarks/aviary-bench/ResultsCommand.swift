import ArgumentParser
import BenchmarkSupport
import ToolOutput

/// Regenerates the results page.
struct ResultsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "results",
        abstract: "Measure the main results in one run, and write them as a Markdown page.",
        discussion: """
            Runs every part of 'speed', the clickhouse and service-discovery workloads, and a standalone server with \
            a large tree and with hot keys. To keep the run short, it defaults to --rounds 3 --seconds 2 \
            --warm-up-seconds 6 --repeats 0. Each server's first warm-up may take eight times as long. \
            The rounds of set/16x8 on the large tree last five times as long, so that they include a snapshot.

            \(Preset.help(sections.map(\.preset)))

            Example:
              aviary-bench results --page results.md --label 0.3 --report report
            """)

    private static let sections: [(heading: String, preset: Preset)] = [
        ("Three servers", .operations), ("YCSB", .ycsb), ("Application workloads", .applications),
        ("Slow links and disks", .latency), ("One server", .standalone), ("Hot keys", .hotKeys),
    ]
    /// How much longer the rounds of `set/16x8` on a large tree are than the others, so that they include a snapshot.
    private static let setRoundFactor: UInt64 = 5

    @Option(help: "The page to write. An earlier results page is replaced when the run succeeds.")
    var page = "results.md"
    @Option(help: "Comma-separated servers to compare, starting with an aviaryd; see 'help server'.")
    var servers = "aviaryd,zookeeper-tuned,etcd-tuned"
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard !page.isEmpty else { throw ValidationError("--page must not be empty") }
        try validating { try options.workloads("ycsb-a", for: choice.aviaryAndPeers(servers)) }
    }

    func run() throws {
        let (target, recipes) = (try ResultsPage(path: page), try choice.aviaryAndPeers(servers))
        for recipe in recipes { try recipe.checkInstalled() }
        let (directory, seconds) = (try common.prepareDirectory(), options.rounds.givenSeconds ?? 2)
        var settings = options.options(for: recipes)
        settings.roundCount = options.rounds.givenCount ?? 3
        settings.roundNanoseconds = UInt64(seconds * 1e9)
        settings.warmUpSecondsMax = options.rounds.givenWarmUpSeconds ?? 6
        settings.firstWarmUpFactor = 8
        settings.repeatCountMax = options.rounds.givenRepeats ?? 0
        let startedAt = monotonicNanoseconds()
        var baselines = BaselineResults()
        try baselines.measure(directory: directory, nanoseconds: settings.roundNanoseconds / 4)
        let sections = try Self.sections.enumerated().map { index, section in
            ProgressReporter.step("section \(index + 1)/\(Self.sections.count): \(section.heading)")
            var experiment = Experiment(recipes, settings, directory: directory)
            if section.preset.keyCount == nil {
                experiment.options.lengthened = (Workload(.set, 16, 8), Self.setRoundFactor)
            }
            return (section.heading, try section.preset.measure(experiment))
        }
        var findings = sections.reduce(into: Findings()) { $0.add($1.1) }
        let machine = MachineDescription(directory: directory).lines + baselines.lines
        let minutes = Double(monotonicNanoseconds() - startedAt) / 60e9
        try target.write(
            RunRecord(title: "results", label: common.label, machine: machine, findings: findings),
            method: """
                These results come from one run of `aviary-bench results`, which took \(Format.decimal(minutes, 1)) minutes. \
                Each is the median of \(settings.roundCount) rounds of \(seconds) s that alternate between the servers. \
                The rounds of set/16x8 on the large tree last \(Self.setRoundFactor) times as long. All servers \
                and the load generator share one machine, and every write is synced. Values have \
                \(settings.valueByteCount) bytes, except in the application workloads.
                """, sections: sections)
        ProgressReporter.step("wrote \(page)")
        findings.notes += baselines.lines
        try common.show("results", findings)
    }
}
