import ArgumentParser
import BenchmarkSupport
import ToolOutput

/// Measures all performance goals.
struct GoalsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "goals",
        abstract: "Measure the project's performance goals, and report which are met.",
        discussion: """
            Parts:
              server      a standalone server compared with the floor server,
                          and its bytes written compared with ZooKeeper
              cluster     three servers compared with ZooKeeper, including
                          stale reads
              snapshot    1000 sets per second during checkpoints and snapshots
              size        a large tree compared with one of 10,000 znodes
              re-attach   see 'help crowd'
              embedded    see 'help embedded'
              slow-disk   see 'help slow-disk'

            The goals assume the default options and two CPUs. A full run takes more than an hour, half of it for \
            slow-disk.

            \(Preset.help([.serverGoals, .clusterGoals]))

            Example:
              aviary-bench goals server cluster --seconds 2 --report report
            """, shouldDisplay: false)

    enum Part: String, CaseIterable, ExpressibleByArgument {
        case server, cluster, snapshot, size
        case reattach = "re-attach"
        case embedded
        case slowDisk = "slow-disk"
    }

    @Argument(help: "Parts to measure. (default: all)")
    var parts: [Part] = []
    @Option(
        help: "Number of znodes in the large tree. The snapshot part uses a tenth, and the embedded part a hundredth.")
    var znodes = 10_000_000
    @Option(help: "Number of clients in the re-attach part.")
    var connections = 1000
    @Flag(inversion: .prefixedNo, help: "Also measure a tuned ZooKeeper, and compare with the better variant.")
    var tuned = true
    @Flag(help: "Exit with 2 if any goal is missed.")
    var requireAll = false
    @OptionGroup var disks: SlowDiskOptions
    @OptionGroup var rounds: RoundOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(znodes, in: 10_000...KeySpace.keyCountMax, "--znodes")
        try check(connections, in: 1...25_000, "--connections")
    }

    func run() async throws {
        let recipes = try choice.managedZnodeServers("aviaryd,zookeeper" + (tuned ? ",zookeeper-tuned" : ""))
        let experiment = Experiment(recipes, rounds.options, directory: try common.prepareDirectory())
        var findings = try experiment.tailLatencyBaseline()
        for part in Part.allCases where parts.isEmpty || parts.contains(part) {
            let found = try await measure(part, experiment)
            // Print each part's goals immediately, because the user may interrupt the hour-long run.
            for goal in found.goals { ProgressReporter.step(goal.line) }
            findings.add(found)
        }
        if rounds.count < 5 { findings.notes.append("fewer than five rounds are not enough to confirm a goal") }
        try common.show((["goals"] + parts.map(\.rawValue)).joined(separator: " "), findings, requiresGoals: requireAll)
    }

    /// Measures one part. It must not suspend while a server runs, because the server is killed when the thread that
    /// started it exits.
    private func measure(_ part: Part, _ experiment: Experiment) async throws -> Findings {
        switch part {
        case .server: try Preset.serverGoals.measure(experiment)
        case .cluster: try experiment.goalsOfCluster()
        case .snapshot: try experiment.goalOfSnapshots(znodeCount: znodes / 10)
        case .size: try experiment.goalOfSize(znodeCount: znodes)
        case .reattach: try experiment.goalOfReattaching(connectionCount: connections)
        case .embedded: try await embedded(in: experiment.directory)
        case .slowDisk:
            try disks.measure(experiment.on([experiment.recipes[0]]))
        }
    }

    private func embedded(in directory: String) async throws -> Findings {
        let keyCount = max(1000, znodes / 100)
        let measurement = try EmbeddedMeasurement(
            directory: directory, keyCount: keyCount, valueByteCount: 100, nanoseconds: rounds.options.roundNanoseconds,
            writerCount: 64)
        let figures = try await measurement.run(roundCount: rounds.count, deltaKeyCount: keyCount / 10)
        var findings = figures.findings
        findings.goals = [
            Goal(
                "embedded, 1 writer: p50 / floor", figures.spread("write1"), .atMost(1.1),
                bare: figures.spread("write1-bare")),
            Goal(
                "embedded, 64 writers: rate / floor", figures.spread("write64"), .atLeast(0.85),
                bare: figures.spread("write64-bare")),
        ]
        return findings
    }
}
