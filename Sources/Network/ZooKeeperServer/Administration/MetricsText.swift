import CoreTypes
import Gateway
import PosixIO
import ReplicaEngine
import SystemPackage

/// The Prometheus exposition: ZooKeeper's metric names without a prefix, and Aviary's own latency histograms.
extension ZooKeeperServer {
    func metrics() -> String {
        var text = ""
        var summaries: [String: String] = [:]
        for metric in allMetrics() {
            if case .text = metric.kind { continue }
            guard let number = Double(metric.value) else { continue }
            if case .summary(let name, let suffix) = metric.kind {
                summaries[name, default: Self.header(name, "summary", metric.help)] += "\(name)\(suffix) \(number)\n"
            } else {
                text += Self.lines(of: metric, value: "\(number)")
            }
        }
        text += summaries.sorted { $0.key < $1.key }.map(\.value).joined()
        for (key, quotas) in Dictionary(grouping: quotaMetrics(), by: \.key).sorted(by: { $0.key < $1.key }) {
            text += Self.header(key, "gauge", quotas[0].help)
            for quota in quotas { text += "\(key){key=\(Self.quoted(quota.namespace))} \(quota.value)\n" }
        }
        text += Self.lines(of: engine.checkHealth())
        text += Self.header("member_release_info", "gauge", "The last known release of each server.")
        for server in engine.serverStates {
            guard let release = server.release else { continue }
            let id = gateway.serverID(of: server.id.replica)
            text += "member_release_info{server=\(Self.quoted(id)),release=\(Self.quoted(release))} 1\n"
        }
        text += histogram("aviary_read_seconds", statistics.readTimes, "Read latency in seconds.")
        text += histogram("aviary_write_seconds", statistics.writeTimes, "Write latency in seconds.")
        text += histogram(
            "aviary_durable_write_seconds", engine.status.syncTimes, "Sync time of the transaction log in seconds.")
        return text + Self.processMetrics().map { Self.lines(of: $0, value: $0.value) }.joined()
    }

    private static func header(_ name: String, _ type: String, _ help: String) -> String {
        "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n"
    }

    /// The lines of a counter or a gauge.
    private static func lines(of metric: Metric, value: String) -> String {
        let type = if case .counter = metric.kind { "counter" } else { "gauge" }
        return header(metric.name, type, metric.help) + "\(metric.name) \(value)\n"
    }

    /// Inactive conditions are 0 instead of absent, so that a rule can tell a healthy server from an older release.
    private static func lines(of health: Health) -> String {
        var text = header("health_condition", "gauge", "1 while the health condition is active.")
        for kind in HealthCondition.Kind.allCases {
            let labels = "condition=\(quoted(kind.rawValue)),severity=\(quoted(kind.severity.rawValue))"
            text += "health_condition{\(labels)} \(health[kind] == nil ? 0 : 1)\n"
        }
        let name = "health_condition_start_time_seconds"
        text += header(name, "gauge", "When the active health condition began, in seconds since 1970.")
        for condition in health.conditions {
            text += "\(name){condition=\(quoted(condition.kind.rawValue))} \(condition.since.rawValue / 1_000)\n"
        }
        return text
    }

    /// Quotes and escapes a label value.
    private static func quoted(_ text: String) -> String {
        var quoted = "\"".unicodeScalars
        for scalar in text.unicodeScalars {
            if scalar == "\"" || scalar == "\\" { quoted.append("\\") }
            quoted.append(scalar)
        }
        quoted.append("\"")
        return String(quoted)
    }

    /// Process metrics, under the standard names of the Prometheus client libraries.
    private static func processMetrics() -> [Metric] {
        func words(_ file: FilePath) -> [Substring] {
            let bytes = (try? RealFileSystem().readStream(file, byteCountMax: 65_536)) ?? []
            return String(decoding: bytes, as: UTF8.self).split { $0 == " " || $0 == "\t" || $0 == "\n" }
        }
        // The fields after the process name, which ends with `)`, include user and system CPU time in 1/100 s.
        let fields = words("/proc/self/stat").drop { !$0.hasSuffix(")") }.dropFirst()
        let processor = fields.dropFirst(11).prefix(2).compactMap { Double($0) }.reduce(0, +) / 100
        let memory = words("/proc/self/status").drop { $0 != "VmRSS:" }.dropFirst().first.flatMap { Int($0) } ?? 0
        return [
            .gauge("process_resident_memory_bytes", memory * 1_024, "Resident memory in bytes."),
            .counter("process_cpu_seconds_total", processor, "User and system CPU time in seconds."),
            .gauge("process_open_fds", DescriptorLimit.openCount, "Open file descriptors."),
        ]
    }

    private static let bounds: [Double] = [
        0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5,
    ]

    private func histogram(_ name: String, _ times: TimeHistogram, _ help: String) -> String {
        let counts = times.counts(upTo: Self.bounds.map { UInt64($0 * 1e9) })
        let buckets = zip(Self.bounds, counts).map { "\(name)_bucket{le=\"\($0)\"} \($1)\n" }.joined()
        return Self.header(name, "histogram", help) + "\(buckets)\(name)_bucket{le=\"+Inf\"} \(times.count)\n"
            + "\(name)_sum \(Double(times.sumNanoseconds) / 1e9)\n\(name)_count \(times.count)\n"
    }
}
