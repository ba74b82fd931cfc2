/// Reports the progress of long work on standard error, so that standard output holds only results.
package struct ProgressReporter: Sendable {
    private static let firstStep = ContinuousClock.now
    private static let interval = Duration.seconds(2)

    private let start = ContinuousClock.now
    private var lastReport = ContinuousClock.now

    package init() {}

    /// Reports a step of work that has no measurable size, with the time since the first step.
    package static func step(_ text: String) {
        let first = firstStep
        let tenths = Int((ContinuousClock.now - first) / .milliseconds(100))
        printError("[\(tenths / 10).\(tenths % 10) s] \(text)")
    }

    /// Reports the amount done, the rate and the remaining time, at most every two seconds and not in the first two.
    ///
    /// - Parameters:
    ///   - activity: evaluated only when a line is written.
    ///   - total: nil if it is unknown.
    ///   - unit: the plural noun for the counted items; nil for bytes.
    package mutating func note(
        _ activity: @autoclosure () -> String, _ done: UInt64, of total: UInt64?, _ unit: String? = nil
    ) {
        let now = ContinuousClock.now
        guard now - lastReport >= Self.interval else { return }
        lastReport = now
        let rate = Double(done) / ((now - start) / .seconds(1))
        func amount(_ number: UInt64) -> String { unit.map { "\(number) \($0)" } ?? size(number) }
        var text = "\(activity()): \(amount(done))"
        if let total, total > 0 { text += " of \(amount(total)), \(min(done, total) * 100 / total) %" }
        text += ", \(amount(UInt64(rate))) a second"
        if let total, done < total, rate > 0 { text += ", \(Int(Double(total - done) / rate) + 1) s left" }
        printError(text)
    }
}
