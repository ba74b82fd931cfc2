internal import CoreTypes
internal import ZnodeTree

/// Takes suspect sessions away from their clients, by attaching each to an attachment that has no connection. The session
/// then expires like any silent one (article *Expiry*, Revocation).
final class Revocations {
    private let time: DriverClock
    private let shared: SharedTree
    private let consensus: ConsensusDriver
    private let cluster: ClusterView
    private let suspects: SuspectSessions
    private let intake: CommandIntake
    private let forwarder: Forwarder

    /// The suspects of all replicas, until they have ended.
    private var listed: Set<SessionID> = []
    /// Those whose revocation this replica has not seen.
    private var pending: Set<SessionID> = []
    /// The pending sessions whose command is sent at the next tick.
    private var due: Set<SessionID> = []
    private var repeatTick = Tick(rawValue: 0)

    private static let periodMilliseconds: UInt64 = 1_000
    private static let countPerTick = 1_024

    init(state: EngineState, suspects: SuspectSessions, intake: CommandIntake, forwarder: Forwarder) {
        time = state.time
        shared = state.parts.shared
        consensus = state.consensus
        cluster = state.cluster
        self.suspects = suspects
        self.intake = intake
        self.forwarder = forwarder
    }

    /// Whether no client may attach the session.
    func bars(_ session: SessionID) -> Bool {
        listed.contains(session) || shared.withLock { $0.session(session) }?.attachment.isRevocation == true
    }

    func add(_ sessions: Set<SessionID>) {
        for session in sessions where listed.insert(session).inserted {
            pending.insert(session)
            due.insert(session)
        }
    }

    /// Called after a session command was applied. A reconnection voids the revocation in flight.
    func follow(_ event: SessionEvent) {
        suspects.follow(event)
        guard event.kind == .attached, pending.contains(event.session) else { return }
        if event.attachment.isRevocation { pending.remove(event.session) } else { due.insert(event.session) }
    }

    func tick(trustsTree: Bool) {
        guard !listed.isEmpty || !suspects.all.isEmpty else { return }
        if time.now >= repeatTick {
            repeatTick = time.now.adding(milliseconds: Self.periodMilliseconds)
            add(suspects.all)
            if trustsTree { forgetEnded() }
            suspects.announce()
            if due.isEmpty { due = pending }
        }
        if trustsTree, !due.isEmpty, consensus.followedLeader != .none { submitDue() }
    }

    /// A session that the tree lacks has not ended if a later slot can still open it.
    private func forgetEnded() {
        for id in listed where shared.withLock({ $0.session(id) == nil && !$0.highestSessions.allows(id) }) {
            listed.remove(id)
            pending.remove(id)
            suspects.forget(ended: id)
        }
    }

    private func submitDue() {
        let batch = ProposalBatch()
        let body = ByteBuilder()
        for id in Array(due.prefix(Self.countPerTick)) {
            due.remove(id)
            guard pending.contains(id), let session = shared.withLock({ $0.session(id) }) else { continue }
            guard !session.attachment.isRevocation else {
                pending.remove(id)
                continue
            }
            var header = CommandHeader(.attachSession, session: id, attachment: session.attachment.revocation)
            // A later attachment may have a longer timeout, which this command must not shorten.
            header.sequence = session.attachment.rawValue
            body.removeAll()
            AttachSessionBody(
                replica: session.replica, timeoutMilliseconds: session.timeoutMilliseconds, password: session.password
            ).append(to: body)
            batch.append(header, identities: RawSpan(), body: body.bytes)
        }
        guard !batch.isEmpty else { return }
        if consensus.followedLeader != cluster.own {
            forwarder.send(batch)
        } else if consensus.isLeading, intake.hasRoom(forForwardedByteCount: batch.commandByteCount) {
            intake.enqueue(batch)
        }
    }
}

extension AttachmentID {
    /// The high 16 bits of a revocation. No replica has the number 0.
    private static let revocationPrefix: UInt64 = 0x00FF

    var isRevocation: Bool { rawValue >> 48 == Self.revocationPrefix }

    /// The attachment that replaces this one. It differs for each, so that a late command for an earlier revocation is void.
    var revocation: AttachmentID { AttachmentID(rawValue: Self.revocationPrefix << 48 | mixedBits(rawValue) >> 16) }
}
