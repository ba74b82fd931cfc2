import Glibc

/// Maps values to positions on an axis that starts and ends at round numbers. A linear axis starts at 0.
struct AxisScale {
    /// The tick values, in ascending order. Only an axis of categories can have fewer than two.
    let ticks: [Double]
    private let axis: Chart.Axis

    init(_ axis: Chart.Axis, values: [Double]) {
        self.axis = axis
        let positive = values.filter { $0 > 0 }
        let (lowest, highest) = (positive.min() ?? 1, positive.max() ?? 1)
        if let categories = axis.categories {
            ticks = categories.indices.map(Double.init)
        } else if axis.unit == .ratio {
            // Always show both sides of parity.
            let first = min(-1, floor(log2(lowest)))
            let last = max(1, ceil(log2(highest)))
            ticks = stride(from: first, through: last, by: 1).map { pow(2, $0) }
        } else if axis.isLogarithmic {
            let first = floor(log10(lowest))
            ticks = stride(from: first, through: max(first + 1, ceil(log10(highest))), by: 1).map { pow(10, $0) }
        } else {
            let base = axis.unit == .bytes ? 2.0 : 10
            let power = pow(base, floor(log(highest / 5) / log(base)))
            let factor = [1.0, 2, 5].first { $0 * power * 6 >= highest } ?? 10
            let step = axis.unit == .nines ? 1 : factor * power
            ticks = stride(from: 0, through: ceil(highest / step), by: 1).map { $0 * step }
        }
    }

    /// Returns the position of `value` on the axis, from 0 to 1.
    func place(_ value: Double) -> Double {
        if let categories = axis.categories { return (value + 0.5) / Double(categories.count) }
        let (first, last) = (ticks[0], ticks[ticks.count - 1])
        return axis.isLogarithmic ? log(max(value, first) / first) / log(last / first) : value / last
    }

    /// Formats a tick value without trailing decimal zeros.
    func label(_ tick: Double) -> String {
        if axis.categories != nil { return axis.text(tick) }
        let suffixes: [String] =
            switch axis.unit {
            case .perSecond: ["/s", " k/s", " M/s"]
            case .nanoseconds: [" ns", " µs", " ms", " s"]
            case .bytes: [" B", " KiB", " MiB", " GiB"]
            case .count: ["", " k", " M"]
            case .ratio: ["×"]
            case .share, .nines: []
            }
        guard !suffixes.isEmpty else { return axis.unit.text(tick) }
        let base = axis.unit == .bytes ? 1024.0 : 1000
        let index = suffixes.indices.last { pow(base, Double($0)) <= tick } ?? 0
        var digits = Format.decimal(tick / pow(base, Double(index)), 3)
        while digits.contains("."), digits.last == "0" || digits.last == "." { digits.removeLast() }
        return tick == 0 ? "0" : digits + suffixes[index]
    }
}
