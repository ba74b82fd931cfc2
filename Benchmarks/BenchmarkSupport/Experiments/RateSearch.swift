/// Searches for the highest rate that meets a bound. It first tries even steps up to the closed-loop throughput, which
/// also provide the latency curve. It then bisects the step above the highest rate that met the bound.
struct RateSearch {
    let capacityPerSecond: Int
    let stepCount: Int
    var tried: [(rate: Int, isKept: Bool)] = []

    var highestKept: Int? { tried.filter(\.isKept).map(\.rate).max() }

    /// The next rate to try, or nil if no rate remains between the highest that passed and the next that failed.
    var next: Int? {
        if tried.count < stepCount { return max(1, capacityPerSecond * (tried.count + 1) / stepCount) }
        let low = highestKept ?? 0
        let rate = tried.map(\.rate).filter { $0 > low }.min().map { (low + $0) / 2 } ?? low * 5 / 4
        return rate > low ? rate : nil
    }
}
