internal import CoreTypes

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
    /// The number of the last group that was on disk before this group was written. That is the previous group, unless the two
    /// overlapped or the log was written without syncs. This holds even if the previous group was only partly written before a
    /// crash, because recovery synced it before the log continued.
    var provenThrough: UInt64 { isOverlapping || flags.contains(.unsafeNoSync) ? durableThrough : ordinal - 1 }

    /// Whether the groups from `first` to this one were all in flight together.
    func overlaps(groupsFrom first: UInt64) -> Bool { isOverlapping && durableThrough < first }

    /// Bounds the proposals of the missing groups from `first` to the one before this header.
    ///
    /// The header may summarize only the last of them. An acceptor writes no record for a slot that it knows to be chosen and holds
    /// intact, so the others held no slot up to `chosenBefore`, and none above `highestSlot`. No lost ballot exceeds `promised`,
    /// because a promise precedes the first record under its ballot.
    func bounds(ofGapFrom first: UInt64?, chosenBefore: Slot) -> GroupSummary {
        if let first, first == ordinal - 1 || overlaps(groupsFrom: first) { return previous }
        return GroupSummary(lostAfter: chosenBefore, through: highestSlot, promised: promised)
    }
}

extension GroupSummary {
    /// The most that lost groups can have held; see `GroupHeader.bounds(ofGapFrom:chosenBefore:)`.
    init(lostAfter chosen: Slot, through highestSlot: Slot, promised: Ballot) {
        self.init(holdsState: true)
        guard chosen < highestSlot else { return }
        add(chosen.next, promised)
        add(highestSlot, promised)
    }
}

/// Returns whether a corrupt or missing group is torn: it was already so when the log last ended among the groups in flight with it.
/// The cause is either a crash during the write or later corruption; recovery cannot tell them apart.
///
/// - Parameters:
///   - later: the intact headers after the group. When the log continues after torn groups, the next header's `durableThrough`
///     excludes them, so that later recoveries still recognize them as torn.
///   - recordedGroup: the group of the durable position; 0 if there is none.
func isTorn(_ group: UInt64, before later: some Sequence<GroupHeader>, recordedGroup: UInt64) -> Bool {
    guard let witness = later.first(where: { !$0.overlaps(groupsFrom: group) }) else { return group > recordedGroup }
    return witness.ordinal > group && witness.durableThrough < group
}
