import ArgumentParser
import BenchmarkSupport
import ToolOutput

/// Measures the speed targets of a cluster.
struct SpeedCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "speed",
        abstract: "Measure the speed targets of three servers, compared with ZooKeeper and etcd.",
        discussion: """
            Parts:
              operations  mixed, create and get throughput, the p99 of sets, and
                          stale reads
              ycsb        YCSB A to D
              latency     a single writer with 1 ms added to each round trip and
                          sync, compared with a minimal program with those delays

            Each target uses the best variant of a peer in --servers, and is omitted if there is none. The targets \
            assume two CPUs and ZooKeeper 3.9.

            \(Preset.help(Part.allCases.map(\.preset)))

            Example:
              aviary-bench speed --zookeeper-class-path 'zookeeper-3.9/lib/*'
            """, shouldDisplay: false)

    enum Part: String, CaseIterable, ExpressibleByArgument {
        case operations, ycsb, latency

        var preset: Preset {
            switch self {
            case .operations: .operations
            case .ycsb: .ycsb
            case .latency: .latency
            }
        }
    }

    @Argument(help: "Parts to measure. (default: all)")
    var parts: [Part] = []
    @Option(help: "Comma-separated servers to compare, starting with an aviaryd; see 'help server'.")
    var servers = "aviaryd,zookeeper,zookeeper-tuned,etcd-tuned"
    @Flag(help: "Exit with 2 if any target is missed.")
    var requireAll = false
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws { try validating { try options.workloads("ycsb-a", for: choice.aviaryAndPeers(servers)) } }

    func run() throws {
        let recipes = try choice.aviaryAndPeers(servers)
        for recipe in recipes where !recipe.isEtcd || parts.isEmpty || parts.contains(.ycsb) {
            try recipe.checkInstalled()
        }
        let experiment = Experiment(recipes, options.options(for: recipes), directory: try common.prepareDirectory())
        var findings = Findings()
        for part in Part.allCases where parts.isEmpty || parts.contains(part) {
            let found = try part.preset.measure(experiment)
            for goal in found.goals { ProgressReporter.step(goal.line) }
            findings.add(found)
        }
        try common.show((["speed"] + parts.map(\.rawValue)).joined(separator: " "), findings, requiresGoals: requireAll)
    }
}
