/// Which rates are tried to find the highest that keeps a bound: even steps up to what a closed loop gave, which draw
/// the curve, and then halves of the step above the highest that was kept.
struct RateSearch {
    let capacityPerSecond: Int
    let stepCount: Int
    var tried: [(rate: Int, isKept: Bool)] = []

    var highestKept: Int? { tried.filter(\.isKept).map(\.rate).max() }

    /// nil when there is nothing left between what was kept and what was not.
    var next: Int? {
        if tried.count < stepCount { return max(1, capacityPerSecond * (tried.count + 1) / stepCount) }
        let low = highestKept ?? 0
        let rate = tried.map(\.rate).filter { $0 > low }.min().map { (low + $0) / 2 } ?? low * 5 / 4
        return rate > low ? rate : nil
    }
}
