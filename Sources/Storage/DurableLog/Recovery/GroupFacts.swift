/// The facts from which recovery decides whether to keep the next group of the log, truncate the log there, or refuse
/// to open it.
struct GroupFacts: Hashable, Sendable {
    enum Header: Hashable, Sendable, CaseIterable {
        case whole
        /// The bytes are readable, but are not a valid header of the expected group: for example, the checksum, the
        /// file offset, the segment's generation or the hash of the previous header does not match.
        case bad
        /// Bad, but a group that was in flight with it has an intact header, which bounds its slots.
        case overtaken
        /// The disk reports a read error.
        case unreadable
    }

    var header: Header
    /// Whether the table and the payloads match their checksums. Meaningless without an intact header.
    var areRecordsIntact: Bool
    /// Whether the durable position, or the header of a later group or mark, records that this group had been synced.
    var wasDurable: Bool
    var policy: RecoveryPolicy
}

/// Recovery's decision about a group.
enum GroupVerdict: Hashable, Sendable, CaseIterable {
    /// Keep the group's records.
    case take
    /// Truncate the log before the group, which was never acknowledged.
    case cut
    /// Truncate the log before the group, and report that it may have been acknowledged.
    case cutPossiblyAcknowledged
    /// Keep the intact records. Mark the corrupt records, or the group's slot range, as faulty.
    case takeAsFaulty
    /// Refuse to open the log. Either the group was acknowledged and has no other copy, or it may have held a promise
    /// that is recorded nowhere else.
    case refuse
}

extension GroupFacts {
    /// The decision table. The article *CrashSafety* gives the reason for every row.
    var verdict: GroupVerdict {
        switch (header, wasDurable, policy) {
        case (.whole, _, _) where areRecordsIntact: return .take
        case (.whole, false, .alone), (.overtaken, false, .alone): return .cutPossiblyAcknowledged
        case (.whole, true, .alone), (.overtaken, true, .alone): return .refuse
        case (.whole, _, .cluster), (.overtaken, _, .cluster): return .takeAsFaulty
        case (.bad, false, _): return .cut
        case (.bad, true, .alone), (.unreadable, _, .alone), (.unreadable, false, .cluster): return .refuse
        case (.bad, true, .cluster), (.unreadable, true, .cluster): return .takeAsFaulty
        }
    }
}
