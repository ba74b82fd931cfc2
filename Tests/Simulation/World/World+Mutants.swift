import Consensus
import CoreTypes
import DurableLog
import PeerWire
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Injected bugs (`Mutant`) that alter the messages between replicas, so that peers receive what a buggy engine would
/// send.
extension World {
    /// Decodes an accept message; nil for any other message.
    func accept(in body: [UInt8]) -> Accept? {
        guard case .consensus(.accept(let accept))? = decode(body)?.message else { return nil }
        return accept
    }

    func decode(_ body: [UInt8]) -> (message: PeerMessage, payloadOffset: Int)? {
        unsafe try? PeerWire.decode(body.span.bytes)
    }

    func encode(_ message: PeerMessage, payload: [UInt8]) -> [UInt8] {
        let builder = ByteBuilder()
        unsafe PeerWire.append(message, payload: payload.span.bytes, to: builder)
        return [UInt8](copying: builder.bytes)
    }

    /// Returns the messages that the active mutant sends in place of `body`.
    func tampered(_ body: [UInt8], from replica: SimulatedReplica) -> [[UInt8]] {
        guard let mutant = options.mutant, let (message, offset) = decode(body) else { return [body] }
        let payload = Array(body[offset...])
        switch (mutant, message) {
        case (.promiseWithoutEntries, .consensus(.promise(var promise))):
            promise.entries.removeAll()
            return [encode(.consensus(.promise(promise)), payload: payload)]
        case (.chosenEarly, .consensus(.accept(var accept))):
            accept.chosenThrough = accept.slot
            return [encode(.consensus(.accept(accept)), payload: payload)]
        case (.readIndexStale, .consensus(.readIndexReply(let token, let ballot, let slot))):
            guard slot != nil else { return [body] }
            let first = Slot(rawValue: 1)
            return [encode(.consensus(.readIndexReply(token: token, ballot: ballot, slot: first)), payload: payload)]
        case (.learnShifted, .consensus(.learn(var learn))) where generator.oneIn(10):
            learn.slot = learn.slot.next
            return [encode(.consensus(.learn(learn)), payload: payload)]
        case (.readIndexReused, .consensus(.readIndexReply(let token, let ballot, let slot))):
            guard let slot else { return [body] }
            replica.readIndex = replica.readIndex ?? slot
            let reused = Message.readIndexReply(token: token, ballot: ballot, slot: replica.readIndex)
            return [encode(.consensus(reused), payload: payload)]
        case (.servedUnchecked, .consensus(.learn(var learn))) where learn.value.kind != .noOp:
            let other = changed(payload, &learn.value)
            return [encode(.consensus(.learn(learn)), payload: other)]
        case (.holeAsNoOp, .consensus(.learn(var learn))) where generator.oneIn(10):
            learn.value = .noOp
            return [encode(.consensus(.learn(learn)), payload: [])]
        case (.faultyAsNone, .consensus(.promise(var promise))):
            promise.entries.removeAll { !$0.isWhole }
            promise.unknown.removeAll()
            return [encode(.consensus(.promise(promise)), payload: payload)]
        case (.valueChanged, .consensus(.accept(var accept))) where accept.value.kind != .noOp && generator.oneIn(20):
            let other = changed(payload, &accept.value)
            return [encode(.consensus(.accept(accept)), payload: other)]
        case (.forwardSwapped, .forward(let count)):
            return [encode(.forward(commandCount: count), payload: swapped(payload))]
        case (.forwardShifted, .forward(let count)) where count > 1 && generator.oneIn(3):
            let shifted = shifted(payload)
            guard shifted.count < payload.count else { return [body] }
            return [encode(.forward(commandCount: count - 1), payload: shifted)]
        case (.deadlinesRestarted, .sessions(.deadlines)), (.promiseForgotten, .consensus(.reject)): return []
        default: return [body]
        }
    }

    /// Implements the injected bug `activityUnconfirmed`: the replica's report comes back as its own confirmation.
    func confirmEarly(_ body: [UInt8], at replica: SimulatedReplica, to leader: ReplicaID) {
        guard case .sessions(.activity(let number, _))? = decode(body)?.message else { return }
        let confirmation = encode(.sessions(.confirmation(number: number, count: 0)), payload: [])
        let sender = replicas[Int(leader.rawValue) - 1].identity
        unsafe try? replica.engine?.receive(confirmation.span.bytes, from: sender)
    }

    /// Implements the injected bug `expiryAfterPause`.
    func expireAll(at replica: SimulatedReplica) {
        guard let engine = replica.engine, engine.mode == .leader,
            engine.unconfirmedMilliseconds(at: replica.clock.tick(at: now)) ?? 0 > plan.sessionTimeoutMilliseconds
        else { return }
        replica.setClocks(now)
        for session in engine.read({ $0.openSessions }) { engine.requestExpiry(of: session) }
        engine.endOfInput()
        scheduleLogWrite(replica)
    }

    /// Implements the injected bug `acceptedEarly`: replies to a Paxos accept message before the replica has processed
    /// it.
    func acceptEarly(_ body: [UInt8], at replica: SimulatedReplica, from sender: SimulatedReplica) {
        guard let accept = accept(in: body) else { return }
        let reply = Message.accepted(ballot: accept.ballot, first: accept.slot, last: accept.slot)
        transmit(encode(.consensus(reply), payload: []), from: replica, to: sender.id)
    }

    /// Returns a payload with a different value for the same slot. It changes the proposal's timestamp and
    /// recomputes the checksum, so that the receiver does not notice.
    private func changed(_ payload: [UInt8], _ value: inout ValueDescriptor) -> [UInt8] {
        var payload = payload
        payload[8] ^= 1
        value.checksum = UInt64(unsafe crc32c(payload.span.bytes))
        return payload
    }

    /// Implements the injected bug `promiseForgotten`: accepts a ballot that is lower than the one that the replica
    /// promised.
    func acceptForgetful(_ body: [UInt8], at replica: SimulatedReplica, from sender: SimulatedReplica) {
        guard let accept = accept(in: body), let engine = replica.engine,
            accept.ballot < engine.status.log.promised
        else { return }
        acceptEarly(body, at: replica, from: sender)
    }

    // MARK: Commands

    /// The byte ranges of the commands in a batch.
    private func commands(_ payload: [UInt8]) -> [Range<Int>] {
        var ranges: [Range<Int>] = []
        var offset = 0
        while offset + 34 <= payload.count {
            let count = (0..<4).reduce(0) { $0 | Int(payload[offset + $1]) << (8 * $1) }
            guard count >= 34, offset + count <= payload.count else { break }
            ranges.append(offset..<(offset + count))
            offset += count
        }
        return ranges
    }

    /// The offsets of the attachment ID and the sequence number in a command header.
    private static let attachmentOffsets = 16..<24
    private static let sequenceOffsets = 24..<32

    private func areOfOneAttachment(_ first: [UInt8], _ second: [UInt8]) -> Bool {
        first[Self.attachmentOffsets].elementsEqual(second[Self.attachmentOffsets])
    }

    /// Swaps the first two adjacent commands of one attachment, and leaves the sequence numbers in order.
    private func swapped(_ payload: [UInt8]) -> [UInt8] {
        var pieces = commands(payload).map { Array(payload[$0]) }
        for index in pieces.indices.dropFirst() where areOfOneAttachment(pieces[index - 1], pieces[index]) {
            let sequence = pieces[index][Self.sequenceOffsets]
            pieces[index].replaceSubrange(Self.sequenceOffsets, with: pieces[index - 1][Self.sequenceOffsets])
            pieces[index - 1].replaceSubrange(Self.sequenceOffsets, with: sequence)
            pieces.swapAt(index - 1, index)
            break
        }
        return pieces.flatMap { $0 }
    }

    /// Drops a command, and gives its sequence number to the next command of the same attachment.
    private func shifted(_ payload: [UInt8]) -> [UInt8] {
        var pieces = commands(payload).map { Array(payload[$0]) }
        for index in pieces.indices.dropFirst() where areOfOneAttachment(pieces[index - 1], pieces[index]) {
            pieces[index].replaceSubrange(Self.sequenceOffsets, with: pieces[index - 1][Self.sequenceOffsets])
            pieces.remove(at: index - 1)
            break
        }
        return pieces.flatMap { $0 }
    }
}
