internal import Consensus
internal import CoreTypes

/// Decodes the fields of a message in order. It throws on malformed input and never traps.
struct PeerFieldReader: ~Escapable {
    private var reader: ByteReader

    @_lifetime(copy span)
    init(_ span: RawSpan) { reader = ByteReader(span) }

    /// Bytes read so far.
    var offset: Int { reader.offset }
    /// Bytes not read yet.
    var remaining: Int { reader.remaining }

    @_lifetime(self: copy self)
    mutating func integer<Value: FixedWidthInteger & BitwiseCopyable>(
        _ type: Value.Type = Value.self
    ) throws(PeerWireError) -> Value {
        do throws(ByteReader.EndOfBytes) {
            return try reader.integer(type)
        } catch {
            throw PeerWireError(.tooShort, offset: error.offset)
        }
    }

    @_lifetime(self: copy self)
    mutating func kind() throws(PeerWireError) -> PeerMessageKind {
        let byte = try integer(UInt8.self)
        guard let kind = PeerMessageKind(rawValue: byte) else { throw PeerWireError(.unknownKind(byte), offset: 0) }
        return kind
    }

    @_lifetime(self: copy self)
    mutating func flag() throws(PeerWireError) -> Bool {
        let byte = try integer(UInt8.self)
        guard byte <= 1 else { throw PeerWireError(.badFlag(byte), offset: offset - 1) }
        return byte == 1
    }

    @_lifetime(self: copy self)
    mutating func ballot() throws(PeerWireError) -> Ballot {
        let round = try integer(UInt64.self)
        return Ballot(round: round, replica: ReplicaID(rawValue: try integer()))
    }

    @_lifetime(self: copy self)
    mutating func slot() throws(PeerWireError) -> Slot { Slot(rawValue: try integer()) }

    /// Reads a presence flag and a slot. The slot must be 0 if the flag is clear.
    @_lifetime(self: copy self)
    mutating func optionalSlot() throws(PeerWireError) -> Slot? {
        let isThere = try flag()
        let slot = try slot()
        guard isThere || slot == .none else { throw PeerWireError(.badFlag(0), offset: offset - 9) }
        return isThere ? slot : nil
    }

    /// Reads a range as two slots. The second must not be lower than the first.
    @_lifetime(self: copy self)
    mutating func slots() throws(PeerWireError) -> SlotRange {
        let first = try slot()
        let last = try slot()
        guard first <= last else { throw PeerWireError(.slotOrder, offset: offset - 16) }
        return SlotRange(first: first, last: last)
    }

    @_lifetime(self: copy self)
    mutating func value() throws(PeerWireError) -> ValueDescriptor {
        let start = offset
        let checksum = try integer(UInt64.self)
        let byteCount = try integer(UInt32.self)
        let commandCount = try integer(UInt32.self)
        let kindByte = try integer(UInt8.self)
        guard let kind = ValueKind(rawValue: kindByte) else {
            throw PeerWireError(.unknownValueKind(kindByte), offset: start)
        }
        guard byteCount <= Limits.proposalByteCountMax else {
            throw PeerWireError(.countTooLarge(UInt64(byteCount)), offset: start)
        }
        guard kind != .noOp || byteCount == 0 else { throw PeerWireError(.noOpWithBytes, offset: start) }
        return ValueDescriptor(byteCount: byteCount, checksum: checksum, commandCount: commandCount, kind: kind)
    }

    /// Reads a count, which must not exceed `max`.
    @_lifetime(self: copy self)
    mutating func count(max: Int) throws(PeerWireError) -> UInt32 {
        let count = try integer(UInt32.self)
        guard Int(count) <= max else { throw PeerWireError(.countTooLarge(UInt64(count)), offset: offset - 4) }
        return count
    }
}

/// Decodes message fields in the order in which `ByteBuilder` writes them.
extension PeerFieldReader {
    /// Reads the kind and the fields of a message. The remaining bytes are its payload.
    @_lifetime(self: copy self)
    mutating func message() throws(PeerWireError) -> PeerMessage {
        switch try kind() {
        case .forward:
            return .forward(
                commandCount: try count(max: Limits.proposalCommandCountMax))
        case .clock: return .clock(count: try count(max: Limits.sessionCountMax))
        case .activity:
            return .sessions(.activity(number: try integer(), count: try count(max: Limits.sessionCountMax)))
        case .confirmation:
            return .sessions(.confirmation(number: try integer(), count: try count(max: Limits.sessionCountMax)))
        case .succession: return .sessions(.succession(ballot: try ballot(), previous: try ballot()))
        case .deadlines:
            return .sessions(
                .deadlines(ballot: try ballot(), former: try ballot(), count: try count(max: Limits.sessionCountMax)))
        case .digest: return .digest(slot: try slot(), digest: try integer())
        case .history: return .history(slot: try slot(), hash: try integer())
        case .formation: return .formation
        case .fetchSnapshot:
            return .fetchSnapshot(after: try slot(), try snapshotName(), offset: try integer())
        case .snapshotPiece: return .snapshotPiece(try snapshotName(), offset: try integer())
        case .admission: return .admission
        case .lowSpace: return .lowSpace
        case .spaceAllowance: return .spaceAllowance(takesLargeWrites: try flag())
        case .diskState: return .diskState(checkpointMilliseconds: try integer(), isLogStalled: try flag())
        case .links: return .links(try linkReport())
        case .stopVerdict:
            return .stopVerdict(
                StopVerdict(
                    ballot: try ballot(), request: try integer(), isGranted: try flag(), remaining: try replicas()))
        case .profile:
            let profile = ServerProfile(
                release: try integer(), holdsUpgrades: try flag(), clientCount: try integer(),
                acceptsClients: try flag())
            return .admin(.profile(profile))
        case .finalize: return .admin(.finalize(version: try integer()))
        case .rebalance: return .admin(.rebalance(keptCount: try integer(), rate: try integer()))
        case .directory:
            let replica = ReplicaID(rawValue: try integer())
            let incarnation = Incarnation(Identifier128(high: try integer(), low: try integer()))
            let byte = try integer(UInt8.self)
            guard let finding = DirectoryFinding(rawValue: byte) else {
                throw PeerWireError(.badFlag(byte), offset: offset - 1)
            }
            return .directory(ReplicaIdentity(replica: replica, incarnation: incarnation), finding)
        case .removed: return .removed(asOf: try slot())
        case .probe: return .probes(.probe(number: try integer(), byteCount: try count(max: ProbeMessage.byteCountMax)))
        case .probeReply: return .probes(.reply(number: try integer()))
        case .probeRequest:
            return .probes(.request(number: try integer(), byteCount: try count(max: ProbeMessage.byteCountMax)))
        case .standing: return .standing(durableThrough: try slot(), isCurrent: try flag())
        case .synced:
            let incarnation = Incarnation(Identifier128(high: try integer(), low: try integer()))
            return .synced(SyncedPosition(incarnation: incarnation, promised: try ballot(), slot: try slot()))
        case let kind: return .consensus(try message(of: kind))
        }
    }

    @_lifetime(self: copy self)
    private mutating func message(of kind: PeerMessageKind) throws(PeerWireError) -> Message {
        switch kind {
        case .preVote: return .preVote(ballot: try ballot(), chosenThrough: try slot())
        case .preVoteReply:
            return .preVoteReply(ballot: try ballot(), isGranted: try flag(), promised: try ballot())
        case .prepare: return .prepare(ballot: try ballot(), firstSlot: try slot())
        case .promise: return .promise(try promise())
        case .reject: return .reject(promised: try ballot())
        case .lead: return .lead(ballot: try ballot())
        case .accept:
            return .accept(
                Accept(ballot: try ballot(), slot: try slot(), value: try value(), chosenThrough: try slot()))
        case .accepted:
            let ballot = try ballot()
            let slots = try slots()
            return .accepted(ballot: ballot, first: slots.first, last: slots.last)
        case .chosen: return .chosen(ballot: try ballot(), through: try slot())
        case .heartbeat:
            return .heartbeat(
                Heartbeat(
                    ballot: try ballot(), round: try integer(), chosenThrough: try slot(),
                    confirmedTick: Tick(rawValue: try integer())))
        case .heartbeatReply:
            return .heartbeatReply(ballot: try ballot(), round: try integer(), tick: Tick(rawValue: try integer()))
        case .fetch:
            let slots = try slots()
            return .fetch(first: slots.first, last: slots.last)
        case .learn:
            return .learn(
                ChosenValue(slot: try slot(), ballot: try ballot(), value: try value(), isLast: try flag()))
        case .unavailable: return .unavailable(firstSlot: try slot())
        case .fetchAccepted:
            let slots = try slots()
            return .fetchAccepted(first: slots.first, last: slots.last)
        case .held: return .held(slot: try slot(), ballot: try ballot(), value: try value())
        case .readIndex: return .readIndex(token: ReadToken(rawValue: try integer()), ballot: try ballot())
        case .readIndexReply:
            return .readIndexReply(
                token: ReadToken(rawValue: try integer()), ballot: try ballot(), slot: try optionalSlot())
        case .askLease: return .askLease(token: ReadToken(rawValue: try integer()), ballot: try ballot())
        case .lease: return .lease(token: ReadToken(rawValue: try integer()), ballot: try ballot(), floor: try slot())
        case .voted: return .voted(ballot: try ballot(), through: try slot())
        case .poll: return .poll(token: ReadToken(rawValue: try integer()), ballot: try ballot())
        case .pollReply:
            return .pollReply(token: ReadToken(rawValue: try integer()), ballot: try ballot(), slot: try slot())
        case .forward, .clock, .digest, .formation, .fetchSnapshot, .snapshotPiece, .admission, .lowSpace, .standing,
            .spaceAllowance, .synced, .links, .stopVerdict, .diskState,
            .history, .activity, .confirmation, .succession, .deadlines, .directory, .removed, .probe, .probeReply,
            .probeRequest, .profile, .finalize, .rebalance:
            invariantBroken("not a consensus message", #fileID, #line)
        }
    }

    @_lifetime(self: copy self)
    private mutating func snapshotName() throws(PeerWireError) -> SnapshotName {
        SnapshotName(slot: try slot(), byteCount: try integer(), checksum: try integer())
    }

    @_lifetime(self: copy self)
    private mutating func linkReport() throws(PeerWireError) -> LinkReport {
        var report = LinkReport()
        report.ballot = try ballot()
        report.stopRequest = try integer()
        report.mayStop = try flag()
        report.relocation = try integer()
        report.heard = try replicas()
        return report
    }

    @_lifetime(self: copy self)
    private mutating func replicas() throws(PeerWireError) -> [ReplicaID] {
        var replicas: [ReplicaID] = []
        for _ in 0..<(try integer(UInt8.self)) { replicas.append(ReplicaID(rawValue: try integer())) }
        return replicas
    }

    private static var entryByteCount: Int { 35 }
    private static var rangeByteCount: Int { 16 }

    @_lifetime(self: copy self)
    private mutating func promise() throws(PeerWireError) -> Promise {
        var promise = Promise(ballot: try ballot(), chosenThrough: try slot(), entries: [], unknown: [])
        let entryCount = Int(try count(max: Limits.promiseEntryCountMax))
        let rangeCount = Int(try count(max: Limits.promiseRangeCountMax))
        // Check the length before reserving memory, so that a false count cannot cause a large allocation.
        let expected = entryCount * Self.entryByteCount + rangeCount * Self.rangeByteCount
        guard remaining == expected else {
            throw PeerWireError(.payloadByteCount(expected: expected, actual: remaining), offset: offset)
        }
        promise.entries.reserveCapacity(entryCount)
        for _ in 0..<entryCount {
            promise.entries.append(
                PromiseEntry(slot: try slot(), ballot: try ballot(), value: try value(), isWhole: try flag()))
        }
        promise.unknown.reserveCapacity(rangeCount)
        for _ in 0..<rangeCount { promise.unknown.append(try slots()) }
        return promise
    }
}
