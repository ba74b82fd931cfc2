import CoreTypes
import Gateway
import PosixIO
import ReplicaEngine
import SystemPackage

/// The Prometheus exposition: ZooKeeper's metric names without a prefix, and Aviary's own latency histograms.
extension ZooKeeperServer {
    func metrics() -> String {
        var text = ""
        var quantiles: [(name: String, lines: String)] = []
        for (key, value) in metricValues() {
            guard let number = Double(value) else { continue }
            guard let (part, name) = Self.summaryPart(key) else {
                text += MetricCatalog.header(key) + "\(key) \(number)\n"
                continue
            }
            if quantiles.last?.name != name { quantiles.append((name, "")) }
            quantiles[quantiles.count - 1].lines += "\(name)\(part) \(number)\n"
        }
        for name in Set(quantiles.map(\.name)).sorted() {
            text += MetricCatalog.header(name, type: "summary")
            text += quantiles.filter { $0.name == name }.map(\.lines).joined()
        }
        for (key, figures) in Dictionary(grouping: quotaMetrics(), by: \.key).sorted(by: { $0.key < $1.key }) {
            text += MetricCatalog.header(key)
            for figure in figures { text += "\(key){key=\(Self.quoted(figure.namespace))} \(figure.value)\n" }
        }
        text += histogram("aviary_read_seconds", statistics.readTimes)
        text += histogram("aviary_write_seconds", statistics.writeTimes)
        text += histogram("aviary_durable_write_seconds", engine.status.syncTimes)
        return text + Self.processMetrics()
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
    private static func processMetrics() -> String {
        func words(_ file: FilePath) -> [Substring] {
            let bytes = (try? RealFileSystem().readStream(file, byteCountMax: 65_536)) ?? []
            return String(decoding: bytes, as: UTF8.self).split { $0 == " " || $0 == "\t" || $0 == "\n" }
        }
        // The fields after the process name, which ends with `)`, include user and system CPU time in 1/100 s.
        let fields = words("/proc/self/stat").drop { !$0.hasSuffix(")") }.dropFirst()
        let processor = fields.dropFirst(11).prefix(2).compactMap { Double($0) }.reduce(0, +) / 100
        let memory = words("/proc/self/status").drop { $0 != "VmRSS:" }.dropFirst().first.flatMap { Int($0) } ?? 0
        let samples = [
            ("process_resident_memory_bytes", "\(memory * 1_024)"), ("process_cpu_seconds_total", "\(processor)"),
            ("process_open_fds", "\(DescriptorLimit.openCount)"),
        ]
        return samples.map { name, value in MetricCatalog.header(name) + "\(name) \(value)\n" }.joined()
    }

    /// Splits a `mntr` key that is part of a summary into the sample's suffix and the summary's name; nil for other
    /// keys.
    private static func summaryPart(_ key: String) -> (String, name: String)? {
        let parts = [
            ("cnt_", "_count"), ("sum_", "_sum"), ("p50_", "{quantile=\"0.5\"}"), ("p95_", "{quantile=\"0.95\"}"),
            ("p99_", "{quantile=\"0.99\"}"), ("p999_", "{quantile=\"0.999\"}"),
        ]
        guard let (prefix, part) = parts.first(where: { key.hasPrefix($0.0) }) else { return nil }
        let name = String(key.dropFirst(prefix.count))
        // Quantiles in microseconds (`_us`) are not exported as a summary: they have no matching sum, and a histogram
        // already exports the same times.
        return name.hasSuffix("_us") ? nil : (part, name)
    }

    private static let bounds: [Double] = [
        0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5,
    ]

    private func histogram(_ name: String, _ times: TimeHistogram) -> String {
        let counts = times.counts(upTo: Self.bounds.map { UInt64($0 * 1e9) })
        let buckets = zip(Self.bounds, counts).map { "\(name)_bucket{le=\"\($0)\"} \($1)\n" }.joined()
        return MetricCatalog.header(name, type: "histogram") + "\(buckets)\(name)_bucket{le=\"+Inf\"} \(times.count)\n"
            + "\(name)_sum \(Double(times.sumNanoseconds) / 1e9)\n\(name)_count \(times.count)\n"
    }
}
