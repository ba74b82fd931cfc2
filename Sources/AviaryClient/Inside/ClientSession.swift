internal import AviaryCommon
internal import CoreTypes
internal import DequeModule
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import Synchronization
internal import TLS
internal import ZooKeeperWire

/// A session at one of several servers: it is attached again, at the next one, when a connection ends.
///
/// Invariants:
/// - requests are sent in the order in which they were made, and replies are those of the oldest that has none;
/// - a write is sent once: if its connection ends before the reply, nobody knows whether it was done;
/// - events come before any reply that shows what they tell of, as the server sends them;
/// - `isOpen` is false before a server may end the session. It ends it when it has heard nothing for the timeout; what it has
///   heard is what it answered, so silence counts from the moment when the last request was *sent* that has an answer.
// Sendable because everything below `submissions` is touched on the event loop alone; what is above it guards itself.
final class ClientSession: @unchecked Sendable {
    private let loop: any EventLoop
    private let servers: [ServerAddress]
    private let logger: Logger
    private let askedTimeoutMilliseconds: Int32
    /// Another session takes its place when it has expired.
    private let isRenewed: Bool
    private let credentials: [(scheme: String, secret: String)]
    private let keys: WatchedFiles<TLSKeys>?
    /// Why the last connection ended, or was not made.
    let lastFailure = Mutex<String?>(nil)
    private let callCount = Atomic<UInt64>(0)
    private let endings = Mutex(SessionEnding())
    /// Nanoseconds of `NIODeadline` until when no server can have ended the session.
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
    /// Sent, in this order.
    private var pending: Deque<(xid: Int32, sentAt: NIODeadline, call: ClientCall)> = []
    /// To be sent.
    private var waiting: Deque<ClientCall> = []
    /// When a server last sent anything, on this connection.
    private var heardAt = NIODeadline.now()
    private var sentAt = NIODeadline.now()
    /// When those were sent that have no answer.
    private var pings: Deque<NIODeadline> = []
    private var watches = ClientWatches()
    private let frames = ByteBuilder(capacity: 4_096)

    private static let connectSecondsMax: Int64 = 5
    private static let pauseMillisecondsMax: Int64 = 1_000
    /// So many may wait before more are refused.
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

    /// The clock is asked too: a program that was suspended may ask before its timers run.
    var isOpen: Bool {
        !ending.isOver && Int64(NIODeadline.now().uptimeNanoseconds) < safeUntil.load(ordering: .relaxed)
    }

    /// Connects, and goes on doing so until it is closed.
    func start() {
        loop.execute { [self] in
            connect()
            passTime()
        }
    }

    /// Sends a request and waits for what becomes of it, no longer than the task has time.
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

    /// Sets a watch; the outcome is that of looking whether the znode is there, behind it.
    func watch(_ path: String, _ scope: WatchScope, _ feed: WatchStream) async -> (number: UInt64, CallOutcome) {
        let watch = callCount.wrappingAdd(1, ordering: .relaxed).newValue
        let outcome = await limited(isRead: true) { number, completion in
            loop.execute { [self] in
                takeSubmissions()
                watches.add(watch, path, scope, feed)
                // Sent at once, so that of two for one path the one is sent last that was asked for last.
                submit([
                    setting(of: path, isRead: true),
                    ClientCall(
                        number: number, operation: .exists, body: ClientCall.body(path, watch: false), isRead: true
                    ) { [self] outcome in
                        watches.looked(at: path, outcome, isNew: watch)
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
            // Of any kind.
            body.append(bigEndian: Int32(3))
            submit([ClientCall(operation: .removeWatches, body: [UInt8](copying: body.bytes))])
        }
    }

    /// Ends the session, and tells a server if one is there.
    ///
    /// - Returns: `unknown` if none has answered: the session ends by its timeout.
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
                    // Before the server closes the connection, which would be made anew.
                    end(.closed)
                }
            ])
            loop.scheduleTask(in: .milliseconds(Self.closeMilliseconds)) { self.end(.closed) }
        }
    }

    /// Waits for an outcome until the deadline of the task, or a moment after its cancellation.
    private func limited(
        isRead: Bool, _ begin: (UInt64, @escaping @Sendable (CallOutcome) -> Void) -> Void
    ) async -> CallOutcome {
        let number = callCount.wrappingAdd(1, ordering: .relaxed).newValue
        let deadline = CallLimit.deadline
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                begin(number) { continuation.resume(returning: $0) }
                // From the loop, so that it comes behind the request.
                if let deadline { loop.execute { self.giveUp(number, after: deadline - .now) } }
            }
        } onCancel: {
            giveUp(number, after: isRead ? CallLimit.grace : CallLimit.graceOfWrites)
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
            // Only what is sent again needs its body.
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

    /// Nobody waits for it any more.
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

    /// Asks for the watches of a path, in the kind that they need now.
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
                tryAgain(server, "\(error)")
            }
    }

    private func tryAgain(_ server: ServerAddress?, _ reason: String) {
        guard phase == .waiting else { return }
        failureCount += 1
        lastFailure.withLock { $0 = reason }
        keys?.lookSoon(logger: logger)
        let name = server.map { "\($0)" } ?? "a server"
        if failureCount == 1 || failureCount % 64 == 0 { logger.warning("no connection with \(name): \(reason)") }
        // All servers are tried at once, then again after a pause that grows.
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
        heardAt = .now()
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
        // Reads go to the next server, before what waits; of writes nobody knows.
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

    /// Looks at the clock twelve times in a timeout, whatever a server has made of that.
    private func passTime() {
        guard phase != .closed else { return }
        loop.scheduleTask(in: .milliseconds(max(timeoutMilliseconds / 12, 1))) { self.passTime() }
        let now = NIODeadline.now()
        if Int64(now.uptimeNanoseconds) >= safeUntil.load(ordering: .relaxed) { ending.signal() }
        guard let channel else { return }
        func isOver(_ start: NIODeadline, twelfths: Int64) -> Bool {
            (now - start).nanoseconds / 1_000 * 12 >= timeoutMilliseconds * 1_000 * twelfths
        }
        if isOver(heardAt, twelfths: 8) { return channel.close(promise: nil) }
        guard phase == .attached, isOver(sentAt, twelfths: 3) || isOver(heardAt, twelfths: 3) else { return }
        pings.append(now)
        frames.removeAll()
        frames.append(bigEndian: Int32(truncatingIfNeeded: RequestHeader.byteCount))
        frames.append(bigEndian: SpecialXid.ping)
        frames.append(bigEndian: OpCode.ping.rawValue)
        write(to: channel)
    }

    /// A server has answered what was sent then.
    private func confirm(_ sentAt: NIODeadline) {
        let until = sentAt + .milliseconds(timeoutMilliseconds * 2 / 3)
        let nanoseconds = Int64(until.uptimeNanoseconds)
        let known = safeUntil.load(ordering: .relaxed)
        if known == .max || nanoseconds > known { safeUntil.store(nanoseconds, ordering: .relaxed) }
        // Who relied on the session was told, and stays told. The client itself goes on.
        guard isRenewed, !isClosing, until > .now() else { return }
        endings.withLock { if $0.isOver { $0 = SessionEnding() } }
    }

    // MARK: What the server sends

    /// - Returns: false if it makes no sense.
    func take(frame: RawSpan, on channel: any Channel) -> Bool {
        guard self.channel === channel else { return true }
        heardAt = .now()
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
                // ZooKeeper before 3.9 does not say by which command.
                watches.fire(type, path, zxid: header.zxid > 0 ? header.zxid : nil, atLeast: lastZxid)
            case SpecialXid.auth where header.error != .ok:
                logger.error("the server does not take the credentials")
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
        logger.debug("session \(String(id.rawValue, radix: 16)) is \(isNew ? "open" : "attached again")")
        if isNew { safeUntil.store(.max, ordering: .relaxed) }
        confirm(sentAt)
        proveIdentities()
        let calls = waiting
        waiting.removeAll()
        var first: [ClientCall] = []
        for path in watches.connectionChanged() {
            first.append(setting(of: path, isRead: false))
            first.append(
                ClientCall(operation: .exists, body: ClientCall.body(path, watch: false)) { [self] outcome in
                    watches.looked(at: path, outcome)
                })
        }
        send(first + calls)
    }

    /// A connection knows nothing of the last one's.
    private func proveIdentities() {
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
        logger.warning("session \(String(id.rawValue, radix: 16)) has expired")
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
