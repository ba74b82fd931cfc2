import ArgumentParser
import BenchmarkSupport

extension Growth: ExpressibleByArgument {}

/// Measures cost against size.
struct ScaleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scale",
        abstract: "Measures rate, latency, memory and disk while something grows.",
        discussion: """
            What grows, and its sizes unless others are given:
              znodes     10,000 to 10,000,000, all of them under the load
              children   100 to 100,000 of one parent, likewise
              sessions   10 to 5,000 idle ones beside the load
              watches    1,000 to 1,000,000 of one session, which never fire
              bytes      16 to 1,000,000 in a value

            Each size has new servers. "memory" is VmRSS, "disk" what the directory takes after the rounds, logs \
            included. etcd can take part for znodes, and for bytes up to 16,000.

            Examples; the second gives less memory than the tree needs:
              aviary-bench scale watches --report report
              aviary-bench scale znodes --servers aviaryd \\
                  --wrapper 'systemd-run --user --scope -p MemoryMax=512M'
            """)

    @Argument(help: "What grows.")
    var growth = Growth.znodes
    @Option(help: "The sizes, separated by commas.")
    var sizes: NumberList?
    @Option(help: "The servers, separated by commas; see help server.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "The workload.")
    var workload = "mixed/16x8"
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    private var counts: [Int] { sizes?.values ?? growth.usualSizes }

    func validate() throws {
        for count in counts {
            try check(count, in: 1...(growth == .bytes ? 1_000_000 : KeySpace.keyCountMax), "--sizes")
        }
        try validating(parsed)
    }

    private func parsed() throws -> ([ServerRecipe], Workload) {
        let recipes = try choice.recipes(servers, replicaCount: 1, valueByteCount: options.valueByteCount)
        for recipe in recipes where !recipe.isOwnTree && !(recipe.isEtcd && [.znodes, .bytes].contains(growth)) {
            throw BenchmarkError("\(recipe.name) cannot take part when \(growth.rawValue) grow")
        }
        let workload = try Workload(parsing: workload)
        guard workload.valueByteCount == nil, workload.childCount == nil else {
            throw BenchmarkError("\(workload) has znodes of its own: name one that is no list and has no size")
        }
        try workload.check(recipes, usualByteCount: growth == .bytes ? counts.reduce(0, max) : options.valueByteCount)
        return (recipes, workload)
    }

    func run() throws {
        let (recipes, workload) = try parsed()
        let experiment = Experiment(recipes, options.options(), directory: try common.prepareDirectory())
        try common.show(
            "scale \(growth.rawValue)" + (choice.wrapper.map { " under \($0)" } ?? ""),
            experiment.scale(growth, sizes: counts, workload: workload))
    }
}
