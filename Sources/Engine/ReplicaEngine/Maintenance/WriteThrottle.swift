/// Releases the capacity of the active delta in step with the checkpoint of the frozen one. Writers then slow down to the disk's
/// pace, instead of using up that capacity at once and stopping.
struct WriteThrottle {
    private let frozenByteCount: Int
    /// The part of the capacity that writers may have used.
    private(set) var share: Double
    /// The shares at the start and the end of the current work.
    private var shares: ClosedRange<Double>

    static let open = WriteThrottle(frozenByteCount: 0, share: 1)

    init(frozenByteCount: Int, share: Double = 0.25) {
        self.frozenByteCount = frozenByteCount
        self.share = share
        shares = share...share
    }

    /// The size that both deltas may have now. An active delta of more than half would leave the next one too little capacity.
    func limit(deltaByteCountMax total: Int) -> Int {
        guard frozenByteCount > 0 else { return total }
        return min(frozenByteCount + Int(Double(min(total - frozenByteCount, total / 2)) * share), total)
    }

    /// The size at which heavy writers on a slow disk stop, so that their writes in flight leave capacity for the others. They may
    /// always use a quarter of the released capacity, so a checkpoint under light load delays nobody.
    func heavyLimit(deltaByteCountMax total: Int) -> Int {
        let limit = limit(deltaByteCountMax: total)
        return max(limit - total / 4, frozenByteCount + (limit - frozenByteCount) / 4)
    }

    /// Gives a step that precedes the checkpoint its proportion of the remaining capacity.
    mutating func beginStep(byteCount: Int, overdueByteCount: Int) {
        begin(weight: Double(byteCount) / Double(byteCount + overdueByteCount + frozenByteCount))
    }

    mutating func beginCheckpoint() { begin(weight: 1) }

    mutating func note(fraction: Double) {
        share = max(share, shares.lowerBound + (shares.upperBound - shares.lowerBound) * fraction)
    }

    private mutating func begin(weight: Double) {
        share = min(shares.upperBound, 1)
        shares = share...share + (1 - share) * weight
    }
}
