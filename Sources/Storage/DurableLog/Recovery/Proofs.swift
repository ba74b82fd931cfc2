/// The evidence that each group gives about the durability of earlier groups.
struct Proofs {
    /// For each scan: the number of the first group in the segments after it, if there is one.
    private(set) var nextOrdinal: [UInt64?] = []
    /// For each scan and group: the highest group that it, or one after it, knew to be durable.
    private var durable: [[UInt64]] = []

    init(_ scans: [SegmentScan]) {
        var next: UInt64?
        var known: UInt64 = 0
        for scan in scans.reversed() {
            nextOrdinal.append(next)
            var values: [UInt64] = [known]
            for group in scan.groups.reversed() {
                // A group that an earlier recovery truncated, and that the next segment supersedes, proves nothing.
                if next.map({ group.header.ordinal < $0 }) ?? true { known = max(known, group.header.provenThrough) }
                values.append(known)
            }
            durable.append(values.reversed())
            next = scan.groups.first?.header.ordinal ?? next
        }
        nextOrdinal.reverse()
        durable.reverse()
    }

    /// Returns the highest group that is proven durable by the group at index `group` of scan `place`, or by a later
    /// group.
    func durable(from place: Int, _ group: Int) -> UInt64 { durable[place][group] }
}

extension GroupHeader {
    /// The last group that was on the disk before this one was written. That includes a torn predecessor: recovery synced it.
    fileprivate var provenThrough: UInt64 { flags.contains(.unsafeNoSync) ? durableThrough : ordinal - 1 }
}
