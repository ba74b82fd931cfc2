internal import AviaryCommon
internal import CoreTypes
internal import DequeModule
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import Synchronization
internal import TLS
internal import ZooKeeperWire

/// A client session with one of several servers. When a connection is lost, the session reattaches to the next server.
///
/// Invariants:
/// - Requests are sent in the order in which they were made, except for held commits.
/// - Each reply belongs to the oldest unanswered request.
/// - A write is sent only once. If the connection is lost before the reply, its outcome is unknown.
/// - A watch event is delivered before any reply that reflects the same change, in the order that the server sends
///   them.
/// - A session never reads a state older than one that it has seen. If the cluster has lost that state, the session
///   ends.
// Sendable because only the event loop accesses the properties after `submissions`. The others synchronize themselves.
final class ClientSession: @unchecked Sendable {
    private let loop: any EventLoop
    private let logger: Logger
    private let askedTimeoutMilliseconds: Int32
    /// Whether to open a new session when this one expires.
    private let isRenewed: Bool
    private let credentials: [(scheme: String, secret: String)]
    private let sasl: SASLCredentials?
    private let isAdmin: Bool
    private let keys: WatchedFiles<TLSKeys>?
    /// The reason why the last connection failed or was lost.
    let lastFailure = Mutex<String?>(nil)
    private let readOnlyServers: ZooKeeperClient.ReadOnlyServers
    let readOnlyServer = Mutex<String?>(nil)
    private let callCount = Atomic<UInt64>(0)
    let liveness = SessionLiveness()
    let knownZxid = Atomic<Int64>(0)
    private let submissions = CallQueue()

    private enum Phase: Equatable {
        case waiting, connecting
        /// The connect request awaits its response.
        case attaching
        /// The program's requests wait for SASL and for the check of the server's history.
        case preparing
        case attached, closed
    }

    private var phase = Phase.waiting
    private var isClosing = false
    private var endOutcome = CallOutcome.closed
    private var connection: ServerConnection?
    private var id = SessionID.none
    private var password = SessionPassword.zero
    private var timeoutMilliseconds: Int64
    private var lastZxid: Int64 = 0 { didSet { knownZxid.store(lastZxid, ordering: .relaxed) } }
    /// Whether the connect request omitted `lastZxid`, so that the client must compare it with the server's itself.
    private var checksHistory = false
    private var hasAttached = false
    private var servers: ServerRotation
    private var generator = SystemRandomNumberGenerator()
    /// The time by which the current server must have responded to the connect request.
    private var attemptDeadline = NIODeadline.distantFuture
    private var timer: Scheduled<Void>?
    /// The requests that have not been sent yet.
    private var waiting: Deque<ClientCall> = []
    private var watches: ClientWatches

    private static let connectMillisecondsMax: Int64 = 5_000
    /// The maximum number of unsent requests. Further requests are rejected.
    private static let waitingCountMax = 65_536
    private static let sentCountMax = 4
    private static let closeMilliseconds: Int64 = 1_000
    private static let waitMax = Duration.seconds(365 * 86_400)

    init(
        _ servers: [ServerAddress], chroot: Chroot, options: ZooKeeperClient.Options, isRenewed: Bool,
        keys: WatchedFiles<TLSKeys>?, loop: any EventLoop
    ) {
        (credentials, sasl, readOnlyServers) = (options.credentials, options.sasl, options.readOnlyServers)
        logger = options.logger ?? Logger(label: "aviary", factory: { _ in SwiftLogNoOpLogHandler() })
        askedTimeoutMilliseconds = Int32(clamping: max(options.sessionTimeoutMilliseconds, 1))
        timeoutMilliseconds = Int64(askedTimeoutMilliseconds)
        watches = ClientWatches(chroot: chroot)
        self.keys = keys
        self.servers = ServerRotation(servers, using: &generator)
        self.loop = loop
        (self.isRenewed, isAdmin) = (isRenewed, options.isAdmin)
    }

    // MARK: From any thread

    /// Connects, and keeps reconnecting until the session is closed.
    func start() { loop.execute { self.connect() } }

    /// Sends a request and waits for its outcome, subject to the task's deadline and cancellation.
    func call(_ operation: OpCode, isRead: Bool, _ body: [UInt8]) async -> CallOutcome {
        await limited(isRead: isRead) { number, completion in
            post(ClientCall(number: number, operation: operation, body: body, isRead: isRead, completion: completion))
        }
    }

    /// Queues a request without waiting for its outcome.
    func post(_ call: ClientCall, releasingHeld: Bool = false) {
        if submissions.append(call, releasingHeld: releasingHeld) { loop.execute { self.takeSubmissions() } }
    }

    /// Like `post`, but later requests may overtake this one for a short time. See `CallQueue`.
    func hold(_ call: ClientCall, milliseconds: Int64) {
        guard submissions.hold(call) else { return }
        loop.scheduleTask(in: .milliseconds(milliseconds)) { [number = call.number] in
            self.takeSubmissions { $0.number == number }
        }
    }

    /// Sets a watch by sending `addWatch`, followed by an `exists` request that records the znode's current state.
    /// Returns the watch's number for `unwatch`, and the outcome of the `exists` request.
    func watch(_ path: String, _ scope: WatchScope, _ feed: WatchStream) async -> (number: UInt64, CallOutcome) {
        let watch = callCount.wrappingAdd(1, ordering: .relaxed).newValue
        let outcome = await limited(isRead: true) { number, completion in
            loop.execute { [self] in
                takeSubmissions()
                watches.add(watch, path, scope, feed)
                // Submit immediately, so that two watches on one path reach the server in the order in which they were
                // set.
                submit([
                    setting(of: path, isRead: true),
                    ClientCall(
                        number: number, operation: .exists, body: ClientCall.body(path, watch: false), isRead: true
                    ) { [self] outcome in
                        watches.reconcile(at: path, outcome, isNew: watch)
                        completion(outcome)
                    },
                ])
            }
        }
        return (watch, outcome)
    }

    func unwatch(_ number: UInt64) {
        loop.execute { [self] in
            guard let path = watches.remove(number), phase == .attached else { return }
            let body = ByteBuilder()
            body.append(juteString: path)
            // Watcher type 3 means any type.
            body.append(bigEndian: Int32(3))
            submit([ClientCall(operation: .removeWatches, body: [UInt8](copying: body.bytes))])
        }
    }

    /// Closes the session, and notifies a server if one is reachable.
    ///
    /// - Returns: `unknown` if no server responded. The session then expires after its timeout.
    func close() async -> CallOutcome {
        await withUnsafeContinuation { done in beginClosing { done.resume(returning: $0) } }
    }

    func beginClosing(_ done: @escaping @Sendable (CallOutcome) -> Void) {
        loop.execute { [self] in
            takeSubmissions { _ in true }
            liveness.ending.signal()
            if isClosing || phase == .closed { return done(endOutcome) }
            isClosing = true
            guard id != .none else {
                end(.closed)
                return done(.unknown)
            }
            submit([
                ClientCall(operation: .closeSession, body: []) { [self] outcome in
                    if case .reply = outcome { done(outcome) } else { done(.unknown) }
                    // Mark the client as closed right away. The server closes the connection after `closeSession`,
                    // which would otherwise trigger a reconnect.
                    end(.closed)
                }
            ])
            loop.scheduleTask(in: .milliseconds(Self.closeMilliseconds)) { self.end(.closed) }
        }
    }

    /// Waits for an outcome until the task's deadline, or until a grace period after its cancellation.
    func limited(
        isRead: Bool, _ begin: (UInt64, @escaping @Sendable (CallOutcome) -> Void) -> Void
    ) async -> CallOutcome {
        let number = callCount.wrappingAdd(1, ordering: .relaxed).newValue
        let deadline = CallLimit.deadline
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                begin(number) { continuation.resume(returning: $0) }
                // Start the deadline's timer from the event loop, so that the request has been submitted before the
                // timer can fire and look for it.
                if let deadline { loop.execute { self.giveUp(number, after: deadline - .now) } }
            }
        } onCancel: {
            giveUp(number, after: isRead ? CallLimit.grace : CallLimit.writeGrace)
        }
    }

    private func giveUp(_ number: UInt64, after wait: Duration) {
        let nanoseconds = Int64(min(max(wait, .zero), Self.waitMax) / .nanoseconds(1))
        loop.scheduleTask(in: .nanoseconds(nanoseconds)) { self.giveUp(number) }
    }

    // MARK: Calls

    private func takeSubmissions(releasingIf isDue: (ClientCall) -> Bool = { _ in false }) {
        submit(submissions.take(releasingIf: isDue))
    }

    private func submit(_ calls: [ClientCall]) {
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
    private func giveUp(_ number: UInt64) {
        takeSubmissions { $0.number == number }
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

    private func connect() {
        guard phase == .waiting else { return }
        phase = .connecting
        let server = servers.current
        let limit = servers.attemptMilliseconds(sessionTimeout: timeoutMilliseconds)
        attemptDeadline = .now() + .milliseconds(limit)
        ClientBootstrap(group: loop)
            .channelOption(ChannelOptions.tcpOption(.tcp_nodelay), value: 1)
            .connectTimeout(.milliseconds(min(limit, Self.connectMillisecondsMax)))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let keys = self.keys { try channel.pipeline.syncOperations.dialTLS(keys, host: server.host) }
                    try channel.pipeline.syncOperations.addHandler(FrameHandler(self))
                }
            }
            .connect(host: server.host, port: server.port)
            .whenFailure { [self] error in
                guard phase == .connecting else { return }
                phase = .waiting
                tryAgain(connectionFailureReason(error))
            }
    }

    private func tryAgain(_ reason: String) {
        guard phase == .waiting else { return }
        lastFailure.withLock { $0 = reason }
        keys?.scheduleReload(logger: logger)
        if servers.failureCount % 64 == 0 { logger.warning("connection to \(servers.current) failed: \(reason)") }
        let pause = servers.failed(isTimeout: .now() >= attemptDeadline, using: &generator)
        loop.scheduleTask(in: .milliseconds(pause)) { self.connect() }
    }

    func opened(_ channel: any Channel) {
        guard phase == .connecting else { return channel.close(promise: nil) }
        connection = ServerConnection(channel)
        phase = .attaching
        // A server that is behind `lastZxid` hangs up without a reason, and a wiped one does so forever. After a whole
        // session timeout, omit the zxid, so that the server says whether the session still exists.
        checksHistory = !isAdmin && liveness.overdue >= .milliseconds(timeoutMilliseconds / 3)
        // A read-only server would report a session that it does not know yet as expired.
        let allowsReadOnly = readOnlyServers == .accept || readOnlyServers == .report && id == .none
        connection?.send(
            ConnectRequest(
                protocolVersion: isAdmin ? ConnectRequest.adminProtocolVersion : 0,
                lastZxidSeen: checksHistory ? 0 : lastZxid, timeoutMilliseconds: askedTimeoutMilliseconds, session: id,
                password: password, isReadOnlyAllowed: allowsReadOnly))
        loop.scheduleTask(deadline: attemptDeadline) { [self] in
            if phase == .attaching { lost(channel, "the server did not respond to the connect request") }
        }
    }

    /// Closes the connection, and tries the next server.
    func lost(_ channel: any Channel, _ reason: String) {
        guard connection?.channel === channel, let sent = connection.take()?.pending else { return }
        phase = .waiting
        channel.close(promise: nil)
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
        timer?.cancel()
        timer = loop.scheduleTask(in: .milliseconds(max(timeoutMilliseconds / 12, 1))) { self.passTime() }
        if liveness.overdue >= .zero { liveness.ending.signal() }
        guard let connection, phase != .attaching else { return }
        let now = NIODeadline.now()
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
    func take(frame: RawSpan, on channel: any Channel) -> Bool {
        guard let connection, connection.channel === channel else { return true }
        connection.lastReceivedAt = .now()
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
                    connection.extensions.update(from: body)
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

    private func accepted(_ response: ConnectResponse, on channel: any Channel) {
        guard response.timeoutMilliseconds > 0, response.session != .none else { return expired() }
        let isReadOnly = response.isReadOnly == true
        readOnlyServer.withLock { $0 = isReadOnly ? "\(servers.current)" : nil }
        if isReadOnly, readOnlyServers != .accept { return lost(channel, "the server is in read-only mode") }
        if response.protocolVersion == ConnectRequest.adminProtocolVersion { connection?.extensions = .admin }
        let isNew = id != response.session
        (id, password) = (response.session, response.password)
        timeoutMilliseconds = Int64(response.timeoutMilliseconds)
        (phase, attemptDeadline) = (.preparing, .distantFuture)
        // Restart the timer, because the granted timeout may be much shorter than the requested one.
        passTime()
        // Authentication is per connection, so it is repeated after every reconnect.
        connection?.send(credentials: credentials)
        guard let sasl else { return checkHistory(isNew: isNew, on: channel) }
        let login = SASLLogin(loop: loop) { [self] step in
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
    private func checkHistory(isNew: Bool, on channel: any Channel) {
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
        (phase, hasAttached) = (.attached, true)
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
        (id, password) = (.none, .zero)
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
        timer.take()?.cancel()
        let (last, unsent) = (connection.take(), waiting)
        waiting.removeAll()
        for (_, _, call) in last?.pending ?? [] { call.completion?(call.isRead ? outcome : .unknown) }
        for call in unsent { call.completion?(outcome) }
        watches.end()
        last?.channel.close(promise: nil)
    }
}
