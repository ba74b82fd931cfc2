internal import Consensus
internal import CoreTypes

/// Encodes message fields. `PeerFieldReader` decodes them in the same order.
extension ByteBuilder {
    func append(fieldsOf message: Message) {
        switch message {
        case .preVote(let ballot, let slot), .prepare(let ballot, let slot), .chosen(let ballot, let slot),
            .voted(let ballot, let slot):
            append(ballot)
            append(slot)
        case .preVoteReply(let ballot, let isGranted, let promised):
            append(ballot)
            append(isGranted)
            append(promised)
        case .promise(let promise): append(promise)
        case .reject(let ballot), .lead(let ballot): append(ballot)
        case .accept(let accept):
            append(accept.ballot)
            append(accept.slot)
            append(accept.value)
            append(accept.chosenThrough)
        case .accepted(let ballot, let first, let last):
            append(ballot)
            append(first)
            append(last)
        case .heartbeat(let heartbeat):
            append(heartbeat.ballot)
            append(littleEndian: heartbeat.round)
            append(heartbeat.chosenThrough)
            append(littleEndian: heartbeat.confirmedTick.rawValue)
        case .heartbeatReply(let ballot, let round, let tick):
            append(ballot)
            append(littleEndian: round)
            append(littleEndian: tick.rawValue)
        case .fetch(let first, let last), .fetchAccepted(let first, let last):
            append(first)
            append(last)
        case .learn(let chosen):
            append(chosen.slot)
            append(chosen.ballot)
            append(chosen.value)
            append(chosen.isLast)
        case .unavailable(let slot): append(slot)
        case .held(let slot, let ballot, let value):
            append(slot)
            append(ballot)
            append(value)
        case .lease(let token, let ballot, let slot), .pollReply(let token, let ballot, let slot):
            append(littleEndian: token.rawValue)
            append(ballot)
            append(slot)
        case .readIndex(let token, let ballot), .askLease(let token, let ballot), .poll(let token, let ballot):
            append(littleEndian: token.rawValue)
            append(ballot)
        case .readIndexReply(let token, let ballot, let slot):
            append(littleEndian: token.rawValue)
            append(ballot)
            append(slot != nil)
            append(slot ?? .none)
        }
    }

    func append(fieldsOf message: PeerMessage) {
        switch message {
        case .consensus(let message): append(fieldsOf: message)
        case .formation, .admission, .lowSpace: break
        case .spaceAllowance(let takesLargeWrites): append(takesLargeWrites)
        case .forward(let count), .clock(let count): append(littleEndian: count)
        case .diskState(let milliseconds, let isLogStalled):
            append(littleEndian: milliseconds)
            append(isLogStalled)
        case .sessions(.activity(let number, let count)), .sessions(.confirmation(let number, let count)),
            .probes(.probe(let number, let count)), .probes(.request(let number, let count)):
            append(littleEndian: number)
            append(littleEndian: count)
        case .sessions(.succession(let ballot, let previous)):
            append(ballot)
            append(previous)
        case .sessions(.deadlines(let ballot, let former, let count)):
            append(ballot)
            append(former)
            append(littleEndian: count)
        case .probes(.reply(let number)): append(littleEndian: number)
        case .digest(let slot, let digest), .history(let slot, let digest):
            append(slot)
            append(littleEndian: digest)
        case .fetchSnapshot(let after, let name, let offset):
            append(after)
            append(name)
            append(littleEndian: offset)
        case .snapshotPiece(let name, let offset):
            append(name)
            append(littleEndian: offset)
        case .directory(let identity, let finding):
            append(littleEndian: identity.replica.rawValue)
            append(identifier: identity.incarnation.value)
            append(littleEndian: finding.rawValue)
        case .links(let report): append(report)
        case .stopVerdict(let verdict):
            append(verdict.ballot)
            append(littleEndian: verdict.request)
            append(verdict.isGranted)
            append(replicas: verdict.remaining)
        case .removed(let slot): append(slot)
        case .admin(.profile(let profile)):
            append(littleEndian: profile.release)
            append(profile.holdsUpgrades)
            append(littleEndian: profile.clientCount)
            append(profile.acceptsClients)
        case .admin(.finalize(let version)): append(littleEndian: version)
        case .admin(.rebalance(let keptCount, let rate)):
            append(littleEndian: keptCount)
            append(littleEndian: rate)
        case .standing(let slot, let isCurrent):
            append(slot)
            append(isCurrent)
        case .synced(let position):
            append(identifier: position.incarnation.value)
            append(position.promised)
            append(position.slot)
        }
    }

    func append(_ name: SnapshotName) {
        append(name.slot)
        append(littleEndian: name.byteCount)
        append(littleEndian: name.checksum)
    }

    private func append(_ promise: Promise) {
        append(promise.ballot)
        append(promise.chosenThrough)
        append(littleEndian: UInt32(truncatingIfNeeded: promise.entries.count))
        append(littleEndian: UInt32(truncatingIfNeeded: promise.unknown.count))
        for entry in promise.entries {
            append(entry.slot)
            append(entry.ballot)
            append(entry.value)
            append(entry.isWhole)
        }
        for range in promise.unknown {
            append(range.first)
            append(range.last)
        }
    }

    private func append(_ ballot: Ballot) {
        append(littleEndian: ballot.round)
        append(littleEndian: ballot.replica.rawValue)
    }

    private func append(_ slot: Slot) { append(littleEndian: slot.rawValue) }

    private func append(_ value: ValueDescriptor) {
        append(littleEndian: value.checksum)
        append(littleEndian: value.byteCount)
        append(littleEndian: value.commandCount)
        append(littleEndian: value.kind.rawValue)
    }

    private func append(_ flag: Bool) { append(littleEndian: UInt8(flag ? 1 : 0)) }

    private func append(_ report: LinkReport) {
        append(report.ballot)
        append(littleEndian: report.stopRequest)
        append(report.mayStop)
        append(littleEndian: report.relocation)
        append(replicas: report.heard)
    }

    private func append(replicas: [ReplicaID]) {
        append(littleEndian: UInt8(replicas.count))
        for replica in replicas { append(littleEndian: replica.rawValue) }
    }
}
