/// Determines which groups are known to have been synced, from the durable position and the headers of later groups. Recovery
/// needs this to tell corruption of synced data from an unfinished write.
struct Proofs {
    /// For each scanned segment: the number of the first group in the segments after it, if there is one.
    private(set) var nextOrdinal: [UInt64?] = []
    /// Indexed by scanned segment, then by group: the highest group number that the header of this group, or of any
    /// later group, shows to have been synced.
    private var durable: [[UInt64]] = []

    /// - Parameter recordedGroup: the group of the durable position; 0 if there is none.
    init(_ scans: [SegmentScan], recordedGroup: UInt64) {
        var next: UInt64?
        var known = recordedGroup
        for scan in scans.reversed() {
            nextOrdinal.append(next)
            var values: [UInt64] = [known]
            for group in scan.groups.reversed() {
                // Ignore a group whose number the next segment reuses. An earlier recovery truncated that group, so its
                // header says nothing about the durability of the groups that are now in the log.
                if next.map({ group.header.ordinal < $0 }) ?? true { known = max(known, group.header.provenThrough) }
                values.append(known)
            }
            durable.append(values.reversed())
            next = scan.groups.first?.header.ordinal ?? next
        }
        nextOrdinal.reverse()
        durable.reverse()
    }

    /// Returns the highest group number that is known to have been synced, according to the headers from index `group`
    /// of the scanned segment `place` onwards.
    func durable(from place: Int, _ group: Int) -> UInt64 { durable[place][group] }
}

extension GroupHeader {
    /// The number of the last group that was on disk before this group was written. Only one write is in flight, so
    /// that is the previous group, unless the log was written without syncs. This holds even if the previous group was
    /// only partly written before a crash, because recovery synced it before the log continued.
    fileprivate var provenThrough: UInt64 { flags.contains(.unsafeNoSync) ? durableThrough : ordinal - 1 }
}
