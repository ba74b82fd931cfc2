/// Notices that the kernel is evicting the store's pages, so that loaded pages can no longer count as cached. Times are
/// monotonic nanoseconds.
struct CacheAging {
    /// The lookups that have missed the page cache since `residentPageCount` was measured.
    var missCount = 0
    private var residentPageCount = 0
    private var faultCheckTime: UInt64 = 0
    private var faultCount: Int?

    private static let missCountMax = 8_192
    private static let faultCheckNanoseconds: UInt64 = 10_000_000
    /// Page faults have other causes too, so they count only this often.
    private static let faultPauseNanoseconds: UInt64 = 30_000_000_000

    /// Returns whether all pages must be checked again: after a major page fault, or many misses that replaced other pages.
    ///
    /// - Parameter residentPageCount: returns the number of the store's pages that this process has mapped.
    mutating func advance(to now: UInt64, majorFaultCount: () -> Int, residentPageCount: () -> Int) -> Bool {
        if missCount >= Self.missCountMax {
            missCount = 0
            let count = residentPageCount()
            return count - exchange(&self.residentPageCount, with: count) < Self.missCountMax / 2
        }
        guard now >= faultCheckTime else { return false }
        let count = majorFaultCount()
        let hasFaulted = count != faultCount ?? count
        faultCount = hasFaulted ? nil : count
        faultCheckTime = now + (hasFaulted ? Self.faultPauseNanoseconds : Self.faultCheckNanoseconds)
        return hasFaulted
    }
}
