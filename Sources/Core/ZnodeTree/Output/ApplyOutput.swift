package import CoreTypes
package import ZooKeeperWire

/// What the apply of a proposal yields; made to be cleared and used again.
///
/// The three lists are each in the order of the commands. What a connection sees must leave in this order: for each
/// command its events, then its result, then what happened to sessions.
package final class ApplyOutput {
    // Whoever holds an output owns it: checking each access at run time for overlaps only costs.

    /// One for each command of a client; internal commands have none.
    @safe @exclusivity(unchecked) package var results: [CommandResult] = []

    /// In firing order.
    @safe @exclusivity(unchecked) package var events: [TreeEvent] = []

    @safe @exclusivity(unchecked) package var sessionEvents: [SessionEvent] = []
    /// The last limit of a quota that a command went beyond, or would have.
    @safe @exclusivity(unchecked) package var exceededQuota: QuotaExcess?
    /// False while nobody watches anything: then there are no events.
    @safe @exclusivity(unchecked) package var keepsEvents = true
    /// Bodies, and the paths and access lists of events.
    package let bytes = ByteBuilder(capacity: 64 * 1_024)

    /// Called now and then while something takes long: the end of a session with very many ephemerals.
    package var onLongWork: () -> Void = {}

    /// Where the body of the command under way begins.
    @safe @exclusivity(unchecked) var bodyOffset = 0

    /// Commands that took a zxid.
    @safe @exclusivity(unchecked) package var executedCount = 0

    package init() {}

    /// Forgets everything and keeps the memory.
    package func removeAll() {
        results.removeAll(keepingCapacity: true)
        // Asking first is cheaper: an array that never held anything is made anew each time.
        if !events.isEmpty { events.removeAll(keepingCapacity: true) }
        if !sessionEvents.isEmpty { sessionEvents.removeAll(keepingCapacity: true) }
        bytes.removeAll()
        if !longLists.isEmpty { longLists = HashTable() }
        executedCount = 0
        exceededQuota = nil
    }

    /// What follows the reply header of a result.
    @_lifetime(borrow self)
    package func body(of result: CommandResult) -> RawSpan {
        bytes.bytes(result.bodyOffset..<(result.bodyOffset + result.bodyByteCount), ownedBy: self)
    }

    /// Where an event happened.
    @_lifetime(borrow self)
    package func path(of event: TreeEvent) -> RawSpan {
        bytes.bytes(event.pathOffset..<(event.pathOffset + Int(event.pathByteCount)), ownedBy: self)
    }

    /// Who might do what to the znode when the event happened.
    @_lifetime(borrow self)
    package func accessList(of event: TreeEvent) -> RawSpan {
        let offset = event.accessListOffset
        return bytes.bytes(offset..<(offset + Int(event.accessListByteCount)), ownedBy: self)
    }

    /// Where the copies of long access lists lie, by the addresses that they have in the delta for as long as a slot is
    /// applied. One command may change a znode ten thousand times, and its list may have a megabyte.
    @safe @exclusivity(unchecked) private var longLists = HashTable<UInt, LongList>()
    private static let longListByteCount = 256

    private struct LongList {
        var byteCount: Int
        var offset: Int
    }

    /// - Returns: where the copy lies.
    private func copy(_ accessList: RawSpan) -> Int {
        let (byteCount, offset) = (accessList.byteCount, bytes.count)
        if byteCount >= Self.longListByteCount {
            let address = unsafe accessList.withUnsafeBytes { UInt(bitPattern: $0.baseAddress) }
            let hash = mixedBits(UInt64(address))
            if let known = longLists.value(hash: hash, matches: { $0 == address }), known.byteCount == byteCount {
                return known.offset
            }
            longLists.remove(hash: hash, matches: { $0 == address })
            longLists.insert(hash: hash, key: address, value: LongList(byteCount: byteCount, offset: offset))
        }
        if byteCount > 0 { bytes.append(accessList) }
        return offset
    }

    /// Forgets what was appended behind a place: the events that named it are gone.
    func truncate(to byteCount: Int) {
        bytes.truncate(to: byteCount)
        longLists = HashTable()
    }

    /// Adds an event at a path. Path and access list are copied.
    func addEvent(_ type: WatchEventType, path: RawSpan, accessList: RawSpan, zxid: Zxid, commandIndex: Int32) {
        let offset = bytes.count
        bytes.append(path)
        let accessListOffset = copy(accessList)
        events.append(
            TreeEvent(
                commandIndex: commandIndex, type: type, zxid: zxid, pathOffset: offset,
                pathByteCount: Int32(path.byteCount), accessListOffset: accessListOffset,
                accessListByteCount: Int32(accessList.byteCount)))
    }

    /// What is appended from here on is the body of the command under way.
    func beginBody() { bodyOffset = bytes.count }

    /// Moves the body to other bytes: an operation of a multi is done.
    func moveBody(to target: ByteBuilder) {
        target.append(bytes.bytes(bodyOffset..<bytes.count, ownedBy: self))
        bytes.truncate(to: bodyOffset)
    }
}

/// More than a quota allows.
package struct QuotaExcess: Equatable, Sendable {
    /// What the quota is for.
    package var path: [UInt8]
    /// Znodes and bytes of data there, with those of the command.
    package var nodeCount: Int64
    package var byteCount: Int64
    /// As they stand in `zookeeper_limits`.
    package var limits: [UInt8]
    /// The command was refused: the limit is a hard one.
    package var isRefused: Bool
}

/// Something that a watch may wait for. Trivial; path and access list lie in the `ApplyOutput`.
package struct TreeEvent: Sendable {
    /// The place in its proposal, from 0, of the command that caused it.
    package var commandIndex: Int32
    package var type: WatchEventType
    package var zxid: Zxid
    package var pathOffset: Int
    package var pathByteCount: Int32
    /// Where the znode's access list lies, as it was at the moment of the change; several events may share one.
    package var accessListOffset: Int
    /// 0 for "anybody may do everything".
    package var accessListByteCount: Int32

    package init(
        commandIndex: Int32, type: WatchEventType, zxid: Zxid, pathOffset: Int, pathByteCount: Int32,
        accessListOffset: Int, accessListByteCount: Int32
    ) {
        self.commandIndex = commandIndex
        self.type = type
        self.zxid = zxid
        self.pathOffset = pathOffset
        self.pathByteCount = pathByteCount
        self.accessListOffset = accessListOffset
        self.accessListByteCount = accessListByteCount
    }
}

/// What became of a command.
package enum CommandOutcome: UInt8, Sendable {
    /// It was executed; its error, if any, is its result, and it took a zxid.
    case executed
    /// It was executed before: skipped, with no zxid.
    case repeated
    /// An earlier command of its attachment is missing: refused, with no zxid.
    case gap
    /// Its attachment does not hold the session any more: refused, with no zxid.
    case moved
    /// There is no such session: refused, with no zxid.
    case unknownSession
    /// Its bytes are not those of a command: refused, with no zxid.
    case malformed
}

/// The result of one command of a client. Trivial; the reply's body lies in the `ApplyOutput`.
package struct CommandResult: Sendable {
    /// The command's place in its proposal, from 0.
    package var commandIndex: Int32
    package var kind: Int32
    package var session: SessionID
    package var attachment: AttachmentID
    package var sequence: UInt64
    /// The command's zxid; the last one given out before it if it took none.
    package var zxid: Zxid
    package var outcome: CommandOutcome
    /// For the reply header. A multi that failed has `ok` here, as in ZooKeeper, and its errors in the body.
    package var error: ErrorCode
    /// Where the body lies in the output's bytes.
    package var bodyOffset: Int
    package var bodyByteCount: Int

    package init(
        _ header: CommandHeader, commandIndex: Int32, zxid: Zxid, outcome: CommandOutcome = .executed,
        error: ErrorCode = .ok, bodyOffset: Int = 0, bodyByteCount: Int = 0
    ) {
        self.commandIndex = commandIndex
        kind = header.kind
        session = header.session
        attachment = header.attachment
        sequence = header.sequence
        self.zxid = zxid
        self.outcome = outcome
        self.error = error
        self.bodyOffset = bodyOffset
        self.bodyByteCount = bodyByteCount
    }
}
