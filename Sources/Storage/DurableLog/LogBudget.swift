/// The limits that a nearly full disk puts on the log.
package struct LogBudget: Equatable, Sendable {
    /// The number of obsolete segments that may be kept for lagging peers, and also the number kept for reuse.
    package var optionalSegmentCount: Int
    /// If false, the log allocates no further segment, as if the disk were full.
    package var mayGrow: Bool

    package static let unlimited = LogBudget(optionalSegmentCount: 1 << 30, mayGrow: true)

    package init(optionalSegmentCount: Int, mayGrow: Bool) {
        (self.optionalSegmentCount, self.mayGrow) = (optionalSegmentCount, mayGrow)
    }
}
