extension WallClockTime {
    /// The time in RFC 3339 format, such as `2026-03-01T04:05:06.789Z`.
    package var utcText: String {
        func split(_ value: Int64, by divisor: Int64) -> (Int64, Int64) {
            let (quotient, remainder) = value.quotientAndRemainder(dividingBy: divisor)
            return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
        }
        let (days, time) = split(rawValue, by: 86_400_000)
        // Count in eras of 400 years whose years begin on 1 March, so that a leap day is the last day of its year.
        let (era, dayOfEra) = split(days + 719_468, by: 146_097)
        let leapDays: Int64 = dayOfEra / 1_460 - dayOfEra / 36_524 + dayOfEra / 146_096
        let yearOfEra: Int64 = (dayOfEra - leapDays) / 365
        let dayOfYear: Int64 = dayOfEra - 365 * yearOfEra - yearOfEra / 4 + yearOfEra / 100
        let month: Int64 = (5 * dayOfYear + 2) / 153
        let day: Int64 = dayOfYear - (153 * month + 2) / 5 + 1
        let year: Int64 = era * 400 + yearOfEra + month / 10
        let (hour, minute, second): (Int64, Int64, Int64) = (time / 3_600_000, time / 60_000 % 60, time / 1_000 % 60)
        return "\(year.digits(4))-\(((month + 2) % 12 + 1).digits(2))-\(day.digits(2))T\(hour.digits(2)):"
            + "\(minute.digits(2)):\(second.digits(2)).\((time % 1_000).digits(3))Z"
    }
}
