internal import CoreTypes

/// Selects the small requests to measure: all of them on a quiet server, and a random sample on a busy one.
struct RequestSampler {
    private static let exactCountMax = 128
    private static let meanGap = 64

    /// The requests up to and including the next selected one.
    private var leftCount = 1
    /// The number of requests that the next selected one represents.
    private var gap = 1
    private var exactCount = 0
    private var state: UInt64 = 0

    /// Returns the number of requests that this request represents, or 0 if it is not selected.
    @inline(__always)
    mutating func nextWeight() -> Int {
        leftCount &-= 1
        return leftCount > 0 ? 0 : select()
    }

    /// Starts an interval, whose first requests are all selected.
    mutating func beginInterval() { (leftCount, gap, exactCount) = (1, 1, 0) }

    private mutating func select() -> Int {
        let weight = gap
        (exactCount, state) = (exactCount + 1, state &+ 1)
        // A fixed gap could always select the same step of a client's loop.
        gap = exactCount < Self.exactCountMax ? 1 : 1 + Int(mixedBits(state) % UInt64(2 * Self.meanGap - 1))
        leftCount = gap
        return weight
    }
}
