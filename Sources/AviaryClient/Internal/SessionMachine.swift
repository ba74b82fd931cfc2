internal import AviaryCommon
internal import CoreTypes
internal import DequeModule
internal import Logging
internal import NIOCore
internal import Synchronization
internal import ZooKeeperWire

/// A client session with one of several servers, without I/O (article *0024*). When a connection is lost, the session
/// reattaches to the next server.
///
/// Invariants:
/// - Requests are sent in the order in which they were made, except for held commits.
/// - Each reply belongs to the oldest unanswered request.
/// - A write is sent only once. If the connection is lost before the reply, its outcome is unknown.
/// - A watch event is delivered before any reply that reflects the same change, in the order that the server sends
///   them.
/// - A session never reads a state older than one that it has seen. If the cluster has lost that state, the session
///   ends.
// Sendable because only the event loop accesses the variables. The constants synchronize themselves.
package final class SessionMachine: @unchecked Sendable {
    let runtime: any ClientRuntime
    private let options: ZooKeeperClient.Options
    private let logger: Logger
    /// Whether to open a new session when this one expires.
    private let isRenewed: Bool
    /// The reason why the last connection failed or was lost.
    let lastFailure = Mutex<String?>(nil)
    let readOnlyServer = Mutex<String?>(nil)
    let liveness: SessionLiveness
    let knownZxid = Atomic<Int64>(0)

    private enum Phase: Equatable {
        case waiting, connecting
        /// The connect request awaits its response.
        case attaching
        /// The program's requests wait for SASL and for the check of the server's history.
        case preparing
        case attached, closed

        func mayPrecede(_ next: Phase) -> Bool {
            switch next {
            case .waiting, .closed: self != .closed && self != next
            case .connecting: self == .waiting
            case .attaching: self == .connecting
            case .preparing: self == .attaching
            case .attached: self == .preparing
            }
        }
    }

    private var phase = Phase.waiting {
        willSet { invariant(phase.mayPrecede(newValue), "a session goes from \(phase) to \(newValue)") }
    }
    private var isClosing = false
    private var endOutcome = CallOutcome.closed
    private var connection: ServerConnection?
    private var id = SessionID.none { didSet { knownID.store(id.rawValue, ordering: .relaxed) } }
    /// A copy of `id` for other threads.
    let knownID = Atomic<UInt64>(0)
    private var password = SessionPassword.zero
    private var timeoutMilliseconds: Int64
    private var lastZxid: Int64 = 0 { didSet { knownZxid.store(lastZxid, ordering: .relaxed) } }
    /// Whether the connect request omitted `lastZxid`, so that the client must compare it with the server's itself.
    private var checksHistory = false
    private var hasAttached = false
    private var servers: ServerRotation
    private var generator: SplitMix64
    /// The time by which the current server must have responded to the connect request.
    private var attemptDeadline = NIODeadline.distantFuture
    /// Only the timer with this number is valid.
    private var timerCount = 0
    /// The requests that have not been sent yet.
    private var waiting: Deque<ClientCall> = []
    private var watches: ClientWatches

    private static let connectMillisecondsMax: Int64 = 5_000
    /// The maximum number of unsent requests. Further requests are rejected.
    private static let waitingCountMax = 65_536
    private static let sentCountMax = 4
    private static let closeMilliseconds: Int64 = 1_000

    init(
        _ servers: [ServerAddress], chroot: Chroot, options: ZooKeeperClient.Options, isRenewed: Bool,
        runtime: any ClientRuntime
    ) {
        self.options = options
        self.isRenewed = isRenewed
        self.runtime = runtime
        logger = options.effectiveLogger
        liveness = SessionLiveness(runtime)
        timeoutMilliseconds = Int64(options.askedTimeoutMilliseconds)
        watches = ClientWatches(chroot: chroot)
        generator = SplitMix64(seed: runtime.randomNumber())
        self.servers = ServerRotation(servers, using: &generator)
    }

    // MARK: Calls

    /// Sets a watch by sending `addWatch`, followed by an `exists` request that records the znode's current state.
    ///
    /// - Parameter call: the number of that request, for `giveUp`.
    func watch(
        _ path: String, _ scope: WatchScope, number: UInt64, feed: WatchStream, call: UInt64,
        completion: @escaping @Sendable (CallOutcome) -> Void
    ) {
        watches.add(number, path, scope, feed)
        let exists = ClientCall(
            number: call, operation: .exists, body: ClientCall.body(path, watch: false), isRead: true
        ) {
            [self] outcome in
            watches.reconcile(at: path, outcome, isNew: number)
            completion(outcome)
        }
        submit([setting(of: path, isRead: true), exists])
    }

    func unwatch(_ number: UInt64) {
        guard let path = watches.remove(number), phase == .attached else { return }
        let body = ByteBuilder()
        body.append(juteString: path)
        // Watcher type 3 means any type.
        body.append(bigEndian: Int32(3))
        submit([ClientCall(operation: .removeWatches, body: [UInt8](copying: body.bytes))])
    }

    func close(_ done: @escaping @Sendable (CallOutcome) -> Void) {
        liveness.ending.signal()
        if isClosing || phase == .closed { return done(endOutcome) }
        isClosing = true
        guard id != .none else {
            abort()
            return done(.unknown)
        }
        let call = ClientCall(operation: .closeSession, body: []) { [self] outcome in
            if case .reply = outcome { done(outcome) } else { done(.unknown) }
            // The server now closes the connection, which must not cause a reconnect.
            abort()
        }
        submit([call])
        runtime.schedule(in: .milliseconds(Self.closeMilliseconds)) { self.abort() }
    }

    /// Ends all calls without telling a server.
    package func abort() { end(.closed) }

    func submit(_ calls: [ClientCall]) {
        if phase == .attached, waiting.isEmpty, let connection { return connection.send(calls) }
        for call in calls {
            if phase == .closed {
                call.completion?(endOutcome)
            } else if waiting.count < Self.waitingCountMax {
                waiting.append(call)
            } else {
                call.completion?(.refused)
            }
        }
    }

    /// Completes a request whose caller has timed out or was cancelled.
    func giveUp(_ number: UInt64) {
        if let index = waiting.firstIndex(where: { $0.number == number }) {
            waiting.remove(at: index).completion?(.givenUp)
        } else if let connection, let index = connection.pending.firstIndex(where: { $0.call.number == number }) {
            let completion = connection.pending[index].call.completion
            connection.pending[index].call.completion = nil
            completion?(connection.pending[index].call.isRead ? .givenUp : .unknown)
        }
    }

    /// Builds the `addWatch` request for a path. It is recursive if the path has a subtree watch.
    private func setting(of path: String, isRead: Bool) -> ClientCall {
        let isRecursive = watches.isRecursive(path)
        return ClientCall(
            operation: .addWatch, body: ClientWatches.request(path, isRecursive: isRecursive), isRead: isRead
        ) { [self] outcome in
            if case .reply(.ok, _, _) = outcome { watches.isSet(path, isRecursive: isRecursive) }
        }
    }

    // MARK: The connection

    func connect() {
        guard phase == .waiting else { return }
        phase = .connecting
        let limit = servers.attemptMilliseconds(sessionTimeout: timeoutMilliseconds)
        attemptDeadline = runtime.now + .milliseconds(limit)
        runtime.dial(servers.current, timeoutMilliseconds: min(limit, Self.connectMillisecondsMax), for: self)
    }

    package func dialFailed(_ reason: String) {
        guard phase == .connecting else { return }
        phase = .waiting
        tryAgain(reason)
    }

    private func tryAgain(_ reason: String) {
        guard phase == .waiting else { return }
        lastFailure.withLock { $0 = reason }
        runtime.reloadKeys()
        if servers.failureCount % 64 == 0 { logger.warning("connection to \(servers.current) failed: \(reason)") }
        let pause = servers.failed(isTimeout: runtime.now >= attemptDeadline, using: &generator)
        runtime.schedule(in: .milliseconds(pause)) { self.connect() }
    }

    package func opened(_ channel: any ServerChannel) {
        guard phase == .connecting else { return channel.close() }
        connection = ServerConnection(channel, runtime: runtime)
        phase = .attaching
        // A server that is behind `lastZxid` hangs up without a reason, and a wiped one does so forever. After a whole
        // session timeout, omit the zxid, so that the server says whether the session still exists.
        checksHistory = !options.isAdmin && liveness.overdue >= .milliseconds(timeoutMilliseconds / 3)
        // A read-only server would report a session that it does not know yet as expired.
        let allowsReadOnly = options.readOnlyServers == .accept || options.readOnlyServers == .report && id == .none
        connection?.send(
            ConnectRequest(
                protocolVersion: options.isAdmin ? ConnectRequest.adminProtocolVersion : 0,
                lastZxidSeen: checksHistory ? 0 : lastZxid, timeoutMilliseconds: options.askedTimeoutMilliseconds,
                session: id,
                password: password, isReadOnlyAllowed: allowsReadOnly))
        runtime.schedule(in: attemptDeadline - runtime.now) { [self] in
            if phase == .attaching { lost(channel, "the server did not respond to the connect request") }
        }
    }

    /// Closes the connection, and tries the next server.
    package func lost(_ channel: any ServerChannel, _ reason: String) {
        guard connection?.channel === channel, let sent = connection.take()?.pending else { return }
        phase = .waiting
        channel.close()
        // Reads are resent to the next server, ahead of the unsent requests. The outcome of writes is unknown.
        for (_, _, call) in sent.reversed() where call.isRead && call.completion != nil {
            if call.sentCount < Self.sentCountMax { waiting.prepend(call) }
        }
        for (_, _, call) in sent {
            if !call.isRead {
                call.completion?(.unknown)
            } else if call.sentCount >= Self.sentCountMax {
                call.completion?(.failed(connectionCount: call.sentCount))
            }
        }
        tryAgain(reason)
    }

    /// Sends pings and detects timeouts. Runs twelve times per negotiated session timeout.
    private func passTime() {
        guard phase != .closed else { return }
        timerCount += 1
        runtime.schedule(in: .milliseconds(max(timeoutMilliseconds / 12, 1))) { [self, number = timerCount] in
            if number == timerCount { passTime() }
        }
        if liveness.overdue >= .zero { liveness.ending.signal() }
        guard let connection, phase != .attaching else { return }
        let now = runtime.now
        if now - connection.lastReceivedAt >= .microseconds(timeoutMilliseconds * 2_000 / 3) {
            return lost(connection.channel, "the server stopped responding")
        }
        // Replies to a long backlog confirm only the distant past, so a rate-limited client must ping although it is busy.
        let backlogStart = connection.pending.first.map { max($0.sentAt, connection.lastPingAt) } ?? now
        let idle = now - min(connection.lastSentAt, connection.lastReceivedAt, backlogStart)
        if phase == .attached, idle >= .microseconds(timeoutMilliseconds * 1_000 / 4) { connection.ping() }
    }

    /// Records that a server answered the request that was sent at `sentAt`. The session was alive at that time, so
    /// `isOpen` may stay true until two thirds of the session timeout after it.
    private func confirm(_ sentAt: NIODeadline) {
        liveness.confirm(until: sentAt + .milliseconds(timeoutMilliseconds * 2 / 3), reopens: isRenewed && !isClosing)
    }

    // MARK: Responses

    /// Processes one frame from the server.
    ///
    /// - Returns: false if the frame is malformed or unexpected.
    package func take(frame: RawSpan, on channel: any ServerChannel) -> Bool {
        guard let connection, connection.channel === channel else { return true }
        connection.lastReceivedAt = runtime.now
        var reader = JuteReader(frame)
        do throws(JuteError) {
            if phase == .attaching {
                accepted(try ConnectResponse(from: &reader), on: channel)
                return true
            }
            let header = try ReplyHeader(from: &reader)
            if header.zxid > lastZxid { lastZxid = header.zxid }
            let body = frame.extracting(ReplyHeader.byteCount..<frame.byteCount)
            switch header.xid {
            case SpecialXid.notification:
                guard let type = WatchEventType(rawValue: try reader.int32()) else { return true }
                _ = try reader.int32()
                let path = String(decoding: [UInt8](copying: try reader.string()), as: UTF8.self)
                // ZooKeeper before 3.9 does not send the zxid of the change.
                watches.fire(type, path, zxid: header.zxid > 0 ? header.zxid : nil, atLeast: lastZxid)
            case SpecialXid.auth where header.error != .ok:
                logger.error("authentication failed: the server rejected the credentials")
                end(.reply(.authFailed, ResultBody(copying: RawSpan()), zxid: 0))
            case SpecialXid.auth: break
            // An unsolicited reply does not prove that the server has received a ping.
            case SpecialXid.ping where header.zxid == -1: break
            case SpecialXid.ping: if let sentAt = connection.pings.popFirst() { confirm(sentAt) }
            default:
                guard connection.pending.first?.xid == header.xid, let (_, sentAt, call) = connection.pending.popFirst()
                else { return false }
                if phase == .attached { confirm(sentAt) }
                if call.awaitsProbe {
                    connection.extensions.update(from: body, at: runtime.now)
                    if call.completion != nil { connection.send([call]) }
                    break
                }
                call.completion?(.reply(header.error, ResultBody(copying: body), zxid: header.zxid))
            }
            return true
        } catch {
            return false
        }
    }

    // MARK: Attaching the session

    private func accepted(_ response: ConnectResponse, on channel: any ServerChannel) {
        guard response.timeoutMilliseconds > 0, response.session != .none else { return expired() }
        let isReadOnly = response.isReadOnly == true
        readOnlyServer.withLock { $0 = isReadOnly ? "\(servers.current)" : nil }
        if isReadOnly, options.readOnlyServers != .accept { return lost(channel, "the server is in read-only mode") }
        if response.protocolVersion == ConnectRequest.adminProtocolVersion { connection?.extensions = .admin }
        let isNew = id != response.session
        id = response.session
        password = response.password
        timeoutMilliseconds = Int64(response.timeoutMilliseconds)
        phase = .preparing
        attemptDeadline = .distantFuture
        // Restart the timer, because the granted timeout may be much shorter than the requested one.
        passTime()
        // Authentication is per connection, so it is repeated after every reconnect.
        connection?.send(credentials: options.credentials)
        guard let sasl = options.sasl else { return checkHistory(isNew: isNew, on: channel) }
        let login = SASLLogin(runtime: runtime) { [self] step in
            guard connection?.channel === channel else { return }
            switch step {
            case .send(let call): connection?.send([call])
            case .authenticated: checkHistory(isNew: isNew, on: channel)
            // One server with outdated credentials must not end a session that others would accept.
            case .failed(let reason) where hasAttached, .rejected(let reason) where hasAttached:
                lost(channel, "SASL authentication failed: \(reason)")
            case .failed(let reason), .rejected(let reason):
                logger.error("SASL authentication failed", metadata: ["reason": "\(reason)"])
                end(.unauthenticated(reason))
            }
        }
        login.run(sasl.makeClient(servers.current.host))
    }

    /// Attaches the session unless the cluster has lost writes that it has seen. A server that merely lags has caught
    /// up when it responds to `sync`.
    private func checkHistory(isNew: Bool, on channel: any ServerChannel) {
        guard checksHistory else { return attached(isNew: isNew) }
        let sync = ClientCall(operation: .sync, body: ClientCall.body("/", watch: nil)) { [self] outcome in
            guard case .reply(.ok, _, let zxid) = outcome else { return lost(channel, "the server refused a sync") }
            guard zxid < lastZxid else { return attached(isNew: isNew) }
            logger.warning(
                "the cluster has lost writes that this client has seen; it was wiped or restored",
                metadata: ["seen": "\(lastZxid)", "zxid": "\(zxid)"])
            lastZxid = zxid
            watches.forgetHistory()
            if isNew { return attached(isNew: true) }
            // An old copy of the data still has this session. Close it, so that its ephemeral znodes are deleted.
            connection?.send([ClientCall(operation: .closeSession, body: []) { _ in self.expired() }])
        }
        connection?.send([sync])
    }

    private func attached(isNew: Bool) {
        guard let connection else { return }
        servers.succeeded()
        phase = .attached
        hasAttached = true
        logger.debug("session \(isNew ? "opened" : "reattached") session=\(String(id.rawValue, radix: 16))")
        if isNew { liveness.reset() }
        confirm(connection.openedAt)
        let calls = waiting
        waiting.removeAll()
        var first: [ClientCall] = []
        for path in watches.connectionChanged() {
            first.append(setting(of: path, isRead: false))
            first.append(
                ClientCall(operation: .exists, body: ClientCall.body(path, watch: false)) { [self] outcome in
                    watches.reconcile(at: path, outcome)
                })
        }
        connection.send(first + calls)
    }

    private func expired() {
        logger.warning("session expired session=\(String(id.rawValue, radix: 16))")
        liveness.ending.signal()
        guard isRenewed else { return end(.sessionOver) }
        id = .none
        password = .zero
        let calls = waiting
        waiting = calls.filter(\.isRead)
        for call in calls where !call.isRead { call.completion?(.sessionOver) }
        if let connection { lost(connection.channel, "the session has expired") }
    }

    private func end(_ outcome: CallOutcome) {
        guard phase != .closed else { return }
        phase = .closed
        endOutcome = outcome
        liveness.ending.signal()
        let last = connection.take()
        let unsent = exchange(&waiting, with: [])
        for (_, _, call) in last?.pending ?? [] { call.completion?(call.isRead ? outcome : .unknown) }
        for call in unsent { call.completion?(outcome) }
        watches.end()
        last?.channel.close()
    }
}
