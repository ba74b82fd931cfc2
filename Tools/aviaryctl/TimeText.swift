import ArgumentParser
import CoreTypes
import Glibc

/// Parses and formats times for the command line, in UTC and RFC 3339 format.
struct TimeText: ExpressibleByArgument {
    let milliseconds: Int64

    /// Parses `2026-03-01`, `2026-03-01T04:05`, `2026-03-01 04:05:06.789Z`, or milliseconds since 1970.
    init?(argument text: String) {
        if let number = Int64(text), text.count > 8 {
            milliseconds = number
            return
        }
        var rest = Substring(text)
        if rest.last == "Z" { rest.removeLast() }
        let parts = rest.split(separator: rest.contains("T") ? "T" : " ", maxSplits: 1)
        guard let day = parts.first?.split(separator: "-", omittingEmptySubsequences: false).map({ Int32($0) }),
            day.count == 3, let year = day[0], let month = day[1], let monthDay = day[2], (1...12).contains(month),
            (1...31).contains(monthDay)
        else { return nil }
        var time = tm()
        (time.tm_year, time.tm_mon, time.tm_mday) = (year - 1900, month - 1, monthDay)
        var thousandths: Int64 = 0
        if parts.count == 2 {
            let clock = parts[1].split(separator: ":", omittingEmptySubsequences: false)
            guard (2...3).contains(clock.count), let hour = Int32(clock[0]), let minute = Int32(clock[1]),
                (0...23).contains(hour), (0...59).contains(minute)
            else { return nil }
            (time.tm_hour, time.tm_min) = (hour, minute)
            if clock.count == 3 {
                guard let second = Double(clock[2]), second >= 0, second < 61 else { return nil }
                thousandths = Int64((second * 1_000).rounded())
            }
        }
        milliseconds = Int64(timegm(&time)) * 1_000 + thousandths
    }

    static func text(_ time: WallClockTime) -> String {
        var seconds = time_t(time.rawValue / 1_000)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        func digits(_ value: some BinaryInteger, _ count: Int) -> String {
            let text = String(value)
            return String(repeating: "0", count: max(0, count - text.count)) + text
        }
        return
            "\(digits(Int(parts.tm_year) + 1900, 4))-\(digits(parts.tm_mon + 1, 2))-\(digits(parts.tm_mday, 2))T"
            + "\(digits(parts.tm_hour, 2)):\(digits(parts.tm_min, 2)):\(digits(parts.tm_sec, 2))"
            + ".\(digits(abs(time.rawValue % 1_000), 3))Z"
    }
}
