/// One measured quantity of one server in one case, with a value for each round.
package struct Figure: Codable, Sendable {
    package enum Unit: String, Codable, Sendable {
        case perSecond, nanoseconds, bytes, count, share
        /// A percentile as a number of nines: 2 is p99.
        case nines
        /// A comparison of two servers, in which above 1 is better.
        case ratio

        package func text(_ value: Double) -> String {
            switch self {
            case .perSecond: Format.rate(value)
            case .nanoseconds: Format.time(value)
            case .bytes: Format.bytes(value)
            case .count: Format.decimal(value, value == value.rounded() ? 0 : value < 0.1 ? 4 : 2)
            case .share: "\(Format.decimal(value * 100, 2)) %"
            case .ratio: "\(Format.decimal(value, value < 10 ? 2 : 0))×"
            case .nines:
                value < 1
                    ? "p0"
                    : value < 2
                        ? "p90" : value < 3 ? "p99" : "p99." + String(repeating: "9", count: Int(min(value, 9)) - 2)
            }
        }
    }

    /// The case that was measured, such as a workload or a size.
    package var subject: String
    package var server: String
    package var name: String
    package var unit: Unit
    package var rounds: [Double]

    package var spread: Spread { Spread(rounds) }
}
