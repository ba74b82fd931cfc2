package import CoreTypes
package import ZooKeeperWire

/// A reusable collector for the output of applying a proposal.
///
/// `results`, `events` and `sessionEvents` are each in command order. For each command, a connection must receive its
/// watch events first, then its result, then its session events.
package final class ApplyOutput {
    // An output has a single owner, so run-time exclusivity checks would only cost time.

    /// One result per client command. Internal commands have none.
    @safe @exclusivity(unchecked) package var results: [CommandResult] = []

    /// The changes that may trigger watches, in the order in which the watches must fire.
    @safe @exclusivity(unchecked) package var events: [TreeEvent] = []

    @safe @exclusivity(unchecked) package var sessionEvents: [SessionEvent] = []
    /// The most recent quota violation, whether or not the command was rejected.
    @safe @exclusivity(unchecked) package var exceededQuota: QuotaExcess?
    /// Set to false while no watches exist, so that no events are recorded.
    @safe @exclusivity(unchecked) package var keepsEvents = true
    /// Nil unless the change feed is enabled.
    @safe @exclusivity(unchecked) package var changes: ChangeRecorder?
    /// The reply bodies, and the paths and ACLs of the events.
    package let bytes = ByteBuilder(capacity: 64 * 1_024)

    /// The offset at which the current command's reply body starts.
    @safe @exclusivity(unchecked) var bodyOffset = 0

    /// The number of commands that took a zxid.
    @safe @exclusivity(unchecked) package var executedCount = 0

    package init() {}

    /// Clears the output and keeps its memory.
    package func removeAll() {
        results.removeAll(keepingCapacity: true)
        // Checking first is cheaper, because `removeAll` reallocates an array that has never held an element.
        if !events.isEmpty { events.removeAll(keepingCapacity: true) }
        if !sessionEvents.isEmpty { sessionEvents.removeAll(keepingCapacity: true) }
        bytes.removeAll()
        if !longLists.isEmpty { longLists = HashTable() }
        changes?.removeAll()
        executedCount = 0
        exceededQuota = nil
    }

    /// The reply body of a result, without the reply header.
    @_lifetime(borrow self)
    package func body(of result: CommandResult) -> RawSpan {
        bytes.bytes(result.bodyOffset..<(result.bodyOffset + result.bodyByteCount), ownedBy: self)
    }

    /// The path of an event.
    @_lifetime(borrow self)
    package func path(of event: TreeEvent) -> RawSpan {
        bytes.bytes(event.pathOffset..<(event.pathOffset + Int(event.pathByteCount)), ownedBy: self)
    }

    /// The znode's ACL at the time of an event.
    @_lifetime(borrow self)
    package func acl(of event: TreeEvent) -> RawSpan {
        let offset = event.aclOffset
        return bytes.bytes(offset..<(offset + Int(event.aclByteCount)), ownedBy: self)
    }

    /// Remembers which long ACLs were already copied into `bytes`, so that events share one copy. One command may
    /// change a znode ten thousand times, and the znode's ACL may be a megabyte long. The key is the ACL's memory
    /// address in the delta, which is stable while a slot is applied.
    @safe @exclusivity(unchecked) private var longLists = HashTable<UInt, LongList>()
    private static let longListByteCount = 256

    private struct LongList {
        var byteCount: Int
        var offset: Int
    }

    /// Copies an event's ACL into `bytes`, unless it is long and was copied before.
    ///
    /// - Returns: the offset of the copy in `bytes`.
    private func copy(_ acl: RawSpan) -> Int {
        let (byteCount, offset) = (acl.byteCount, bytes.count)
        if byteCount >= Self.longListByteCount {
            let address = unsafe acl.withUnsafeBytes { UInt(bitPattern: $0.baseAddress) }
            let hash = mixedBits(UInt64(address))
            if let known = longLists.value(hash: hash, matches: { $0 == address }), known.byteCount == byteCount {
                return known.offset
            }
            longLists.remove(hash: hash, matches: { $0 == address })
            longLists.insert(hash: hash, key: address, value: LongList(byteCount: byteCount, offset: offset))
        }
        if byteCount > 0 { bytes.append(acl) }
        return offset
    }

    /// Discards the bytes after `byteCount`. The caller has already removed the events that referred to them.
    func truncate(to byteCount: Int) {
        bytes.truncate(to: byteCount)
        longLists = HashTable()
    }

    /// Adds an event, copying its path and ACL.
    func addEvent(_ type: WatchEventType, path: RawSpan, acl: RawSpan, zxid: Zxid, commandIndex: Int32) {
        let offset = bytes.count
        bytes.append(path)
        let aclOffset = copy(acl)
        events.append(
            TreeEvent(
                commandIndex: commandIndex, type: type, zxid: zxid, pathOffset: offset,
                pathByteCount: Int32(path.byteCount), aclOffset: aclOffset,
                aclByteCount: Int32(acl.byteCount)))
    }

    /// Marks the start of the current command's reply body.
    func beginBody() { bodyOffset = bytes.count }

    /// Moves the current reply body to `target`. Called after each operation of a multi.
    func moveBody(to target: ByteBuilder) {
        target.append(bytes.bytes(bodyOffset..<bytes.count, ownedBy: self))
        bytes.truncate(to: bodyOffset)
    }
}

/// A quota violation.
package struct QuotaExcess: Equatable, Sendable {
    /// The path that the quota applies to.
    package var path: [UInt8]
    /// The number of znodes and data bytes under the path, including the command's change.
    package var nodeCount: Int64
    package var byteCount: Int64
    /// The contents of `zookeeper_limits`.
    package var limits: [UInt8]
    /// Whether the command was rejected because it exceeded a hard limit.
    package var isRefused: Bool
}

/// A change that may trigger watches. It is a trivial type whose path and ACL are stored in the `ApplyOutput`.
package struct TreeEvent: Sendable {
    /// The zero-based index, in its proposal, of the command that caused the event.
    package var commandIndex: Int32
    package var type: WatchEventType
    package var zxid: Zxid
    package var pathOffset: Int
    package var pathByteCount: Int32
    /// The offset of the znode's ACL as of the change. Several events may share one copy.
    package var aclOffset: Int
    /// 0 for the open ACL.
    package var aclByteCount: Int32

    package init(
        commandIndex: Int32, type: WatchEventType, zxid: Zxid, pathOffset: Int, pathByteCount: Int32,
        aclOffset: Int, aclByteCount: Int32
    ) {
        self.commandIndex = commandIndex
        self.type = type
        self.zxid = zxid
        self.pathOffset = pathOffset
        self.pathByteCount = pathByteCount
        self.aclOffset = aclOffset
        self.aclByteCount = aclByteCount
    }
}

/// Whether a command was executed, and if not, why.
package enum CommandOutcome: UInt8, Sendable {
    /// The command was executed and took a zxid. Its result may still be an error.
    case executed
    /// The command is a duplicate. It was skipped and took no zxid.
    case repeated
    /// An earlier command of the same attachment is missing. The command was rejected and took no zxid.
    case gap
    /// The attachment no longer holds the session. The command was rejected and took no zxid.
    case moved
    /// The session does not exist. The command was rejected and took no zxid.
    case unknownSession
    /// The command could not be decoded. It was rejected and took no zxid.
    case malformed
}

/// The result of one client command. It is a trivial type whose reply body is stored in the `ApplyOutput`.
package struct CommandResult: Sendable {
    /// The zero-based index of the command in its proposal.
    package var commandIndex: Int32
    package var kind: Int32
    package var session: SessionID
    package var attachment: AttachmentID
    package var sequence: UInt64
    /// The command's zxid, or the last assigned zxid if the command took none.
    package var zxid: Zxid
    package var outcome: CommandOutcome
    /// The error code for the reply header. A multi that failed has `ok` here, as in ZooKeeper, and its errors in the
    /// body.
    package var error: ErrorCode
    /// The offset of the reply body in the output's bytes.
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
