package import CoreTypes

/// The declaration of a metric, with its current value.
package struct Metric: Sendable {
    package enum Kind: Sendable {
        /// Only grows, until the server restarts or `srst` resets it.
        case counter
        case gauge
        /// Not a number, so Prometheus does not get it.
        case text
        /// One sample of a Prometheus summary. `suffix` follows the summary's name in the sample's line.
        case summary(name: String, suffix: String)
    }

    /// Lower case with underscores, without the `zk_` prefix. It ends with the unit.
    package var name: String
    package var kind: Kind
    package var value: String
    package var help: String

    package static func counter(_ name: String, _ value: some Numeric, _ help: String) -> Metric {
        Metric(name: name, kind: .counter, value: "\(value)", help: help)
    }

    package static func gauge(_ name: String, _ value: some Numeric, _ help: String) -> Metric {
        Metric(name: name, kind: .gauge, value: "\(value)", help: help)
    }

    /// A gauge that is 1 or 0.
    package static func flag(_ name: String, _ value: Bool, _ help: String) -> Metric {
        gauge(name, value ? 1 : 0, help)
    }

    /// A gauge whose value is already formatted as ZooKeeper prints a mean.
    package static func mean(_ name: String, _ value: String, _ help: String) -> Metric {
        Metric(name: name, kind: .gauge, value: value, help: help)
    }

    package static func text(_ name: String, _ value: String) -> Metric {
        Metric(name: name, kind: .text, value: value, help: "")
    }
}

extension Metric {
    /// A distribution of times in milliseconds: a summary in Prometheus, and one prefixed key per sample in `mntr`.
    package struct Summary: Sendable {
        package static let syncTime = Summary("fsynctime", "Sync time of the transaction log in milliseconds.")

        private let name: String
        private let help: String

        package init(_ name: String, _ help: String) { (self.name, self.help) = (name, help) }

        package func count(_ value: some BinaryInteger) -> Metric { sample("cnt", "_count", value) }

        package func sum(_ milliseconds: some BinaryInteger) -> Metric { sample("sum", "_sum", milliseconds) }

        package func quantiles(_ times: TimeHistogram) -> [Metric] {
            [("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)].map { prefix, quantile in
                sample(prefix, "{quantile=\"\(quantile)\"}", times.nanoseconds(quantile: quantile) / 1_000_000)
            }
        }

        /// The five keys of ZooKeeper's summaries without percentiles.
        package func basic(_ times: TimeHistogram) -> [Metric] {
            let total = times.sumNanoseconds / 1_000_000
            return [
                .gauge("avg_\(name)", Double(total * 10 / max(times.count, 1)) / 10, "The mean of \(name)."),
                .gauge("min_\(name)", times.nanoseconds(quantile: 0) / 1_000_000, "The lowest \(name)."),
                .gauge("max_\(name)", times.maxNanoseconds / 1_000_000, "The highest \(name)."),
                count(times.count), sum(total),
            ]
        }

        private func sample(_ prefix: String, _ suffix: String, _ value: some BinaryInteger) -> Metric {
            Metric(name: "\(prefix)_\(name)", kind: .summary(name: name, suffix: suffix), value: "\(value)", help: help)
        }
    }
}
