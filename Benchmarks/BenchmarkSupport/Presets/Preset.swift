/// A fixed run of the `server` or `cluster` comparison, with goals for its results.
package struct Preset: Sendable {
    /// Selects the servers that the aviaryd is compared with.
    enum Peer {
        case zooKeeper, etcd, floor
        /// Only one of the ZooKeeper variants, to save time.
        case lastZooKeeper

        func select(from recipes: [ServerRecipe]) -> [ServerRecipe] {
            switch self {
            case .zooKeeper: recipes.filter(\.isZooKeeper)
            case .lastZooKeeper: recipes.filter(\.isZooKeeper).suffix(1)
            case .etcd: recipes.filter(\.isEtcd)
            case .floor: recipes.filter { $0.program == .floor }
            }
        }
    }

    /// A limit on the ratio of a result to that of the peer's best variant.
    typealias Target = (workload: String, figure: String, peer: Peer, limit: Goal.Limit)

    let title: String
    var replicaCount = 1
    let peers: [Peer]
    /// The workloads that have no target.
    var workloads: [String] = []
    var targets: [Target] = []
    var delays = AddedDelays()
    package var keyCount: Int?
    var measuresFreshness = false

    private var allWorkloads: [String] { (workloads + targets.map(\.workload)).distinct }

    /// The general command that runs the same workloads, without its choice of servers.
    var command: String {
        let options = [
            ("keys", keyCount ?? 0), ("link-delay-microseconds", delays.linkMicroseconds),
            ("sync-delay-microseconds", delays.syncMicroseconds),
        ]
        return "\(replicaCount == 1 ? "server" : "cluster") --workloads \(allWorkloads.joined(separator: ","))"
            + options.filter { $0.1 > 0 }.map { " \\\n      --\($0) \($1)" }.joined()
    }

    /// Help text that lists the general commands.
    package static func help(_ presets: [Preset]) -> String {
        (["To vary a comparison, run its general command:"] + presets.map { "  \($0.command)" }).joined(separator: "\n")
    }

    /// The experiment's first recipe must be an aviaryd. A target whose peer is absent is omitted.
    package func measure(_ experiment: Experiment) throws -> Findings {
        var floor = ServerRecipe(name: "floor", program: .floor)
        floor.valueByteCount = experiment.options.valueByteCount
        floor.wrapper = experiment.recipes[0].wrapper
        let available = experiment.recipes + [floor]
        let names = peers.flatMap { $0.select(from: available) }.map(\.name)
        var chosen = experiment.on(available.filter { $0.isAviary || names.contains($0.name) })
        if replicaCount > 1 { chosen = chosen.replicated(replicaCount) }
        if let keyCount { chosen.options.keyCount = keyCount }
        for index in chosen.recipes.indices { chosen.recipes[index].delays = delays }
        var findings = try chosen.compare(
            allWorkloads.map(Workload.init(parsing:)), title: title, measuresFreshness: measuresFreshness)
        for target in targets {
            let references = target.peer.select(from: available)
            guard !references.isEmpty else { continue }
            let subject = "\(title), \(try Workload(parsing: target.workload))"
            chosen.evaluate(&findings, subject, target.figure, references, target.limit)
        }
        return findings
    }
}

extension Experiment {
    /// Adds a goal for the ratio to the best-performing reference.
    fileprivate func evaluate(
        _ findings: inout Findings, _ subject: String, _ figure: String, _ references: [ServerRecipe],
        _ limit: Goal.Limit
    ) {
        let rising = references.map { (name: $0.name, rounds: findings.rounds(subject, $0.name, figure)) }.sorted {
            Spread($0.rounds).median < Spread($1.rounds).median
        }
        let best = if case .atLeast = limit { rising[rising.count - 1] } else { rising[0] }
        let bare = best.name == "floor" ? [] : findings.rounds(subject, "floor", figure)
        findings.evaluate(
            "\(subject): \(figure) / \(best.name)", of: findings.rounds(subject, recipes[0].name, figure),
            to: best.rounds, limit, bare: Spread.knownRatio(of: bare, to: best.rounds))
    }
}
