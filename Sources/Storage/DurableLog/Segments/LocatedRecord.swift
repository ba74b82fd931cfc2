internal import CoreTypes

/// The position of a proposal's payload in its segment. A trivial value type, because segments keep arrays of it.
struct LocatedRecord: Sendable {
    var slot: Slot
    var ballot: Ballot
    var kind: RecordKind
    /// Whether recovery found the payload corrupt.
    var isDamaged: Bool
    /// The payload's offset from the start of the file.
    var offset: UInt64
    var byteCount: UInt32
    var checksum: UInt32

    init(_ entry: RecordEntry, checksum: UInt32, groupOffset: UInt64, isDamaged: Bool = false) {
        slot = entry.slot
        ballot = entry.ballot
        kind = entry.kind
        offset = groupOffset + UInt64(entry.payloadOffset)
        byteCount = entry.byteCount
        self.checksum = checksum
        self.isDamaged = isDamaged
    }

    var claim: RecordClaim { RecordClaim(ballot: ballot, isChosen: kind == .chosen, isWhole: !isDamaged) }
}

/// The attributes that decide which of a slot's records supersedes the others. Recovery and readers share this rule, so
/// that readers find exactly the records that recovery reported.
struct RecordClaim {
    var ballot: Ballot
    var isChosen: Bool
    var isWhole: Bool

    /// Returns whether this record supersedes an earlier record of the same slot.
    ///
    /// A chosen record beats accepted ones, and a higher ballot beats a lower one. With equal ballots the values are
    /// equal, so the later record wins, except that an intact copy beats a corrupt one.
    func replaces(_ earlier: RecordClaim) -> Bool {
        if !isWhole, earlier.isWhole {
            if earlier.isChosen { return false }
            return isChosen ? ballot != earlier.ballot : ballot > earlier.ballot
        }
        if isChosen != earlier.isChosen { return isChosen }
        return isChosen || ballot >= earlier.ballot
    }
}
