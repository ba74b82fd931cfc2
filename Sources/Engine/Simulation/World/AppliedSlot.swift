import CoreTypes
import ZnodeTree

/// The information that the checkers need about an applied slot.
struct AppliedSlot {
    var slot: Slot
    var checksum: UInt64
    /// The leader's timestamp; nil for a no-op.
    var time: WallClockTime?
    var lastZxid: Zxid
    var results: [CommandResult]
    var sessionEvents: [SessionEvent]

    init(_ slot: Slot, proposal: RawSpan, lastZxid: Zxid, output: ApplyOutput) {
        self.slot = slot
        self.lastZxid = lastZxid
        checksum = hash64(proposal)
        time = (try? ProposalHeader(proposal))?.time
        (results, sessionEvents) = (output.results, output.sessionEvents)
    }
}
