import ArgumentParser
import BenchmarkSupport

/// A dimension to scale, or a measurement of the storage engine.
enum ScaleSubject: ExpressibleByArgument {
    case growth(Growth)
    case storage(StoragePart)

    static var allValueStrings: [String] { Growth.allCases.map(\.rawValue) + StoragePart.allCases.map(\.rawValue) }

    init?(argument: String) {
        if let growth = Growth(rawValue: argument) {
            self = .growth(growth)
        } else if let part = StoragePart(rawValue: argument) {
            self = .storage(part)
        } else {
            return nil
        }
    }

    var defaultValueDescription: String {
        switch self {
        case .growth(let growth): growth.rawValue
        case .storage(let part): part.rawValue
        }
    }
}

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
            the rounds, including logs. ZooKeeper is purged to one snapshot and its logs between rounds. \
            etcd supports only znodes, and bytes up to 16,000.

            Measurements of the storage engine, which also report their goals, and their default --sizes (znodes), \
            --value-bytes and --seconds:
              large-tree  five workloads, compared with the smallest tree and with
                          ZooKeeper (10000,5000000; 100; 60)
              cold-store  a client of hot znodes next to clients that miss the page
                          cache (9000000; 1024; 10)
              huge-tree   inserts, memory and the first read after kill -9
                          (1000000,100000000; 16; 10)
              space       the store's size during scrubs and snapshots, and after
                          90 % of the znodes are deleted (2000000; 100; 240)
              rejoin      the return of a wiped server (2000000; 1024; 10)
              writes      the bytes written and the space used under light,
                          moderate and full load (100000,1000000; 1024; 5)

            They run one round (three for huge-tree) and repeat none, unless --rounds or --repeats is set. Only \
            large-tree supports ZooKeeper, and only space accepts --workload.

            Examples (the second limits memory to less than the tree's size):
              aviary-bench scale watches --report report
              aviary-bench scale znodes --servers aviaryd \\
                  --wrapper 'systemd-run --user --scope -p MemoryMax=512M'
              aviary-bench scale large-tree --servers aviaryd --replicas 1 --rows set
            """)

    @Argument(help: "Dimension to scale, or measurement of the storage engine.")
    var subject = ScaleSubject.growth(.znodes)
    @Option(help: "Comma-separated sizes to measure.")
    var sizes: NumberList?
    @Option(
        help: "Comma-separated servers to compare; see 'help server'. (default: aviaryd, and zookeeper if supported)")
    var servers: String?
    @Option(help: "Workload to run at each size. (default: mixed/16x8; for space, set/16x8@10000)")
    var workload: String?
    @OptionGroup var storage: StorageOptions
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    private var counts: [Int] {
        switch subject {
        case .growth(let growth): sizes?.values ?? growth.usualSizes
        case .storage(let part): sizes?.values ?? part.usualSizes
        }
    }

    func validate() throws {
        switch subject {
        case .growth(let growth):
            for count in counts {
                try check(count, in: 1...(growth == .bytes ? 1_000_000 : KeySpace.keyCountMax), "--sizes")
            }
            try storage.validate(for: nil)
            try validating { try parsed(growth) }
        case .storage(let part):
            for count in counts { try check(count, in: 10...KeySpace.keyCountMax, "--sizes") }
            try check(options.valueByteCount, in: 0...1_000_000, "--value-bytes")
            try storage.validate(for: part)
            try validating { try parsed(part) }
        }
    }

    private func parsed(_ part: StoragePart) throws -> ([ServerRecipe], Workload) {
        let recipes = try choice.managedZnodeServers(servers ?? (part == .largeTree ? "aviaryd,zookeeper" : "aviaryd"))
        try recipes.require(
            { part == .largeTree || $0.isAviary && $0.tls == nil }, "by \(part.rawValue); remove it from --servers")
        guard part == .space || workload == nil else {
            throw BenchmarkError("\(part.rawValue) has its own workloads; remove --workload")
        }
        let steady = try Workload(parsing: workload ?? "set/16x8@10000")
        guard !steady.kind.grows, steady.valueByteCount == nil, steady.childCount == nil, steady.file == nil else {
            throw BenchmarkError("cannot run \(steady), which uses its own znodes; choose one such as set/16x8")
        }
        return (recipes, steady)
    }

    private func parsed(_ growth: Growth) throws -> ([ServerRecipe], Workload) {
        let recipes = try choice.recipes(
            servers ?? "aviaryd,zookeeper", replicaCount: 1, valueByteCount: options.valueByteCount)
        try recipes.require(
            { $0.isManagedZnodeServer || $0.isEtcd && [.znodes, .bytes].contains(growth) },
            "for scaling \(growth.rawValue); remove it from --servers")
        let workload = try Workload(parsing: workload ?? "mixed/16x8")
        guard workload.valueByteCount == nil, workload.childCount == nil, workload.file == nil else {
            throw BenchmarkError(
                """
                cannot scale \(workload), which uses its own znodes; choose a workload other than list or a file, \
                without /BYTES
                """)
        }
        try workload.check(recipes, usualByteCount: growth == .bytes ? counts.reduce(0, max) : options.valueByteCount)
        return (recipes, workload)
    }

    func run() throws {
        let findings: Findings
        switch subject {
        case .growth(let growth):
            let (recipes, workload) = try parsed(growth)
            let experiment = Experiment(recipes, options.options(), directory: try common.prepareDirectory())
            findings = try experiment.scale(growth, sizes: counts, workload: workload)
        case .storage(let part):
            let (recipes, workload) = try parsed(part)
            let experiment = Experiment(recipes, settings(of: part), directory: try common.prepareDirectory())
            findings = try storage.measure(part, experiment, sizes: counts, workload: workload)
        }
        try common.show(
            "scale \(subject.defaultValueDescription)" + (choice.wrapper.map { " under \($0)" } ?? ""), findings)
    }

    /// The options of a run, with the part's defaults for those that were not given.
    private func settings(of part: StoragePart) -> ServerComparison.Options {
        var settings = options.options()
        settings.roundCount = options.rounds.givenCount ?? part.usualRoundCount
        settings.roundNanoseconds = UInt64((options.rounds.givenSeconds ?? part.usualSeconds) * 1e9)
        settings.repeatCountMax = options.rounds.givenRepeats ?? 0
        settings.valueByteCount = options.givenValueByteCount ?? part.usualValueByteCount
        return settings
    }
}
