/// The median, minimum and maximum of a result over several rounds.
package struct Spread: Codable, Sendable, Equatable {
    package var median: Double
    package var lowest: Double
    package var highest: Double

    /// All three values are zero if `values` is empty.
    package init(_ values: [Double]) {
        let sorted = values.sorted()
        guard let first = sorted.first, let last = sorted.last else {
            (median, lowest, highest) = (0, 0, 0)
            return
        }
        let middle = sorted.count / 2
        median = sorted.count % 2 == 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
        (lowest, highest) = (first, last)
    }

    /// Formats the range as `lowest .. highest`.
    package func range(_ format: (Double) -> String) -> String { "\(format(lowest)) .. \(format(highest))" }

    /// Formats the median, followed by the range in brackets.
    func text(_ format: (Double) -> String) -> String { "\(format(median)) [\(range(format))]" }

    /// Half the range, as a fraction of the median.
    package var relativeHalfWidth: Double { median == 0 ? 0 : (highest - lowest) / 2 / abs(median) }

    /// Returns the spread of the per-round ratios of two paired series. Pairing cancels out a temporary slowdown of the
    /// machine, which affects both sides. Rounds with a zero divisor are skipped.
    package static func ratio(of dividends: [Double], to divisors: [Double]) -> Spread {
        Spread(zip(dividends, divisors).compactMap { $1 == 0 ? nil : $0 / $1 })
    }

    /// Like `ratio`, but returns nil if no round has a positive divisor.
    static func knownRatio(of dividends: [Double], to divisors: [Double]) -> Spread? {
        zip(dividends, divisors).contains { $1 > 0 } ? ratio(of: dividends, to: divisors) : nil
    }
}

/// Detects the end of a server's warm-up.
///
/// With a just-in-time compiler, a cold server is several times slower than a warm one, so a comparison must wait for
/// steady throughput. Throughput is steady when the last `windowCount` windows are within `tolerance` of their median
/// and are not consistently rising.
struct Steadiness: Sendable {
    var windowCount = 4
    var tolerance = 0.08
    private(set) var rates: [Double] = []

    mutating func add(_ rate: Double) { rates.append(rate) }

    /// True once the newest windows agree with one another and do not show a trend.
    var isSteady: Bool {
        guard rates.count >= windowCount else { return false }
        let newest = Array(rates.suffix(windowCount))
        let spread = Spread(newest)
        guard spread.median > 0, spread.relativeHalfWidth <= tolerance else { return false }
        let rises = zip(newest, newest.dropFirst()).allSatisfy { $1 > $0 }
        let growth = ((newest.last ?? 0) - (newest.first ?? 0)) / spread.median
        return !(rises && growth > tolerance / 2)
    }
}
