import CoreTypes
import ZnodeTree
import ZooKeeperWire

/// The information that the checkers need about an applied slot.
struct AppliedSlot {
    var slot: Slot
    var checksum: UInt64
    /// The command version of the proposal; 0 for a no-op.
    var version: UInt16
    var lastZxid: Zxid
    var results: [CommandResult]
    var sessionEvents: [SessionEvent]
    /// The multis that were rolled back. Their results have no error code.
    var failedMultis: [Zxid] = []
    /// The tag of each command.
    private var tags: [WriteTag?] = []

    func tag(of result: CommandResult) -> WriteTag? { tags[Int(result.commandIndex)] }

    init(_ slot: Slot, proposal: RawSpan, lastZxid: Zxid, output: ApplyOutput) {
        self.slot = slot
        self.lastZxid = lastZxid
        checksum = hash64(proposal)
        version = (try? ProposalHeader(proposal))?.version ?? 0
        (results, sessionEvents) = (output.results, output.sessionEvents)
        if var commands = try? CommandReader(proposal) {
            while let command = try? commands.next() { tags.append(WriteTag(of: proposal.extracting(command.body))) }
        }
        for result in results where result.kind == OpCode.multi.rawValue {
            var reader = JuteReader(output.body(of: result))
            guard let first = try? MultiHeader(from: &reader), !first.isDone else { continue }
            if first.operation == .error { failedMultis.append(result.zxid) }
        }
    }
}
