import PosixIO

/// The resource that limits a result, and the evidence for it.
package struct Bottleneck {
    package enum Resource: String {
        case disk, links, generator
        case serverCPU = "server-cpu"
        case rateLimit = "rate-limit"
        case otherLoad = "other-load"

        var text: String {
            switch self {
            case .disk, .links, .generator: "the \(rawValue)"
            case .serverCPU: "the server's CPU"
            case .rateLimit: "a rate limit"
            case .otherLoad: "other load on this machine"
            }
        }
    }

    /// The observations of a load whose requests were all in flight.
    struct Saturation {
        let writes: Bool
        /// The mean time of a request in flight.
        let nanoseconds: Double
        /// The share of a core that the generator's busiest thread used.
        var generatorShare = 0.0
        /// Known only for servers that this tool started.
        var serverCores: Double?
        /// The mean time of a disk sync under this load, if the servers report it.
        var diskSync: Double?
        /// Whether the servers report that a rate limit delayed any client.
        var isRateLimited = false
        /// The CPU time of processes other than the tool and its servers.
        var otherCores = 0.0
        var machineCores = ResourceLimits.current.processorCount

        /// Whether the tool's own servers have no idle core. A request then waits for the CPU, however briefly.
        var fillsMachine: Bool {
            guard let serverCores else { return false }
            return serverCores + generatorShare + otherCores >= 0.8 * Double(machineCores)
        }
    }

    /// A write waits for the group before it and then for its own, on the leader and on a follower. Up to this multiple
    /// of a delay is therefore explained by that delay.
    static let batchingFactor = 4.0

    package let resource: Resource
    let evidence: String

    private init(_ resource: Resource, _ evidence: String) {
        self.resource = resource
        self.evidence = evidence
    }

    /// The largest part of a single write.
    static func ofLatency(_ single: WriteLatency) -> Bottleneck {
        let peers = single.links > 0 ? ", \(Format.time(single.links)) between the servers," : ""
        return Bottleneck(
            single.disk >= max(single.links, single.client) ? .disk : .links,
            "A single write takes \(Format.time(single.total)): about \(Format.time(single.disk)) for the"
                + " disk\(peers) and \(Format.time(single.client)) between this client and its server.")
    }

    static func ofThroughput(_ load: Saturation, _ single: WriteLatency) -> Bottleneck {
        let alone = load.writes ? single.total : single.client
        let times = "On average, a request takes \(Format.time(load.nanoseconds)) under load"
        if load.generatorShare >= 0.8 {
            return Bottleneck(
                .generator,
                "Its thread used \(Format.decimal(100 * load.generatorShare, 0)) % of a core, so the servers may do more."
                    + " Raise --threads on a machine with free cores.")
        }
        if load.nanoseconds <= batchingFactor * alone, !load.fillsMachine {
            return Bottleneck(
                load.writes ? ofLatency(single).resource : .links,
                "\(times) and \(Format.time(alone)) alone, so more requests in flight may raise the rate; see"
                    + " 'aviary-bench help cluster'.")
        }
        if load.writes, let sync = load.diskSync, load.nanoseconds <= batchingFactor * sync, !load.fillsMachine {
            return Bottleneck(.disk, "\(times), when each sync takes \(Format.time(sync)).")
        }
        if load.isRateLimited {
            return Bottleneck(
                .rateLimit, "\(times), and the metric rate_limit_delays grew. Check the aviary.rateLimit settings.")
        }
        guard let cores = load.serverCores else {
            return Bottleneck(
                .serverCPU,
                "\(times), which no measured delay explains. Confirm it on the servers, because a rate limit or a"
                    + " limit on network or disk bandwidth can look the same.")
        }
        let use = "Server processes used \(Format.decimal(cores, 2)) cores"
        if load.otherCores > max(cores, 0.5) {
            return Bottleneck(
                .otherLoad,
                "\(use), and other processes \(Format.decimal(load.otherCores, 2)). Repeat the check on an idle machine."
            )
        }
        if cores < 0.3, load.writes || load.generatorShare < 0.3 {
            return Bottleneck(load.writes ? .disk : .links, "\(times). \(use), so they mostly waited.")
        }
        return Bottleneck(
            cores >= load.generatorShare ? .serverCPU : .generator,
            "\(use), and the generator \(Format.decimal(load.generatorShare, 2)) on the same machine.")
    }
}

extension Bottleneck.Saturation {
    init(_ round: RoundResult, of workload: Workload) {
        writes = workload.writes
        // Little's law. The latencies of an open loop would include the time before a request is sent.
        nanoseconds = Double(workload.connectionCount * workload.outstandingCount) * 1e9 / max(1, round.result.rate)
        generatorShare = Double(round.result.threadNanosecondsMax) / Double(max(1, round.result.elapsedNanoseconds))
        serverCores = round.server.map { _ in round.value(.serverCPU) }
        diskSync = WriteLatency.diskSync { round.counters[$0] }
        otherCores = round.otherCores
        isRateLimited = round.counters["zk_rate_limit_delays"] ?? 0 > 0
    }
}
