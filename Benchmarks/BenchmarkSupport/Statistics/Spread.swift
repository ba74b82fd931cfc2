/// The median of a few rounds, with the lowest and the highest of them: what a figure is and how far it can be trusted.
package struct Spread: Codable, Sendable, Equatable {
    package var median: Double
    package var lowest: Double
    package var highest: Double

    /// Of no values at all everything is zero.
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

    /// Half the distance between the extremes, as a share of the median.
    package var relativeHalfWidth: Double { median == 0 ? 0 : (highest - lowest) / 2 / abs(median) }

    /// The ratio of two series that were measured in pairs: round by round, so that what disturbed the machine for a
    /// while disturbs both sides of a ratio. Rounds with a zero divisor are left out.
    package static func ratio(of dividends: [Double], to divisors: [Double]) -> Spread {
        Spread(zip(dividends, divisors).compactMap { $1 == 0 ? nil : $0 / $1 })
    }

    /// The same, or nil if no round has both.
    static func knownRatio(of dividends: [Double], to divisors: [Double]) -> Spread? {
        zip(dividends, divisors).contains { $1 > 0 } ? ratio(of: dividends, to: divisors) : nil
    }
}

/// Decides when a server is warm: when the last rates stopped rising.
///
/// A just-in-time compiler makes a cold server several times slower than a warm one, so a comparison may begin only
/// once the rate is stable. It is when the newest `windowCount` windows lie within `tolerance` of their median and the
/// newest is not the best of a rising run.
package struct Steadiness: Sendable {
    package let windowCount: Int
    package let tolerance: Double
    package private(set) var rates: [Double] = []

    package init(windowCount: Int = 4, tolerance: Double = 0.08) {
        self.windowCount = max(2, windowCount)
        self.tolerance = tolerance
    }

    package mutating func add(_ rate: Double) { rates.append(rate) }

    /// True once the newest windows agree with one another and do not show a trend.
    package var isSteady: Bool {
        guard rates.count >= windowCount else { return false }
        let newest = Array(rates.suffix(windowCount))
        let spread = Spread(newest)
        guard spread.median > 0, spread.relativeHalfWidth <= tolerance else { return false }
        let rises = zip(newest, newest.dropFirst()).allSatisfy { $1 > $0 }
        let growth = ((newest.last ?? 0) - (newest.first ?? 0)) / spread.median
        return !(rises && growth > tolerance / 2)
    }
}
