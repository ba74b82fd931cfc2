package import CoreTypes
package import ZnodeTree

/// What stands between the engine and those who use it: the server's connections, or the embedded API.
///
/// The engine calls it on the driver's thread only, and never from inside a call of the gateway into the engine, except
/// where a method of the engine says so. For one attachment the calls come in the order in which its replies must
/// leave. Within a slot that is the order of its commands, whose effects are all visible from the first call on: what is
/// read for a client, and the watches that it sets, must wait for `slotEnded`.
package protocol ClientGateway: AnyObject {
    /// A command that this gateway submitted was executed, skipped or refused at apply.
    ///
    /// - Parameter body: what follows the reply header on the wire; empty after an error. Valid during the call only.
    func commandApplied(_ result: CommandResult, body: RawSpan)

    /// A session of one of this gateway's attachments was opened, attached, refused, closed, expired or moved away.
    func sessionEvent(_ event: SessionEvent)

    /// A watch fired. Comes before the result of the command that fired it.
    ///
    /// - Parameters:
    ///   - path: the path of the event; valid during the call only.
    ///   - accessList: of the znode when it changed, as `AccessCheck` takes it; valid during the call only. Whoever may not
    ///     read the znode is not to be told.
    ///   - watchers: those of this gateway's attachments that watch it, each once.
    func watchFired(_ event: TreeEvent, path: RawSpan, accessList: RawSpan, watchers: [AttachmentID])

    /// The events and results of a slot are all delivered, and nothing of the next one is applied: what waited behind a
    /// result may be read now, and watches may be set. Called if `ReplicaEngine.isSlotEndAwaited` was set meanwhile.
    func slotEnded()

    /// A barrier that `ReplicaEngine.barrier` set is reached: everything accepted before it is applied here.
    func barrierReached(_ attachment: AttachmentID, token: UInt64)

    /// The engine takes fewer inputs (true) or as many as before (false): a gateway stops reading while it is congested.
    func congestionChanged(_ isCongested: Bool)

    /// This replica is too far behind for values and takes a snapshot of another one (false): connections are closed, and
    /// none is taken, until it has it (true). What was submitted and not answered will not be.
    func servingChanged(_ isServing: Bool)

    /// A snapshot was installed: no command that was submitted before will be answered.
    func commandsDropped()

    /// The results of a batch are all delivered: replies that were collected may leave now, in one write a connection.
    func batchEnded()

    /// The engine stopped serving for good, for the reason given: no command will be answered any more.
    func engineStopped(_ reason: String)
}

extension ClientGateway {
    /// For those who read nothing on behalf of clients.
    package func slotEnded() {}

    /// For gateways that keep no count of their commands.
    package func commandsDropped() {}
}

/// The gateways of an engine, and the attachments that name their connections.
///
/// The bits of an attachment from the top: 8 for the replica, 20 for its life, 34 for the number in it, 2 for the gateway.
/// Lives and numbers may begin anew: nobody holds a session for a million starts, or for seventeen thousand million
/// connections.
struct Gateways {
    private(set) var all: [any ClientGateway] = []
    /// The upper bits of attachments, replica and life: nobody else has the same, and no other life had.
    private let prefix: UInt64
    private var count: UInt64 = 0

    private static let lifeShift: UInt64 = 36
    private static let countMask: UInt64 = (1 << 34) - 1

    init(_ replica: ReplicaID, lifeNumber: UInt64) {
        prefix = UInt64(replica.rawValue) << 56 | (lifeNumber % LifeNumber.countInAttachments) << Self.lifeShift
    }

    mutating func append(_ gateway: any ClientGateway) {
        invariant(all.count < 4, "more than four gateways")
        all.append(gateway)
    }

    mutating func makeAttachment(for gateway: any ClientGateway) -> AttachmentID {
        guard let index = all.firstIndex(where: { $0 === gateway }) else {
            invariantBroken("an attachment for a gateway that is not registered", #fileID, #line)
        }
        count = (count + 1) & Self.countMask
        return AttachmentID(rawValue: prefix | (count << 2) | UInt64(index))
    }

    /// The one that holds an attachment of this life; nil for one of an earlier life or of another replica.
    subscript(attachment: AttachmentID) -> (any ClientGateway)? {
        let index = Int(attachment.rawValue & 3)
        guard attachment.rawValue >> Self.lifeShift == prefix >> Self.lifeShift, index < all.count else { return nil }
        return all[index]
    }
}
