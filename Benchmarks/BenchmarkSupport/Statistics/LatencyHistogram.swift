import Histogram

/// Latencies in nanoseconds, in an HdrHistogram of two significant digits.
///
/// A reported percentile is never below the true value and at most 0.8 % above it. The maximum is exact. Values above
/// 2^42 ns (73 minutes) are clamped.
package struct LatencyHistogram: Sendable {
    private static var nanosecondsMax: UInt64 { 1 << 42 }

    private var counts = Histogram<UInt64>(highestTrackableValue: nanosecondsMax, numberOfSignificantValueDigits: .two)
    /// The largest value recorded, 0 when there is none.
    package private(set) var maximum: UInt64 = 0

    package init() {}

    /// Measures the calls of `step`, as `record(for:_:)` does.
    init(for nanoseconds: UInt64, _ step: () throws -> Void) rethrows { try record(for: nanoseconds, step) }

    package var count: UInt64 { counts.totalCount }

    /// The arithmetic mean, 0 when there are no values.
    package var mean: Double { count == 0 ? 0 : counts.mean }

    /// Counts `times` occurrences of one value.
    package mutating func record(_ value: UInt64, times: UInt64 = 1) {
        guard times > 0 else { return }
        _ = counts.record(min(value, Self.nanosecondsMax), count: times)
        maximum = max(maximum, value)
    }

    /// Adds the counts of another histogram.
    package mutating func merge(_ other: LatencyHistogram) {
        guard other.count > 0 else { return }
        counts.add(other.counts)
        maximum = max(maximum, other.maximum)
    }

    /// The smallest bucket bound that at least `share` (0...1) of the values do not exceed; 0 when there are none.
    package func percentile(_ share: Double) -> UInt64 {
        min(counts.highestEquivalentForValue(counts.valueAtPercentile(share * 100)), maximum)
    }

    /// Repeats `step` for `nanoseconds`, and records the duration of each call.
    mutating func record(for nanoseconds: UInt64, _ step: () throws -> Void) rethrows {
        var before = monotonicNanoseconds()
        let end = before + nanoseconds
        while before < end {
            try step()
            let after = monotonicNanoseconds()
            record(after - before)
            before = after
        }
    }
}
