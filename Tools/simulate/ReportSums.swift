import Simulation

/// Sums and formats the results of several seeds.
struct ReportSums {
    private(set) var counters = WorldCounters()
    private var network = NetworkCounters()
    private var seedCount = 0
    private(set) var failedCount = 0
    private var stepCount: UInt64 = 0
    private var microseconds: UInt64 = 0
    private var operationCount = 0
    private var undecidedCount = 0

    mutating func add(_ report: WorldReport) {
        counters.add(report.counters)
        network.add(report.network)
        seedCount += 1
        if report.failure != nil { failedCount += 1 }
        stepCount += report.stepCount
        microseconds += report.time.rawValue
        operationCount += report.operationCount
        undecidedCount += report.undecidedCount
    }

    func description(over duration: Duration) -> String {
        let seconds = Double(duration.components.seconds) + Double(duration.components.attoseconds) / 1e18
        let hours = Double(microseconds) / 3.6e9
        var lines = counters.named.map { "  \($0.name): \($0.count)" }
        lines.append("  frames: \(network)")
        lines.append("  operations: \(operationCount); undecided partitions: \(undecidedCount)")
        lines.append(
            "\(failedCount == 0 ? "passed" : "\(failedCount) FAILED"): \(seedCount) seeds, \(stepCount) steps, "
                + "\(rounded(hours)) simulated hours in \(rounded(seconds)) s: \(Int(Double(stepCount) / seconds)) steps and "
                + "\(rounded(hours / seconds * 3_600)) simulated seconds per second")
        return lines.joined(separator: "\n")
    }

    private func rounded(_ number: Double) -> String {
        let hundredths = Int((number * 100).rounded())
        let rest = hundredths % 100
        return "\(hundredths / 100).\(rest < 10 ? "0" : "")\(rest)"
    }
}
