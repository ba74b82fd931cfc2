import Glibc

/// A distribution in which the n-th most popular key is chosen about 1/n as often as the first. It uses the upper 32
/// bits of a random number.
enum Zipf {
    /// Returns a rank, where 0 is the most popular.
    @inline(__always)
    static func rank(_ random: UInt64, among count: Int) -> Int {
        Int(pow(Double(count + 1), Double(random >> 32) / 0x1p32)) - 1
    }

    /// Multiplying by a prime larger than any key count scatters the ranks, so that popular keys do not share pages.
    @inline(__always)
    static func key(_ random: UInt64, among count: Int) -> Int { rank(random, among: count) &* 2_654_435_761 % count }
}
