internal import Consensus
internal import CoreTypes
internal import DequeModule

/// The newest `accept` messages that are too far ahead of the chosen prefix. Consensus receives them again once it has caught up,
/// as if the network had delayed them.
///
/// Without them, each fetch of a distant replica would leave a gap of a round trip, and the replica would never vote again.
struct EarlyAccepts {
    struct Entry {
        var accept: Accept
        var payload: [UInt8]
        var sender: ReplicaIdentity
    }

    private var entries: Deque<Entry> = []
    private var byteCount = 0

    private static let byteCountMax = 16 << 20

    var isEmpty: Bool { entries.isEmpty }

    mutating func append(_ entry: Entry) {
        entries.append(entry)
        byteCount += entry.payload.count
        while entries.count > Limits.earlySlotCountMax || byteCount > Self.byteCountMax { _ = removeFirst() }
    }

    mutating func popFirst(through slot: Slot) -> Entry? {
        entries.first.map { $0.accept.slot <= slot } == true ? removeFirst() : nil
    }

    private mutating func removeFirst() -> Entry {
        let entry = entries.removeFirst()
        byteCount -= entry.payload.count
        if entries.isEmpty { entries = [] }
        return entry
    }
}
