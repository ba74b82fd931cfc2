internal import CoreTypes

/// Where an ordered scan of children ends, and the work that it has done.
struct ScanBounds {
    /// The scan reads no row from this key on.
    private let end: [UInt8]?
    private var skippableCount: Int
    private(set) var visitedCount = 0
    /// Set if the scan has stopped at this key, because it has skipped too many deleted children.
    private(set) var resumeKey: [UInt8]?

    init(end: [UInt8]? = nil, skippedCountMax: Int = .max) {
        self.end = end
        skippableCount = skippedCountMax
    }

    /// Counts a row, and returns whether it precedes the end.
    @inline(__always)
    mutating func visit(_ keyName: RawSpan) -> Bool {
        visitedCount &+= 1
        guard let end else { return true }
        return unsafe keyName.precedes(end.span.bytes)
    }

    /// Counts a deleted child, and returns whether the scan may continue.
    mutating func skip(_ keyName: RawSpan) -> Bool {
        skippableCount -= 1
        if skippableCount == 0 { resumeKey = [UInt8](copying: keyName) }
        return skippableCount > 0
    }
}
