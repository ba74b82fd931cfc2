package import CoreTypes
package import ZnodeTree

/// The layer between the engine and its users: the server's connections, or the embedded API.
///
/// The engine calls a gateway only on the driver's thread. It never does so from within a gateway's call into the
/// engine, unless that engine method says otherwise. For each attachment, the calls arrive in the order in which its
/// replies must be sent. Within a slot, that is the order of the commands. Later commands are already visible at the
/// first call, so reads, and the watches that they set, must wait for `slotEnded`.
package protocol ClientGateway: AnyObject {
    /// A command that this gateway submitted was executed, skipped or refused at apply.
    ///
    /// - Parameter body: the reply after its header, in wire format; empty after an error. Valid only during the call.
    func commandApplied(_ result: CommandResult, body: RawSpan)

    /// A session of one of this gateway's attachments was opened, attached, refused, closed, expired or moved away.
    func sessionEvent(_ event: SessionEvent)

    /// An attachment still waits for its command, but an earlier attempt of its client has been applied. The gateway may
    /// answer the connect request under a lease that begins no later than `since`. It must run no request of the session
    /// before the session event.
    func sessionRenewed(_ event: SessionEvent, awaitedBy attachment: AttachmentID, since: Tick)

    /// A session expired, on any replica.
    func sessionExpired(_ event: SessionEvent)

    /// A watch fired. This call precedes the result of the command that triggered the watch.
    ///
    /// - Parameters:
    ///   - path: the path of the event; valid only during the call.
    ///   - acl: the znode's ACL at the time of the change, in the form that `AccessCheck` expects; valid only
    ///     during the call. Watchers without read permission must not be notified.
    ///   - watchers: this gateway's attachments that watch the path, without duplicates.
    func watchFired(_ event: TreeEvent, path: RawSpan, acl: RawSpan, watchers: [AttachmentID])

    /// The events and results of all executed commands have been delivered: those of a slot, or of one step of a large
    /// slot. The gateway may now execute the reads queued after those results, and set watches. Called only if
    /// `ReplicaEngine.isSlotEndAwaited` was set.
    func slotEnded()

    /// Whether a read that waits for `slotEnded` or a barrier satisfies `ReplicaEngine.shouldPostpone`. The engine then
    /// delays those calls until the quota is counted.
    var hasReadAwaitingQuota: Bool { get }

    /// A barrier from `ReplicaEngine.barrier` was reached: all commands accepted before it have been applied here.
    func barrierReached(_ attachment: AttachmentID, token: UInt64)

    /// Whether the clients' buffers are so large that the deltas must return the memory that they have borrowed.
    var needsMemory: Bool { get }

    /// Called with false when this replica starts to install a peer's snapshot, and with true when it has finished. In
    /// between, the gateway must close its connections and accept none. Outstanding commands get no result.
    func servingChanged(_ isServing: Bool)

    /// A snapshot was installed, so commands submitted before that get no result.
    func commandsDropped()

    /// All results of the applied slots have been delivered. The gateway may now flush its replies, with one write per
    /// connection.
    func batchEnded()

    /// The engine has stopped permanently, and will deliver no more results.
    func engineStopped(_ reason: String)
}

extension ClientGateway {
    /// The default for gateways that execute no reads for clients.
    package func slotEnded() {}

    /// The default for gateways that execute no reads for clients.
    package var hasReadAwaitingQuota: Bool { false }

    /// The default for gateways without buffers.
    package var needsMemory: Bool { false }

    /// The default for gateways whose clients do not reconnect.
    package func sessionRenewed(_ event: SessionEvent, awaitedBy attachment: AttachmentID, since: Tick) {}

    /// The default for gateways that do not log sessions.
    package func sessionExpired(_ event: SessionEvent) {}

    /// The default for gateways that do not track their outstanding commands.
    package func commandsDropped() {}
}

/// The gateways of an engine, and the attachment IDs and watches of their connections.
///
/// From the most significant bit, an attachment ID has 8 bits of server ID, 20 bits of run number, a 34-bit counter and
/// 2 bits of gateway index. The run number and the counter may wrap around, because no attachment lasts for a million
/// restarts or seventeen billion connections.
final class Gateways {
    @safe @exclusivity(unchecked) private(set) var all: [any ClientGateway] = []
    /// Do not add a `didSet` observer: each watch would then copy the whole table.
    @safe @exclusivity(unchecked) var watches = WatchTable()
    /// See `ReplicaEngine.isSlotEndAwaited`.
    @safe @exclusivity(unchecked) var isSlotEndAwaited = false
    /// The server ID and run number bits of attachment IDs, which are unique to this run of this replica.
    private let prefix: UInt64
    @safe @exclusivity(unchecked) private var count: UInt64 = 0

    private static let runShift: UInt64 = 36
    private static let countMask: UInt64 = (1 << 34) - 1

    init(_ replica: ReplicaID, runNumber: UInt64) {
        prefix = UInt64(replica.rawValue) << 56 | (runNumber % RunNumber.countInAttachments) << Self.runShift
    }

    func append(_ gateway: any ClientGateway) {
        invariant(all.count < 4, "more than four gateways")
        all.append(gateway)
    }

    /// Ends the reference cycles with the gateways that hold the engine.
    func removeAll() { all = [] }

    func makeAttachment(for gateway: any ClientGateway) -> AttachmentID {
        guard let index = all.firstIndex(where: { $0 === gateway }) else {
            invariantBroken("an attachment for a gateway that is not registered", #fileID, #line)
        }
        count = (count + 1) & Self.countMask
        return AttachmentID(rawValue: prefix | (count << 2) | UInt64(index))
    }

    /// The gateway of an attachment from this run; nil for an attachment from an earlier run or another replica.
    subscript(attachment: AttachmentID) -> (any ClientGateway)? {
        let index = Int(attachment.rawValue & 3)
        guard attachment.rawValue >> Self.runShift == prefix >> Self.runShift, index < all.count else { return nil }
        return all[index]
    }
}
