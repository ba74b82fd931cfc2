import Glibc

/// Formats numbers for display.
package enum Format {
    /// Formats a number with `places` decimal places.
    package static func decimal(_ value: Double, _ places: Int) -> String {
        guard value.isFinite else { return "-" }
        guard abs(value) < 1e14 else { return "\(value)" }
        var scale = 1.0
        for _ in 0..<places { scale *= 10 }
        let scaled = Int64((abs(value) * scale).rounded())
        let whole = scaled / Int64(scale)
        let sign = value < 0 && scaled > 0 ? "-" : ""
        if places == 0 { return "\(sign)\(whole)" }
        let fraction = String(scaled % Int64(scale))
        return "\(sign)\(whole).\(String(repeating: "0", count: places - fraction.count))\(fraction)"
    }

    /// Formats a count with thousands separators.
    static func count(_ value: Int) -> String {
        value < 1000 ? "\(value)" : "\(count(value / 1000)),\(String(1000 + value % 1000).dropFirst())"
    }

    /// Formats nanoseconds as a time with about three significant digits.
    package static func time(_ nanoseconds: Double) -> String {
        switch nanoseconds {
        case ..<1000: "\(decimal(nanoseconds, 0)) ns"
        case ..<1e6: "\(decimal(nanoseconds / 1e3, nanoseconds < 1e4 ? 1 : 0)) us"
        case ..<1e9: "\(decimal(nanoseconds / 1e6, nanoseconds < 1e7 ? 2 : nanoseconds < 1e8 ? 1 : 0)) ms"
        default: "\(decimal(nanoseconds / 1e9, 2)) s"
        }
    }

    /// Formats a rate in one unit, so that a column is easy to compare: 1234 becomes `1,234/s`, and 12,345 becomes `12,300/s`.
    package static func rate(_ perSecond: Double) -> String {
        guard (1_000..<1e15).contains(perSecond) else { return "\(decimal(perSecond, 0))/s" }
        var step = 1.0
        while perSecond >= 10_000, perSecond / step >= 1_000 { step *= 10 }
        var digits = Array(String(Int((perSecond / step).rounded() * step)))
        for place in stride(from: digits.count - 3, to: 0, by: -3) { digits.insert(",", at: place) }
        return String(digits) + "/s"
    }

    package static func bytes(_ count: Double) -> String {
        switch count {
        case ..<10_240: "\(decimal(count, 0)) B"
        case ..<(10 * 1_048_576): "\(decimal(count / 1024, 0)) KiB"
        case ..<(10 * 1_073_741_824): "\(decimal(count / 1_048_576, 0)) MiB"
        default: "\(decimal(count / 1_073_741_824, 1)) GiB"
        }
    }

    /// Formats a ratio with two decimal places, or three if it is below 1.
    package static func ratio(_ value: Double) -> String { decimal(value, abs(value) < 1 ? 3 : 2) }

    /// Returns a bar for `value`, where `full` corresponds to `width` characters. The resolution is an eighth of a
    /// character.
    package static func bar(_ value: Double, of full: Double, width: Int) -> String {
        guard full > 0, value > 0 else { return "" }
        let eighths = Int((min(value / full, 1) * Double(width * 8)).rounded())
        let partial = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"][eighths % 8]
        return String(repeating: "█", count: eighths / 8) + partial
    }
}
