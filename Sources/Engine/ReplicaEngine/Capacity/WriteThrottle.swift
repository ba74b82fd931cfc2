/// Releases the capacity of the active delta in step with the checkpoint of the frozen one. Writers then slow down to the disk's
/// pace, instead of using up that capacity at once and stopping.
struct WriteThrottle {
    /// The limit on both deltas. It follows the plan upwards at once, and downwards as checkpoints free memory.
    private(set) var deltaByteCountMax: Int
    private var frozenByteCount = 0
    /// What the active delta may take until the checkpoint ends.
    private var capacity = 0
    /// The part of the capacity that writers may have used.
    private var share = 1.0
    /// The shares at the start and the end of the current work.
    private var shares = 1.0...1.0

    init(deltaByteCountMax: Int) { self.deltaByteCountMax = deltaByteCountMax }

    /// The size that both deltas may have now.
    var limit: Int { frozenByteCount > 0 ? frozenByteCount + Int(Double(capacity) * share) : deltaByteCountMax }

    mutating func allow(_ byteCount: Int) { deltaByteCountMax = max(deltaByteCountMax, byteCount) }

    /// Begins to pace the writers. An active delta of more than half would leave the next one too little capacity.
    mutating func freeze(byteCount: Int, plannedByteCountMax planned: Int) {
        deltaByteCountMax = max(planned, min(deltaByteCountMax, byteCount + planned / 2))
        frozenByteCount = byteCount
        capacity = max(min(deltaByteCountMax - byteCount, planned / 2), 0)
        share = 0.25
        shares = share...share
    }

    /// Releases all capacity.
    mutating func open() { frozenByteCount = 0 }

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
