/// Where a single write spends its time, in nanoseconds.
///
/// It needs no metrics. A ping only reaches the client's server, a `sync` request also crosses the links between the
/// servers, and a write also waits for the disks.
struct WriteLatency {
    /// The median times of one request at a time on one server.
    struct Probe {
        let status: ServerStatus
        let release: String?
        let ping: Double
        let syncRequest: Double
        let write: Double
        /// The mean time of the server's disk syncs during the writes, if it reports them.
        var diskSync: Double?

        var peerTime: Double { max(0, syncRequest - ping) }
        var commitTime: Double { max(0, write - ping) }
        /// ZooKeeper's leader answers a `sync` request without asking its peers.
        var isZooKeeperLeader: Bool { status.isZooKeeper && status.role == "leader" }
    }

    let client: Double
    let links: Double
    let disk: Double
    /// False if `disk` includes the links, because no probe crossed them.
    let separatesLinks: Bool

    var total: Double { client + links + disk }

    /// Averages over the servers, because the load is spread over them.
    init(_ probes: [Probe]) {
        func mean(_ value: (Probe) -> Double) -> Double { probes.map(value).reduce(0, +) / Double(probes.count) }
        let nearest = probes.filter { !$0.isZooKeeperLeader }.map(\.peerTime).min()
        let reported = probes.compactMap(\.diskSync)
        let commit = mean(\.commitTime)
        let quorum = nearest ?? (reported.isEmpty ? 0 : commit)
        func diskTime(_ probe: Probe) -> Double {
            switch probe.status.role {
            case "standalone": probe.commitTime
            case "leader": probe.commitTime - quorum
            // The write first travels to the leader.
            default: probe.commitTime - probe.peerTime - quorum
            }
        }
        // Each estimate can only be too low: a `sync` request may wait for other clients' writes or take two round
        // trips, and a write may wait for more than one disk sync.
        var estimates = [mean(diskTime)] + probes.filter { $0.status.role == "leader" }.map(diskTime)
        if !reported.isEmpty { estimates.append(Spread(reported).median) }
        client = mean(\.ping)
        disk = min(commit, estimates.reduce(0, max))
        links = commit - disk
        separatesLinks = nearest != nil || !reported.isEmpty
    }

    /// The mean time of a disk sync, given the growth of `mntr`'s counters.
    static func diskSync(growth: (String) -> Double?) -> Double? {
        guard let count = growth("zk_cnt_fsynctime"), count > 0 else { return nil }
        return (growth("zk_sum_fsynctime") ?? 0) * 1e6 / count
    }
}

extension WriteLatency.Probe {
    /// Repeats each request 5 to 200 times, within `nanoseconds` if possible.
    init(of server: MeasuredServer, at address: ServerAddress, valueByteCount: Int, nanoseconds: UInt64) throws {
        let client = try SimpleClient(address)
        defer { try? client.close() }
        func median(_ frame: [UInt8]) throws -> Double {
            var times = LatencyHistogram()
            let end = monotonicNanoseconds() + nanoseconds
            while times.count < 5 || times.count < 200 && monotonicNanoseconds() < end {
                try Interruption.check()
                times.record(try timed { try client.call(frame) })
            }
            return Double(times.percentile(0.5))
        }
        let path = "\(server.recipe.root)/bench-probe"
        try client.ensure(path)
        status = ServerStatus(at: address)
        release = status.release(at: address)
        ping = try median(SessionFrames.ping)
        syncRequest = try median(SessionFrames.sync)
        let before = (try? server.counters(at: address)) ?? [:]
        write = try median(Request(.set, path, value: LoadPlan.value(byteCount: valueByteCount)).frame)
        let after = (try? server.counters(at: address)) ?? [:]
        diskSync = WriteLatency.diskSync { name in before[name].flatMap { earlier in after[name].map { $0 - earlier } }
        }
    }
}
