import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc

/// Parses and formats times for the command line, in RFC 3339 format. A time without an offset is in UTC.
struct TimeText {
    let milliseconds: Int64

    /// The transform of an option.
    @Sendable static func parse(_ text: String) throws -> TimeText {
        if let time = TimeText(text.replacing(" UTC", with: "Z")) { return time }
        throw ValidationError(
            "expected a time such as 2026-03-01T04:05:06 (UTC) or 2026-03-01T06:05:06+02:00, or the seconds (10 digits) or "
                + "milliseconds (13 digits) since 1970; convert another form with date -Iseconds -d 'TIME'")
    }

    /// Parses `2026-03-01`, `2026-03-01T04:05+02:00`, `2026-03-01 04:05:06,789Z`, or seconds or milliseconds since 1970.
    private init?(_ text: String) {
        if let number = Int64(text) {
            // Ten digits that begin with 20 are more likely YYYYMMDDHH than a time after 2033.
            guard number > 0, text.count == 13 || text.count == 10 && !text.hasPrefix("20") else { return nil }
            milliseconds = text.count == 10 ? number * 1_000 : number
            return
        }
        var rest = Substring(text.replacing(",", with: "."))
        if rest.last == "Z" { rest.removeLast() }
        let parts = rest.split(separator: rest.contains("T") ? "T" : " ", maxSplits: 1)
        guard let day = parts.first?.split(separator: "-", omittingEmptySubsequences: false).map({ Int32($0) }),
            day.count == 3, let year = day[0], let month = day[1], let monthDay = day[2], (1...12).contains(month),
            (1...31).contains(monthDay), (0...9_999).contains(year)
        else { return nil }
        var time = tm()
        (time.tm_year, time.tm_mon, time.tm_mday) = (year - 1900, month - 1, monthDay)
        var thousandths: Int64 = 0
        if parts.count == 2 {
            let sign = parts[1].firstIndex { "+-".contains($0) } ?? parts[1].endIndex
            guard let offset = Self.offsetMinutes(parts[1][sign...]), offset == 0 || text.last != "Z" else {
                return nil
            }
            thousandths = -offset * 60_000
            let clock = parts[1][..<sign].split(separator: ":", omittingEmptySubsequences: false)
            guard (2...3).contains(clock.count), let hour = Int32(clock[0]), let minute = Int32(clock[1]),
                (0...23).contains(hour), (0...59).contains(minute)
            else { return nil }
            (time.tm_hour, time.tm_min) = (hour, minute)
            if clock.count == 3 {
                guard let second = Double(clock[2]), second >= 0, second < 61 else { return nil }
                thousandths += Int64((second * 1_000).rounded())
            }
        }
        milliseconds = Int64(timegm(&time)) * 1_000 + thousandths
        // `timegm` turns a day that the month does not have into one of the next month.
        guard time.tm_mday == monthDay else { return nil }
    }

    /// Parses `+02`, `+0200` or `-02:30`. Empty text is UTC.
    private static func offsetMinutes(_ text: Substring) -> Int64? {
        if text.isEmpty { return 0 }
        var digits = text.dropFirst()
        if digits.count == 5, digits.dropFirst(2).first == ":" { digits = digits.prefix(2) + digits.suffix(2) }
        if digits.count == 2 { digits += "00" }
        guard digits.count == 4, digits.allSatisfy(\.isNumber), let number = Int64(digits), number < 2_400,
            number % 100 < 60
        else { return nil }
        let minutes = number / 100 * 60 + number % 100
        return text.first == "-" ? -minutes : minutes
    }

    static func text(_ time: WallClockTime) -> String { time.utcText }
}
