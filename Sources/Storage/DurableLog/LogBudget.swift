/// The limits that a nearly full disk puts on the log.
package struct LogBudget: Equatable, Sendable {
    /// The number of obsolete segments that may be kept for lagging peers, and also the number kept for reuse.
    package var optionalSegmentCount: Int
    /// If false, the log allocates no further segment, as if the disk were full.
    package var mayGrow: Bool
    /// Whether obsolete segments may wait for an archive that is failing.
    package var keepsUnarchived: Bool

    package static let unlimited = LogBudget(optionalSegmentCount: 1 << 30, mayGrow: true, keepsUnarchived: true)

    package init(optionalSegmentCount: Int, mayGrow: Bool, keepsUnarchived: Bool) {
        self.optionalSegmentCount = optionalSegmentCount
        self.mayGrow = mayGrow
        self.keepsUnarchived = keepsUnarchived
    }

    /// Larger segments enlarge the active one, the two prepared ones and the two in the disk reserve.
    var allowsLargerSegments: Bool { optionalSegmentCount >= 8 }
}
