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
/// - Requests are sent in the order in which they were made. Each reply belongs to the oldest unanswered request.
/// - A write is sent only once. If the connection is lost before the reply, its outcome is unknown.
/// - A watch event is delivered before any reply that reflects the same change, in the order that the server sends
///   them.
/// - `isOpen` becomes false before a server can expire the session. A server expires a session after receiving nothing
///   for the timeout. Only a reply proves that a request was received, so the client measures from the time at which it
///   *sent* the last answered request.
// Sendable because only the event loop accesses the properties after `submissions`. The others synchronize themselves.
final class ClientSession: @unchecked Sendable {
    private let loop: any EventLoop
    private let servers: [ServerAddress]
    private let logger: Logger
    private let askedTimeoutMilliseconds: Int32
    /// Whether to open a new session when this one expires.
    private let isRenewed: Bool
    private let credentials: [(scheme: String, secret: String)]
    private let keys: WatchedFiles<TLSKeys>?
    /// The reason why the last connection failed or was lost.
    let lastFailure = Mutex<String?>(nil)
    private let callCount = Atomic<UInt64>(0)
    private let endings = Mutex(SessionEnding())
    /// The time, in `NIODeadline` nanoseconds, until which no server can have expired the session.
    private let safeUntil = Atomic<Int64>(.max)
    let knownZxid = Atomic<Int64>(0)
    private let submissions = Mutex<[ClientCall]>([])

    private enum Phase: Equatable {
        case waiting, connecting, attaching, attached, closed
    }

    private var phase = Phase.waiting
    private var isClosing = false
    private var endOutcome = CallOutcome.closed
    private var channel: (any Channel)?
    private var id = SessionID.none
    private var password = SessionPassword.zero
    private var timeoutMilliseconds: Int64
    private var lastZxid: Int64 = 0
    private var nextXid: Int32 = 1
    private var nextServer: Int
    private var failureCount = 0
    /// The requests that await a reply, in the order sent.
    private var pending: Deque<(xid: Int32, sentAt: NIODeadline, call: ClientCall)> = []
    /// The requests that have not been sent yet.
    private var waiting: Deque<ClientCall> = []
    /// The time at which data was last received on this connection.
    private var lastReceivedAt = NIODeadline.now()
    private var sentAt = NIODeadline.now()
    /// The send times of the unanswered pings.
    private var pings: Deque<NIODeadline> = []
    private var watches = ClientWatches()
    private let frames = ByteBuilder(capacity: 4_096)

    private static let connectSecondsMax: Int64 = 5
    private static let pauseMillisecondsMax: Int64 = 1_000
    /// The maximum number of unsent requests. Further requests are rejected.
    private static let waitingCountMax = 65_536
    private static let sentCountMax = 4
    private static let closeMilliseconds: Int64 = 1_000
    private static let waitMax = Duration.seconds(365 * 86_400)

    init(
        _ servers: [ServerAddress], timeoutMilliseconds: Int, isRenewed: Bool,
        credentials: [(scheme: String, secret: String)] = [], keys: WatchedFiles<TLSKeys>? = nil, loop: any EventLoop,
        logger: Logger
    ) {
        self.credentials = credentials
        self.keys = keys
        self.servers = servers
        self.loop = loop
        self.logger = logger
        self.isRenewed = isRenewed
        askedTimeoutMilliseconds = Int32(clamping: max(timeoutMilliseconds, 1))
        self.timeoutMilliseconds = Int64(askedTimeoutMilliseconds)
        var generator = SystemRandomNumberGenerator()
        nextServer = Int.random(in: 0..<max(servers.count, 1), using: &generator)
    }

    // MARK: From any thread

    var ending: SessionEnding { endings.withLock { $0 } }

    /// Whether the session is known to be alive. This compares the clock with `safeUntil` instead of relying on
    /// `ending` alone, because a program that was suspended may call this before the timer that signals `ending` has
    /// fired.
    var isOpen: Bool {
        !ending.isOver && Int64(NIODeadline.now().uptimeNanoseconds) < safeUntil.load(ordering: .relaxed)
    }

    /// Connects, and keeps reconnecting until the session is closed.
    func start() {
        loop.execute { [self] in
            connect()
            passTime()
        }
    }

    /// Sends a request and waits for its outcome, subject to the task's deadline and cancellation.
    func call(_ operation: OpCode, isRead: Bool, _ body: [UInt8]) async -> CallOutcome {
        await limited(isRead: isRead) { number, completion in
            let call = ClientCall(
                number: number, operation: operation, body: body, isRead: isRead, completion: completion)
            let isFirst = submissions.withLock { list in
                list.append(call)
                return list.count == 1
            }
            if isFirst { loop.execute { self.takeSubmissions() } }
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
            takeSubmissions()
            ending.signal()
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
    private func limited(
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

    private func takeSubmissions() {
        let calls = submissions.withLock { list in
            defer { list = [] }
            return list
        }
        submit(calls)
    }

    private func submit(_ calls: [ClientCall]) {
        if phase == .attached, waiting.isEmpty { return send(calls) }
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

    private func send(_ calls: some Collection<ClientCall>) {
        guard let channel, !calls.isEmpty else { return }
        let now = NIODeadline.now()
        frames.removeAll()
        for var call in calls {
            call.sentCount += 1
            frames.append(bigEndian: Int32(truncatingIfNeeded: RequestHeader.byteCount + call.body.count))
            frames.append(bigEndian: nextXid)
            frames.append(bigEndian: call.operation.rawValue)
            frames.append(call.body.span.bytes)
            // Only reads are resent, so a write's body can be freed.
            if !call.isRead { call.body = [] }
            pending.append((nextXid, now, call))
            nextXid = nextXid == .max ? 1 : nextXid + 1
        }
        write(to: channel)
    }

    private func write(to channel: any Channel) {
        sentAt = .now()
        var buffer = channel.allocator.buffer(capacity: frames.count)
        let frames = frames
        _ = frames.bytes.withUnsafeBytes { buffer.writeBytes($0) }
        channel.writeAndFlush(buffer, promise: nil)
    }

    /// Completes a request whose caller has timed out or was cancelled.
    private func giveUp(_ number: UInt64) {
        takeSubmissions()
        if let index = waiting.firstIndex(where: { $0.number == number }) {
            waiting.remove(at: index).completion?(.givenUp)
        } else if let index = pending.firstIndex(where: { $0.call.number == number }) {
            let completion = pending[index].call.completion
            pending[index].call.completion = nil
            completion?(pending[index].call.isRead ? .givenUp : .unknown)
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
        let server = servers[nextServer]
        nextServer = (nextServer + 1) % servers.count
        ClientBootstrap(group: loop)
            .channelOption(ChannelOptions.socketOption(.tcp_nodelay), value: 1)
            .connectTimeout(.seconds(min(Self.connectSecondsMax, max(timeoutMilliseconds / 3_000, 1))))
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
                tryAgain(server, connectionFailureReason(error))
            }
    }

    private func tryAgain(_ server: ServerAddress?, _ reason: String) {
        guard phase == .waiting else { return }
        failureCount += 1
        lastFailure.withLock { $0 = reason }
        keys?.scheduleReload(logger: logger)
        let name = server.map { "\($0)" } ?? "a server"
        if failureCount == 1 || failureCount % 64 == 0 { logger.warning("connection to \(name) failed: \(reason)") }
        // Try each server once without delay, then back off exponentially with jitter.
        var pause: Int64 = 0
        if failureCount % servers.count == 0 {
            var generator = SystemRandomNumberGenerator()
            let longest = min(Self.pauseMillisecondsMax, 20 << Int64(min(failureCount / servers.count, 8)))
            pause = Int64.random(in: longest / 2...longest, using: &generator)
        }
        loop.scheduleTask(in: .milliseconds(pause)) { self.connect() }
    }

    func opened(_ channel: any Channel) {
        guard phase == .connecting else { return channel.close(promise: nil) }
        self.channel = channel
        phase = .attaching
        lastReceivedAt = .now()
        let request = ConnectRequest(
            lastZxidSeen: lastZxid, timeoutMilliseconds: askedTimeoutMilliseconds, session: id, password: password)
        frames.removeAll()
        frames.append(bigEndian: Int32(0))
        request.encode(into: frames)
        frames.overwrite(at: 0, bigEndian: Int32(truncatingIfNeeded: frames.count - FrameLength.byteCount))
        write(to: channel)
    }

    func lost(_ channel: any Channel, _ reason: String) {
        guard self.channel === channel else { return }
        self.channel = nil
        pings.removeAll()
        guard phase != .closed else { return }
        phase = .waiting
        // Reads are resent to the next server, ahead of the unsent requests. The outcome of writes is unknown.
        let sent = pending
        pending.removeAll()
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
        tryAgain(nil, reason)
    }

    /// Sends pings and detects timeouts. Runs twelve times per negotiated session timeout.
    private func passTime() {
        guard phase != .closed else { return }
        loop.scheduleTask(in: .milliseconds(max(timeoutMilliseconds / 12, 1))) { self.passTime() }
        let now = NIODeadline.now()
        if Int64(now.uptimeNanoseconds) >= safeUntil.load(ordering: .relaxed) { ending.signal() }
        guard let channel else { return }
        func isOver(_ start: NIODeadline, twelfths: Int64) -> Bool {
            (now - start).nanoseconds / 1_000 * 12 >= timeoutMilliseconds * 1_000 * twelfths
        }
        if isOver(lastReceivedAt, twelfths: 8) { return channel.close(promise: nil) }
        guard phase == .attached, isOver(sentAt, twelfths: 3) || isOver(lastReceivedAt, twelfths: 3) else { return }
        pings.append(now)
        frames.removeAll()
        frames.append(bigEndian: Int32(truncatingIfNeeded: RequestHeader.byteCount))
        frames.append(bigEndian: SpecialXid.ping)
        frames.append(bigEndian: OpCode.ping.rawValue)
        write(to: channel)
    }

    /// Records that a server answered the request that was sent at `sentAt`. The session was alive at that time, so
    /// `isOpen` may stay true until two thirds of the session timeout after it.
    private func confirm(_ sentAt: NIODeadline) {
        let until = sentAt + .milliseconds(timeoutMilliseconds * 2 / 3)
        let nanoseconds = Int64(until.uptimeNanoseconds)
        let known = safeUntil.load(ordering: .relaxed)
        if known == .max || nanoseconds > known { safeUntil.store(nanoseconds, ordering: .relaxed) }
        // If the session was reported as possibly ended but has now proved to be alive, make `isOpen` true again. A
        // `SessionEnding` fires only once, so replace it. Tasks that were waiting on the old one still see that it
        // fired.
        guard isRenewed, !isClosing, until > .now() else { return }
        endings.withLock { if $0.isOver { $0 = SessionEnding() } }
    }

    // MARK: What the server sends

    /// Processes one frame from the server.
    ///
    /// - Returns: false if the frame is malformed or unexpected.
    func take(frame: RawSpan, on channel: any Channel) -> Bool {
        guard self.channel === channel else { return true }
        lastReceivedAt = .now()
        var reader = JuteReader(frame)
        do throws(JuteError) {
            if phase == .attaching {
                attached(try ConnectResponse(from: &reader))
                return true
            }
            let header = try ReplyHeader(from: &reader)
            if header.zxid > lastZxid {
                lastZxid = header.zxid
                knownZxid.store(lastZxid, ordering: .relaxed)
            }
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
            case SpecialXid.ping: if let sentAt = pings.popFirst() { confirm(sentAt) }
            default:
                guard pending.first?.xid == header.xid, let (_, sentAt, call) = pending.popFirst() else { return false }
                confirm(sentAt)
                call.completion?(.reply(header.error, ResultBody(copying: body), zxid: header.zxid))
            }
            return true
        } catch {
            return false
        }
    }

    private func attached(_ response: ConnectResponse) {
        guard response.timeoutMilliseconds > 0, response.session != .none else { return expired() }
        failureCount = 0
        let isNew = id != response.session
        (id, password) = (response.session, response.password)
        timeoutMilliseconds = Int64(response.timeoutMilliseconds)
        phase = .attached
        logger.debug("session \(isNew ? "opened" : "reattached") session=\(String(id.rawValue, radix: 16))")
        if isNew { safeUntil.store(.max, ordering: .relaxed) }
        confirm(sentAt)
        sendCredentials()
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
        send(first + calls)
    }

    /// Sends the credentials. Authentication is per connection, so this runs after every reconnect.
    private func sendCredentials() {
        guard let channel, !credentials.isEmpty else { return }
        frames.removeAll()
        for (scheme, secret) in credentials {
            let start = frames.count
            frames.append(bigEndian: Int32(0))
            frames.append(bigEndian: SpecialXid.auth)
            frames.append(bigEndian: OpCode.auth.rawValue)
            frames.append(authPacket: scheme, credentials: secret)
            frames.overwrite(
                at: start, bigEndian: Int32(truncatingIfNeeded: frames.count - start - FrameLength.byteCount))
        }
        write(to: channel)
    }

    private func expired() {
        logger.warning("session expired session=\(String(id.rawValue, radix: 16))")
        ending.signal()
        guard isRenewed else { return end(.sessionOver) }
        (id, password) = (.none, .zero)
        let calls = waiting
        waiting = calls.filter(\.isRead)
        for call in calls where !call.isRead { call.completion?(.sessionOver) }
        channel?.close(promise: nil)
    }

    private func end(_ outcome: CallOutcome) {
        guard phase != .closed else { return }
        phase = .closed
        endOutcome = outcome
        ending.signal()
        let (sent, unsent) = (pending, waiting)
        pending.removeAll()
        waiting.removeAll()
        for (_, _, call) in sent { call.completion?(call.isRead ? outcome : .unknown) }
        for call in unsent { call.completion?(outcome) }
        watches.end()
        channel?.close(promise: nil)
    }
}
