internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire

/// Answers the fetches of lagging peers with chosen values, in order. Another thread reads the log, so the driver never waits for
/// the disk. A peer that gets a value from no replica installs a snapshot instead.
///
/// A response consists of pieces of about a MiB. Their number doubles while the peer keeps up, so that distance does not limit the
/// rate, and a slow link does not get a long queue.
final class FetchResponder {
    private struct Response {
        var firstSlot: Slot
        var nextSlot: Slot
        var start: Tick
        var pieceCountMax = 1
        var pieceCount = 0
        var isReading = false
        /// Until then, a large value may be in transit.
        var transitEnd = Tick(rawValue: 0)
    }

    private let time: DriverClock
    private let links: PeerLinks
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let reads: BackgroundReads
    private let source: FetchSource
    /// The last response to each peer.
    private var responses: [ReplicaID: Response] = [:]

    private static let pieceCountMax = 16
    /// The next response is longer if the peer asks for it within this time, and starts over after twice this time.
    private static let responseMilliseconds: UInt64 = 500
    /// A piece of this size is not repeated before a link of `bytesPerMillisecond` could have carried it, because each copy
    /// would delay the next request.
    private static let largeByteCountMin = 4 * 1_048_576
    private static let bytesPerMillisecond = 32 * 1_024

    init(state: EngineState, records: RecordLog, reads: BackgroundReads) {
        time = state.time
        links = state.links
        slots = state.slots
        cluster = state.cluster
        self.records = records
        self.reads = reads
        source = FetchSource(state.parts.log)
    }

    func serve(_ request: ServeRequest) {
        let receiver = request.receiver
        let first = request.slots.first
        guard !cluster.withholds(first, from: receiver) else { return }
        var response = Response(firstSlot: first, nextSlot: first, start: time.now)
        if let last = responses[receiver] {
            if last.isReading || last.firstSlot == first && time.now < last.transitEnd { return }
            let elapsed = time.now.rawValue - last.start.rawValue
            if first >= last.nextSlot, elapsed < 2 * Self.responseMilliseconds {
                let factor = elapsed < Self.responseMilliseconds ? 2 : 1
                response.pieceCountMax = min(factor * max(last.pieceCount, 1), Self.pieceCountMax)
            }
        }
        responses[receiver] = response
        let piece = FetchPiece(request.slots) { slot, bytes in
            guard let held = slots.pending[slot], held.batch != nil || held.value.kind == .noOp else { return nil }
            if let value = held.batch?.bytes { bytes.append(value.bytes) }
            return (held.ballot, held.value)
        }
        if piece.values.isEmpty { read(request.slots, for: receiver) } else { send(piece, to: receiver, isLast: true) }
    }

    private func read(_ wanted: SlotRange, for receiver: ReplicaID) {
        // The log may still have an older value for a slot whose record waits for space.
        let last = min(wanted.last, records.firstLackingSlot?.previous ?? wanted.last)
        guard wanted.first <= last else { return }
        responses[receiver]?.isReading = true
        reads.readLog { [source, range = SlotRange(first: wanted.first, last: last)] in
            source.read(range)
        } completion: { [unowned self] piece in
            responses[receiver]?.isReading = false
            guard let response = responses[receiver] else { return }
            guard let next = piece.values.last?.slot.next else {
                guard response.pieceCount == 0, wanted.first <= slots.applied else { return }
                return links.send(.consensus(.unavailable(firstSlot: wanted.first.next)), to: receiver)
            }
            let isLast =
                !piece.isFull || next > last || response.pieceCount + 1 >= response.pieceCountMax
                || cluster.withholds(next, from: receiver)
            send(piece, to: receiver, isLast: isLast)
            if !isLast { read(SlotRange(first: next, last: last), for: receiver) }
        }
    }

    private func send(_ piece: FetchPiece, to receiver: ReplicaID, isLast: Bool) {
        let values = piece.values.prefix { !cluster.withholds($0.slot, from: receiver) }
        let bytes = piece.bytes
        var offset = 0
        for var value in values {
            value.isLast = isLast && value.slot == values.last?.slot
            let range = offset..<offset + Int(value.value.byteCount)
            unsafe links.send(.consensus(.learn(value)), payload: bytes.span.bytes.extracting(range), to: receiver)
            offset = range.upperBound
        }
        guard let last = values.last else { return }
        responses[receiver]?.nextSlot = last.slot.next
        responses[receiver]?.pieceCount += 1
        guard offset >= Self.largeByteCountMin else { return }
        responses[receiver]?.transitEnd = time.read().adding(milliseconds: UInt64(offset / Self.bytesPerMillisecond))
    }
}
