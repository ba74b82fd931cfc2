/// Decides how long the probe trusts that a page is in the page cache. Times are monotonic nanoseconds.
///
/// The kernel is unlikely to evict a page that was used recently. A page that was only seen next to a used one is likely
/// to stay only while the kernel evicts nothing of the store.
struct CacheAging {
    /// The lookups that have missed the page cache in this period.
    var missCount = 0
    /// False if the last period ended because of misses or page faults.
    private var wasWarm = true
    private var expiry: UInt64 = 0
    private var faultCheckTime: UInt64 = 0
    private var faultCount: Int?
    /// The last comparison of the misses with the growth of the store's resident pages.
    private var compared = (missCount: 0, residentPageCount: 0)

    /// A period ends after this time, or after this many misses that mostly replaced other pages.
    private static let periodNanoseconds: UInt64 = 30_000_000_000
    private static let missCountMax = 8_192
    private static let warmMissCountMax = 256
    private static let faultCheckNanoseconds: UInt64 = 10_000_000

    /// Whether pages that were only seen may count as cached.
    var trustsNeighbors: Bool { wasWarm && missCount < Self.warmMissCountMax }

    /// Returns whether a new period begins, so that all pages must be checked again.
    ///
    /// - Parameter residentPageCount: returns the number of the store's pages that this process has mapped.
    mutating func advance(to now: UInt64, majorFaultCount: () -> Int, residentPageCount: () -> Int) -> Bool {
        var isEvicting = false
        if missCount - compared.missCount >= Self.missCountMax {
            let count = residentPageCount()
            isEvicting = count - compared.residentPageCount < Self.missCountMax / 2
            compared = (missCount, count)
        }
        if wasWarm, now >= faultCheckTime {
            let count = majorFaultCount()
            if count != faultCount ?? count { isEvicting = true }
            (faultCount, faultCheckTime) = (count, now + Self.faultCheckNanoseconds)
        }
        guard isEvicting || now >= expiry else { return false }
        if isEvicting { faultCount = nil }
        (wasWarm, expiry, missCount) = (!isEvicting, now + Self.periodNanoseconds, 0)
        compared = (0, residentPageCount())
        return true
    }
}
