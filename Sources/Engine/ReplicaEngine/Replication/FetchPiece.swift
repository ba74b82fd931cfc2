internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import Synchronization
internal import ZnodeTree

/// The chosen values of consecutive slots, for a peer.
struct FetchPiece: Sendable {
    private(set) var values: [ChosenValue] = []
    /// The bytes of the values, one after the other.
    let bytes: [UInt8]
    /// Whether the piece ends because of its size.
    private(set) var isFull = false

    private static let byteCountMax = 1_048_576
    /// What each value adds to its bytes, on the link and for the CPU.
    private static let overheadByteCount = 128

    /// - Parameter read: appends the bytes of a slot's value. It returns nil if it has none, which ends the piece.
    init(_ slots: SlotRange, read: (Slot, ByteBuilder) -> (Ballot, ValueDescriptor)?) {
        let builder = ByteBuilder()
        var slot = slots.first
        while slot <= slots.last, !isFull, let (ballot, value) = read(slot, builder) {
            values.append(ChosenValue(slot: slot, ballot: ballot, value: value, isLast: false))
            isFull = builder.count + values.count * Self.overheadByteCount >= Self.byteCountMax
            slot = slot.next
        }
        bytes = [UInt8](copying: builder.bytes)
    }
}

/// Reads pieces from the log, on a background thread.
final class FetchSource: Sendable {
    private let reader: Mutex<LogReader>

    init(_ log: DurableLog) { reader = Mutex(log.makeReader()) }

    /// Ends before a slot that is unreadable, or of which a later record may have been lost.
    func read(_ slots: SlotRange) -> FetchPiece {
        reader.withLock { reader in
            FetchPiece(slots) { slot, bytes in
                let start = bytes.count
                guard let entry = try? reader.read(slot, into: bytes), entry.state == .whole else { return nil }
                guard entry.byteCount > 0 else { return (entry.ballot, .noOp) }
                let proposal = bytes.bytes.extracting(droppingFirst: start)
                guard let header = try? ProposalHeader(proposal) else { return nil }
                return (entry.ballot, ValueDescriptor(of: proposal, commandCount: header.commandCount))
            }
        }
    }
}
