import ArgumentParser
import BenchmarkSupport

extension Growth: ExpressibleByArgument {}

/// Measures cost against size.
struct ScaleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scale",
        abstract: "Measure throughput, latency, memory and disk use at increasing sizes.",
        discussion: """
            Dimensions and their default sizes:
              znodes     10,000 to 10,000,000 znodes, all used by the workload
              children   100 to 100,000 children of one parent, all used by the
                         workload
              sessions   10 to 5,000 idle sessions in addition to the workload
              watches    1,000 to 1,000,000 watches of one session; none fires
              bytes      values of 16 to 1,000,000 bytes

            Each size uses new servers. "memory" is VmRSS, and "disk" is the size of the server's directory after \
            the rounds, including logs. etcd supports only znodes, and bytes up to 16,000.

            Examples (the second limits memory to less than the tree's size):
              aviary-bench scale watches --report report
              aviary-bench scale znodes --servers aviaryd \\
                  --wrapper 'systemd-run --user --scope -p MemoryMax=512M'
            """)

    @Argument(help: "Dimension to scale.")
    var growth = Growth.znodes
    @Option(help: "Comma-separated sizes to measure.")
    var sizes: NumberList?
    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "Workload to run at each size.")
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
        for recipe in recipes
        where !recipe.isManagedZnodeServer && !(recipe.isEtcd && [.znodes, .bytes].contains(growth)) {
            throw BenchmarkError(
                "\(recipe.name) is not supported for scaling \(growth.rawValue); remove it from --servers")
        }
        let workload = try Workload(parsing: workload)
        guard workload.valueByteCount == nil, workload.childCount == nil else {
            throw BenchmarkError(
                """
                cannot scale \(workload), which uses its own znodes; choose a workload other than list, without \
                /BYTES
                """)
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
