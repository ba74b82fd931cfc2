/// The results of one round of one workload on one server.
package struct RoundResult: Sendable {
    package var result: LoadResult
    /// The resources that the server's processes used during the round. Nil if this tool did not start the server.
    package var server: ProcessUsage?
    /// The resources that this process used, mostly for the load generator.
    package var generator: ProcessUsage
    /// The CPU time of all other processes, including kernel threads.
    package var othersNanoseconds: UInt64
    /// Steal time: CPU time that the host gave to other virtual machines.
    package var stolenNanoseconds: UInt64
    /// The bytes written to the device by all processes.
    package var diskBytes: UInt64?
    /// The change in each server counter, summed over the replicas.
    package var counters: [String: Double]

    /// The per-round metrics that servers are compared by.
    package enum Metric: String, Sendable, CaseIterable {
        case rate, p50, p99, p999, max, slowest
        case readRate = "read-rate"
        case readP50 = "read-p50"
        case readP99 = "read-p99"
        case serverCPU = "server-cpu"
        case generatorCPU = "generator-cpu"
        case othersCPU = "others-cpu"
        case stolenCPU = "stolen-cpu"
        // Costs per write, summed over the replicas.
        case timePerWrite = "cpu-per-write"
        case switchesPerWrite = "switches-per-write"
        case readCallsPerWrite = "read-calls-per-write"
        case writeCallsPerWrite = "write-calls-per-write"
        case bytesPerWrite = "bytes-per-write"
        case diskBytesPerWrite = "disk-bytes-per-write"
        case syncsPerWrite = "syncs-per-write"

        /// The costs of a write, in the order in which they are shown.
        package static let costs: [Metric] = [
            .timePerWrite, .switchesPerWrite, .readCallsPerWrite, .writeCallsPerWrite, .bytesPerWrite,
            .diskBytesPerWrite, .syncsPerWrite,
        ]

        /// True for latencies and costs, where lower is better.
        package var isSmallerBetter: Bool {
            (Self.costs + [.p50, .p99, .p999, .max, .readP50, .readP99]).contains(self)
        }
    }

    /// Extends the round by a later part.
    mutating func append(_ later: RoundResult) {
        result.append(later.result)
        server = later.server?.adding(earlier: server ?? ProcessUsage())
        generator = later.generator.adding(earlier: generator)
        othersNanoseconds += later.othersNanoseconds
        stolenNanoseconds += later.stolenNanoseconds
        diskBytes = diskBytes.flatMap { first in later.diskBytes.map { first + $0 } }
        counters.merge(later.counters, uniquingKeysWith: +)
    }

    /// The number of requests that costs are divided by: the writes, or the reads of a read-only workload.
    package var costDivisor: Double {
        Double(max(1, result.writes.count > 0 ? result.writes.count : result.reads.count))
    }

    /// The cores that other processes used or the host took.
    var otherCores: Double { value(.othersCPU) + value(.stolenCPU) }

    /// The bytes that the server's processes wrote, per write. The kernel charges a small write through the page cache
    /// for a whole folio, so the charge is capped at the bytes that reached the device.
    var serverBytesPerWrite: Double { Double(min(server?.writtenBytes ?? 0, diskBytes ?? .max)) / costDivisor }

    /// The number of transaction log syncs that the replicas report: groups for `aviaryd`, and fsyncs for the others.
    package var syncCount: Double {
        counters["zk_log_group_count"] ?? counters["zk_cnt_fsynctime"] ?? counters[MeasuredServer.etcdSyncCounter] ?? 0
    }

    /// Returns the value of a metric. Rates are in requests per second, latencies in nanoseconds and CPU use in cores.
    /// Costs are in nanoseconds, calls or bytes, and are zero if unknown.
    package func value(_ metric: Metric) -> Double {
        var all: LatencyHistogram { result.latencies }
        let elapsed = Double(max(1, result.elapsedNanoseconds))
        return switch metric {
        case .rate: result.rate
        case .p50: Double(all.percentile(0.5))
        case .p99: Double(all.percentile(0.99))
        case .p999: Double(all.percentile(0.999))
        case .max: Double(all.maximum)
        case .slowest: result.slowestTenthRate
        case .readRate:
            result.rate * Double(result.reads.count) / Double(max(1, result.reads.count + result.writes.count))
        case .readP50: Double(result.reads.percentile(0.5))
        case .readP99: Double(result.reads.percentile(0.99))
        case .serverCPU: Double(server?.processorNanoseconds ?? 0) / elapsed
        case .generatorCPU: Double(generator.processorNanoseconds) / elapsed
        case .othersCPU: Double(othersNanoseconds) / elapsed
        case .stolenCPU: Double(stolenNanoseconds) / elapsed
        case .timePerWrite: Double(server?.processorNanoseconds ?? 0) / costDivisor
        case .switchesPerWrite: Double(server?.switchCount ?? 0) / costDivisor
        case .readCallsPerWrite: Double(server?.readCallCount ?? 0) / costDivisor
        case .writeCallsPerWrite: Double(server?.writeCallCount ?? 0) / costDivisor
        case .bytesPerWrite: Double(server?.writtenBytes ?? 0) / costDivisor
        case .diskBytesPerWrite: Double(diskBytes ?? 0) / costDivisor
        case .syncsPerWrite: syncCount / costDivisor
        }
    }
}

extension [RoundResult] {
    func spread(_ metric: RoundResult.Metric) -> Spread { Spread(map { $0.value(metric) }) }
    func median(_ metric: RoundResult.Metric) -> Double { spread(metric).median }
}
