internal import Consensus
internal import CoreTypes
internal import ZnodeTree

/// The commands that share a slot, encoded as one proposal. A batch lives from its first command until it is applied.
///
/// The bytes are encoded once, and the log, the peers and the apply all read this buffer. The engine keeps a few
/// batches for reuse.
final class ProposalBatch {
    /// The proposal: header, then commands. Its time is stamped when it is proposed.
    let bytes = ByteBuilder(capacity: 512)
    private(set) var commandCount = 0
    @safe @exclusivity(unchecked) private var trailerByteCount = 0

    /// Increases with each batch of this replica; 0 for a batch from a peer.
    var number: UInt64 = 0
    /// In a cluster, the commands of this replica's sessions that await their results; see `OutstandingBatches`.
    @safe @exclusivity(unchecked) private var outstanding: [OutstandingCommand] = []
    /// The number of leading entries of `outstanding` that have been applied.
    private var doneCount = 0
    /// Whether this replica, as the leader, has queued the batch for proposal, and may still hold it for a slot.
    /// Proposing its commands again then requires a copy.
    var isTaken = false
    /// Whether the slot that this batch got has been applied, and nothing holds it as that slot's value.
    var isReleased = false
    /// The batch has a slot, so its bytes no longer change.
    private(set) var isSealed = false
    /// Whether a server has submitted one of the commands without a lookahead.
    @safe @exclusivity(unchecked) var needsLookahead = false

    /// Whether the batch needs a slot of its own, as the `Forwarder`'s markers do.
    @safe @exclusivity(unchecked) var isMarker = false

    /// A shared slot stays below the size from which values count as `BulkTraffic`.
    private static let sharedByteCountMax = 96 << 10

    var isEmpty: Bool { commandCount == 0 }

    /// The position of the commands in `bytes`, between the header and the trailer that `stamp` has added.
    var commandRange: Range<Int> { ProposalHeader.encodedByteCount..<bytes.count - trailerByteCount }
    var commandByteCount: Int { commandRange.count }

    init() { removeAll() }

    /// Encodes and appends a command.
    func append(_ command: CommandHeader, identities: RawSpan, body: RawSpan) {
        CommandWriter.append(command, identities: identities, body: body, to: bytes)
        commandCount += 1
    }

    /// Appends commands that are already encoded.
    func append(commands: RawSpan, count: Int) {
        bytes.append(commands)
        commandCount += count
    }

    /// Whether the commands of a later batch may follow these in one slot.
    func canShareSlot(with later: ProposalBatch) -> Bool {
        !isMarker && !later.isMarker && commandByteCount + later.commandByteCount <= Self.sharedByteCountMax
            && commandCount + later.commandCount <= Limits.proposalCommandCountMax
    }

    /// Appends the commands of a later batch.
    func absorb(_ later: ProposalBatch) {
        invariant(!isSealed, "a proposal grows after it got its slot")
        bytes.truncate(to: commandRange.upperBound)
        trailerByteCount = 0
        let added = later.bytes
        append(commands: added.bytes.extracting(later.commandRange), count: later.commandCount)
        needsLookahead = needsLookahead || later.needsLookahead
    }

    /// Replaces the contents with a complete proposal from a peer or the log.
    func replace(with proposal: RawSpan, commandCount: Int) {
        bytes.removeAll()
        bytes.append(proposal)
        self.commandCount = commandCount
        isSealed = true
    }

    /// True if another command of this size may still join.
    func hasRoom(commandByteCount: Int) -> Bool {
        isEmpty
            || commandCount < Limits.proposalCommandCountMax
                && bytes.count + commandByteCount <= Limits.proposalByteCountSoftMax
    }

    /// Stamps the header, and replaces the trailer. Only `absorb` may add commands afterwards.
    func stamp(
        _ time: WallClockTime, commandVersion: UInt16 = 1, enforcesQuotas: Bool = false, aclSetting: ACLSetting? = nil,
        trailer: ProposalTrailer? = nil
    ) {
        invariant(!isSealed, "a proposal is stamped twice")
        let header = ProposalHeader(
            commandCount: UInt32(commandCount), time: time, version: commandVersion, enforcesQuotas: enforcesQuotas,
            aclSetting: aclSetting, trailer: trailer)
        header.overwrite(bytes)
        bytes.truncate(to: commandRange.upperBound)
        header.trailer?.append(to: bytes)
        trailerByteCount = header.trailerByteCount
    }

    /// The command version in the header.
    var commandVersion: UInt16 {
        let bytes = bytes
        return (try? ProposalHeader(bytes.bytes))?.version ?? 1
    }

    /// Marks the batch as proposed. Its bytes must not change afterwards.
    func seal() { isSealed = true }

    /// The description of the value that consensus uses.
    var descriptor: ValueDescriptor {
        let bytes = bytes
        return ValueDescriptor(of: bytes.bytes, commandCount: UInt32(commandCount))
    }

    /// The same commands in a batch that may be proposed.
    func copy() -> ProposalBatch {
        let (copy, bytes) = (ProposalBatch(), bytes)
        copy.append(commands: bytes.bytes.extracting(commandRange), count: commandCount)
        return copy
    }

    // MARK: Outstanding commands

    /// Records that the last appended command awaits its result.
    func expect(_ attachment: AttachmentID, _ sequence: UInt64) {
        outstanding.append(OutstandingCommand(attachment: attachment, sequence: sequence))
    }

    /// Whether no command awaits its result.
    var isDone: Bool { doneCount == outstanding.count }

    var awaitedAttachments: [AttachmentID] { outstanding[doneCount...].filter { !$0.isDone }.map(\.attachment) }

    /// The sequence number of the attachment's first outstanding command.
    func firstAwaitedSequence(of attachment: AttachmentID) -> UInt64? {
        outstanding[doneCount...].first { !$0.isDone && $0.attachment == attachment }?.sequence
    }

    /// Marks a command as applied or abandoned.
    ///
    /// - Returns: false if the command was not outstanding.
    func complete(_ attachment: AttachmentID, _ sequence: UInt64) -> Bool {
        let found = outstanding[doneCount...].firstIndex {
            !$0.isDone && $0.attachment == attachment && $0.sequence == sequence
        }
        guard let found else { return false }
        outstanding[found].isDone = true
        while doneCount < outstanding.count, outstanding[doneCount].isDone { doneCount += 1 }
        return true
    }

    /// Removes all commands, and keeps the buffer for reuse.
    func removeAll() {
        bytes.removeAll()
        commandCount = 0
        trailerByteCount = 0
        number = 0
        isSealed = false
        needsLookahead = false
        isTaken = false
        isReleased = false
        isMarker = false
        doneCount = 0
        if !outstanding.isEmpty { outstanding.removeAll(keepingCapacity: true) }
        ProposalHeader(commandCount: 0, time: .zero).append(to: bytes)
    }
}

extension ValueDescriptor {
    init(of proposal: RawSpan, commandCount: UInt32) {
        self.init(byteCount: UInt32(proposal.byteCount), checksum: UInt64(crc32c(proposal)), commandCount: commandCount)
    }
}

/// A command of one of this replica's sessions that must be executed exactly once, even if the leader changes.
struct OutstandingCommand {
    var attachment: AttachmentID
    /// 0 for the command that opens or attaches.
    var sequence: UInt64
    var isDone = false
}
