internal import Clustering
internal import CoreTypes
internal import DequeModule
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// The engine's gateway of an embedded store: results go to the continuations that wait for them.
///
/// The commands of one session are applied in the order they were submitted, so each session has a queue of those who
/// wait, and a result is for the first of its queue.
///
/// Thread: the engine's.
final class EmbeddedGateway: ClientGateway {
    private struct Delivery {
        var completion: WriteCompletion
        var outcome: WriteOutcome
    }

    /// Results are given out so many at a time. Each alone would find the threads that run tasks asleep again, and cost a
    /// system call; all at once would leave them idle until the last is there.
    private static let deliveryCount = 16
    /// The first come sooner: the threads must wake up. A single one would find them asleep again at the next ones.
    private static let firstDeliveryCount = 4

    /// The replica's member in its cluster; nil alone.
    let member: ClusterMember?
    var sessions: [AttachmentID: LocalSession] = [:] {
        didSet { recent = nil }
    }
    /// The session of the last result: many results follow one another for the same one.
    private var recent: LocalSession?
    var openings: [AttachmentID: SessionOpening] = [:]
    /// Sessions that the engine is asked for as soon as it serves.
    var postponed: [SessionOpening] = []
    /// False while the replica takes over the state of another one.
    var isServing = true
    /// It serves again, and has forgotten what it was asked for before.
    var isToAskAgain = false
    /// Writes that wait for their session to be renewed.
    private var held: [HeldWrite] = []
    var watches: [AttachmentID: LocalWatch] = [:]
    /// Results, on their way to those who wait. Of one thread: checking each access at run time for overlaps only costs.
    @safe @exclusivity(unchecked) private var deliveries: [Delivery] = []
    /// How many writers were resumed since the driver last asked.
    private var resumedCount = 0
    var barriers: [UInt64: @Sendable (Bool) -> Void] = [:]
    private(set) var barrierAttachment: AttachmentID?
    private var barrierCount: UInt64 = 0
    var stopReason: String?

    init(member: ClusterMember?) { self.member = member }

    // MARK: Writes

    /// Hands a command of a session to the engine.
    func submit(_ write: WriteRequest, body: RawSpan, to engine: ReplicaEngine) {
        if let stopReason { return write.completion.resume(returning: .stopped(stopReason)) }
        if member != nil, engine.isLeftOut, write.kind != OpCode.reconfig.rawValue,
            write.kind != OpCode.closeSession.rawValue
        {
            return write.completion.resume(returning: .leftOut)
        }
        if write.session.isOver {
            hold(write, body, engine)
        } else {
            submit(write.kind, write.session, write.completion, body, engine)
        }
    }

    private func submit(
        _ kind: Int32, _ session: LocalSession, _ completion: WriteCompletion?, _ body: RawSpan, _ engine: ReplicaEngine
    ) {
        let identities = session.identities
        let result = engine.submit(
            kind: kind, session: session.id, attachment: session.attachment, sequence: session.nextSequence,
            identities: identities.span.bytes, body: body)
        switch result {
        case .accepted:
            session.nextSequence += 1
            session.waiting.append(completion)
        case .diskFull: completion?.resume(returning: .diskFull)
        case .stopped: completion?.resume(returning: .stopped(engine.stopReason ?? "the engine stopped"))
        }
    }

    /// Its session is over: the write waits for the one that takes its place, if one does.
    private func hold(_ write: WriteRequest, _ body: RawSpan, _ engine: ReplicaEngine) {
        let session = write.session
        guard let timeout = session.renewalMilliseconds else {
            return write.completion.resume(returning: .sessionOver)
        }
        held.append(
            HeldWrite(
                kind: write.kind, session: session, body: [UInt8](copying: body), completion: write.completion))
        guard !session.isRenewing else { return }
        session.isRenewing = true
        ask(SessionOpening(timeoutMilliseconds: timeout, renewed: session), engine)
    }

    func failHeld(_ error: AviaryError) {
        for write in held {
            write.session.isRenewing = false
            // None of them was submitted.
            let outcome: WriteOutcome =
                switch error.code {
                case .diskFull: .diskFull
                case .stopped: .stopped(error.message)
                default: .sessionOver
                }
            write.completion.resume(returning: outcome)
        }
        held.removeAll()
    }

    /// Submits the writes that waited for their session, once it is renewed.
    ///
    /// - Returns: whether there were any.
    func submitHeld(to engine: ReplicaEngine) -> Bool {
        guard let first = held.first, !first.session.isOver else { return false }
        let writes = held
        held.removeAll()
        for write in writes { submit(write.kind, write.session, write.completion, write.body.span.bytes, engine) }
        return true
    }

    /// Whether somebody waits for an answer, but for those who wait for a session.
    var isAwaited: Bool {
        !held.isEmpty || !barriers.isEmpty || sessions.values.contains { !$0.waiting.isEmpty }
    }

    /// Asks for the end of a session, after everything submitted before.
    func close(_ session: LocalSession, on engine: ReplicaEngine) {
        guard !session.isOver, stopReason == nil else { return }
        session.isAbandoned = true
        submit(OpCode.closeSession.rawValue, session, nil, RawSpan(), engine)
    }

    /// Asks for the end of all sessions, after everything submitted before.
    func closeSessions(on engine: ReplicaEngine) {
        for session in sessions.values {
            submit(OpCode.closeSession.rawValue, session, nil, RawSpan(), engine)
        }
    }

    // MARK: Sessions, barriers, watches

    /// Asks for a new session.
    ///
    /// - Parameter isRenewable: it is to be renewed if others end it.
    func open(
        timeoutMilliseconds: UInt32, isHidden: Bool, isRenewable: Bool = false, on engine: ReplicaEngine,
        _ done: @escaping @Sendable (Result<LocalSession, AviaryError>) -> Void
    ) {
        ask(
            SessionOpening(
                timeoutMilliseconds: timeoutMilliseconds, isHidden: isHidden,
                renewalMilliseconds: isRenewable ? timeoutMilliseconds : nil, done: done), engine)
    }

    func ask(_ opening: SessionOpening, _ engine: ReplicaEngine) {
        guard isServing else { return postponed.append(opening) }
        let attachment = engine.makeAttachment(for: self)
        var random = SystemRandomNumberGenerator()
        openings[attachment] = opening
        let result = engine.openSession(
            attachment, timeoutMilliseconds: opening.timeoutMilliseconds, password: SessionPassword(using: &random),
            isHidden: opening.isHidden)
        guard result != .accepted else { return }
        openings[attachment] = nil
        fail(opening, result == .diskFull ? .diskFull : .stopped)
    }

    private func fail(_ opening: SessionOpening?, _ code: AviaryError.Code) {
        guard let opening else { return }
        if opening.renewed != nil { failHeld(.refusedSession(code)) }
        opening.done?(.failure(.refusedSession(code)))
    }

    /// Every session of this process is alive as long as the process is, and as the others hear of it.
    func touchAll(_ engine: ReplicaEngine, at tick: Tick) {
        let unconfirmed = member == nil ? 0 : UInt64(engine.unconfirmedMilliseconds ?? 0)
        for session in sessions.values where !session.isAbandoned {
            engine.touch(session.id, at: tick)
            // Before the others end it, and somebody else takes what it stands for. It was opened with their help.
            guard let timeout = session.timeoutMilliseconds, timeout > 0 else { continue }
            let age = tick.rawValue - min(tick.rawValue, session.openedTick.rawValue)
            if min(unconfirmed, age) * 3 >= UInt64(timeout) * 2 { session.ending.signal() }
        }
    }

    /// Calls `done` once everything accepted so far is applied, or will not be.
    func barrier(on engine: ReplicaEngine, mayUseLease: Bool, _ done: @escaping @Sendable (_ isReached: Bool) -> Void) {
        if stopReason != nil { return done(false) }
        let attachment = barrierAttachment ?? engine.makeAttachment(for: self)
        barrierAttachment = attachment
        barrierCount += 1
        barriers[barrierCount] = done
        if isServing { engine.barrier(attachment, token: barrierCount, mayUseLease: mayUseLease) }
    }

    func watch(_ path: [UInt8], _ kind: WatchKind, _ watch: LocalWatch, on engine: ReplicaEngine) -> AttachmentID {
        let attachment = engine.makeAttachment(for: self)
        watches[attachment] = watch
        engine.watches.add(attachment, kind, path: path.span.bytes)
        return attachment
    }

    func unwatch(_ attachment: AttachmentID, on engine: ReplicaEngine) {
        watches[attachment] = nil
        engine.detach(attachment)
    }

    // MARK: ClientGateway

    func commandApplied(_ result: CommandResult, body: RawSpan) {
        guard let session = session(of: result.attachment), let completion = session.waiting.popFirst() else { return }
        if let completion {
            let outcome = WriteOutcome.applied(error: result.error, body: ResultBody(copying: body))
            deliveries.append(Delivery(completion: completion, outcome: outcome))
            let isEnough = deliveries.count >= (resumedCount == 0 ? Self.firstDeliveryCount : Self.deliveryCount)
            // Who is resumed may read what has events still to come, so with watches all results wait for these.
            if isEnough, watches.isEmpty { deliver() }
        }
        // Its end was not told of if this replica was so far behind that it took over the state of another.
        if result.error == .sessionExpired || result.error == .sessionMoved {
            sessions[result.attachment] = nil
            session.end(.sessionOver)
        }
    }

    private func session(of attachment: AttachmentID) -> LocalSession? {
        if let recent, recent.attachment == attachment { return recent }
        recent = sessions[attachment]
        return recent
    }

    func sessionEvent(_ event: SessionEvent) {
        switch event.kind {
        case .opened, .attached:
            guard let opening = openings.removeValue(forKey: event.attachment) else { return }
            let session =
                opening.renewed
                ?? LocalSession(
                    id: event.session, attachment: event.attachment, timeoutMilliseconds: opening.timeoutMilliseconds,
                    renewalMilliseconds: opening.renewalMilliseconds)
            if opening.renewed != nil { session.renew(id: event.session, attachment: event.attachment) }
            sessions[event.attachment] = session
            opening.done?(.success(session))
        case .refused:
            fail(openings.removeValue(forKey: event.attachment), .system)
        case .closed, .expired, .moved:
            // The disk was full when the session was asked for once more.
            fail(openings.removeValue(forKey: event.attachment), .diskFull)
            // Commands are applied in their order: what was not answered before the end comes behind it, and is void.
            guard let session = sessions.removeValue(forKey: event.attachment) else { return }
            session.end(.sessionOver)
            guard session.identities != Identities.owner else { return }
            for watch in watches.values where watch.guest === session { watch.stream.end(nil) }
        }
    }

    func watchFired(_ event: TreeEvent, path: RawSpan, accessList: RawSpan, watchers: [AttachmentID]) {
        let change = ZnodeEvent(event, path: path)
        for watcher in watchers {
            guard let watch = watches[watcher] else { continue }
            let stream = watch.stream
            if let identities = watch.guest?.identities, !AccessCheck.allows(.read, accessList, identities.span.bytes) {
                // It is used up: nobody is to wait for ever.
                if stream.firesOnce {
                    stream.end(AviaryError(.notAuthorized, "the access rules do not allow this watch"))
                }
                continue
            }
            stream.send(change)
        }
    }

    func barrierReached(_ attachment: AttachmentID, token: UInt64) { barriers.removeValue(forKey: token)?(true) }

    func congestionChanged(_ isCongested: Bool) {}

    func batchEnded() { deliver() }

    func deliver() {
        resumedCount += deliveries.count
        for delivery in deliveries { delivery.completion.resume(returning: delivery.outcome) }
        deliveries.removeAll(keepingCapacity: true)
    }

    /// How many writers got their results since this was last asked.
    func takeResumedCount() -> Int {
        defer { resumedCount = 0 }
        return resumedCount
    }
}

extension AviaryError {
    static func refusedSession(_ code: Code) -> AviaryError {
        AviaryError(code, "the session could not be opened")
    }
}

/// A write that waits for its session to be renewed.
struct HeldWrite {
    var kind: Int32
    var session: LocalSession
    var body: [UInt8]
    var completion: WriteCompletion
}
