import CoreTypes
import Simulation

/// Formats the results of one matrix row.
struct MatrixReport {
    let tally: MatrixTally
    let seed: UInt64
    let duration: Duration
    private static let shownFailureCountMax = 5

    var text: String {
        let row = tally.row
        var lines = ["\(row.rawValue): \(row.title) (\(duration.components.seconds) s)"]
        lines.append("  " + tally.namedCounts.map { "\($0.name) \($0.count)" }.joined(separator: ", "))
        lines.append("  paper: \(row.paper)")
        for failure in tally.failures.prefix(Self.shownFailureCountMax) {
            lines.append("  FAILED: simulate matrix --seed \(seed) --row \(row.rawValue) --case \(failure.number)")
            lines.append("    \(failure.text)")
        }
        return lines.joined(separator: "\n")
    }

    var json: String {
        jsonObject(
            [("row", .text(tally.row.rawValue)), ("seed", .number(seed))]
                + tally.namedCounts.map { ($0.name, .signed(Int64($0.count))) })
    }
}
