internal import CoreTypes
internal import ReplicaEngine
internal import ZooKeeperWire

/// Applies the rate limits to one connection, and holds back its writes while the audit log is behind.
///
/// A request over a limit stays in the input buffer, as if it had arrived later. It takes its tokens at once, so the
/// connections that share an allowance proceed in turn. The server keeps reading meanwhile, and answers the pings that
/// follow the request early. Clients match the reply to a ping by its xid, not by its position.
///
/// A request counts as contact with the client when it arrives, not when it runs. The backlog can hold more than the
/// socket buffers do, so the server soon reaches the end of a stopped client's input.
final class ConnectionThrottle {
    enum Verdict {
        case proceed, wait
        /// The frame is a ping that was answered early, or the connection has closed.
        case skip
    }

    private let limits: RateLimits
    private var allowances: [RateLimits.Allowance] = []
    /// The number of the connection's identities when `allowances` was filled.
    private var identityCount: Int?
    /// The first request in the buffer, if it has taken its tokens and waits.
    private var waiting: (until: Int64, byteCount: Int)?
    /// The leading bytes of the buffer in which all pings have been answered.
    private(set) var scannedByteCount = 0
    private var lastPingReplyAt: Int64 = 0
    private var waitingSince: Int64 = 0
    /// When the earliest timer fires that wakes the connection.
    private var alarm: Int64?
    private var isClosed = false
    /// Whether so much input waits that the server must stop reading.
    private(set) var isFull = false

    /// Whether complete requests wait. `RateLimits` counts such connections.
    private var hasBacklog = false {
        didSet { if hasBacklog != oldValue { limits.backlogCount += hasBacklog ? 1 : -1 } }
    }

    /// The connections with a backlog share a total, within these bounds for each. The server reads again once three
    /// quarters of a share have run, because a smaller read could come from the socket buffers of a stopped client.
    private static let backlogByteCountMin = 1 << 20
    private static let backlogByteCountMax = 16 << 20
    private static let headerByteCount = FrameLength.byteCount + RequestHeader.byteCount

    /// How often a write that waits for the audit log tries again.
    private static let auditRetryNanoseconds: Int64 = 10_000_000

    init(_ limits: RateLimits) { self.limits = limits }

    var isAlarmSet: Bool { alarm != nil }

    /// Whether the `getData` requests after an admitted one need no admission of their own.
    var allowsRuns: Bool { limits.isEmpty && scannedByteCount == 0 }

    /// Decides on the first frame of the connection's input, which is complete and has `byteCount` bytes. After `wait`,
    /// a timer ends `Wait.throttle`. Otherwise the caller must consume exactly that frame.
    func admit(frameOf byteCount: Int, in input: RawSpan, _ connection: Connection) -> Verdict {
        guard connection.phase == .served, byteCount >= Self.headerByteCount else { return .proceed }
        let operation = Self.operation(at: 0, in: input)
        let isExempt = operation == .ping || operation == .closeSession || operation == .auth || operation == .sasl
        if !isExempt {
            guard !isClosed else { return .wait }
            if scannedByteCount > 0, connection.lease?.isExhausted(at: connection.gateway.nowTick) == true {
                connection.cutOff(
                    "its backlog behind a rate limit or the audit log is older than the session timeout; send fewer requests at once"
                )
                return .skip
            }
            let until = waiting?.until ?? reserve(byteCount, connection)
            let gateway = connection.gateway
            let awaitsAudit =
                gateway.settings.isAudited && operation.isWrite && gateway.host.isAuditBehind
            guard until <= gateway.now, !awaitsAudit else {
                if waiting == nil { waitingSince = gateway.now }
                waiting = (until, byteCount)
                // A request that fits the backlog must not use up the memory that other clients' large requests need.
                if byteCount <= Self.backlogByteCountMin { gateway.largeFrames.release(&connection.intake) }
                wait(until: until > gateway.now ? until : gateway.now + Self.auditRetryNanoseconds, input, connection)
                return .wait
            }
        }
        waiting = nil
        let wasScanned = scannedByteCount > 0
        scannedByteCount = max(scannedByteCount - byteCount, 0)
        noteBacklog(byteCount: input.byteCount - byteCount, connection)
        return operation == .ping && wasScanned ? .skip : .proceed
    }

    /// Charges the bytes of a reply, which delays later requests.
    func charge(byteCount: Int, at now: Int64) {
        for allowance in allowances { allowance.bytes.take(byteCount, at: now) }
    }

    /// Called after the limits have changed. A waiting request takes its tokens again.
    func forgetAllowances() { (allowances, identityCount, waiting) = ([], nil, nil) }

    /// Returns the tokens of a request that will never run, and releases the allowances.
    func close(at now: Int64) {
        (isClosed, hasBacklog) = (true, false)
        for allowance in exchange(&allowances, with: []) {
            if let waiting {
                allowance.requests.take(-1, at: now)
                allowance.bytes.take(-waiting.byteCount, at: now)
            }
            limits.release(allowance, at: now)
        }
    }

    private static func operation(at offset: Int, in input: RawSpan) -> OpCode {
        OpCode(rawValue: input.integer(bigEndianAt: offset + headerByteCount - 4, Int32.self))
    }

    /// Takes the tokens for a request, and returns when it may run.
    private func reserve(_ byteCount: Int, _ connection: Connection) -> Int64 {
        if identityCount != connection.identities.proven.count { findAllowances(connection) }
        let now = connection.gateway.now
        var until = now
        for allowance in allowances {
            until = max(until, allowance.requests.readyAt, allowance.bytes.readyAt)
            allowance.requests.take(1, at: now)
            allowance.bytes.take(byteCount, at: now)
        }
        if until > now { connection.gateway.log.rateLimited(connection) }
        return until
    }

    private func findAllowances(_ connection: Connection) {
        let identities = connection.identities.proven
        identityCount = identities.count
        // A digest identity includes the hash of its password, so a client cannot use up another user's allowance.
        var keys = identities.map { identity in
            let bytes = identity.scheme + [0] + identity.id
            return RateLimits.Key(scope: .user, name: connection.gateway.host.digest(of: bytes))
        }
        keys.append(RateLimits.Key(scope: .address, name: connection.identities.address))
        keys.append(RateLimits.Key(scope: .session, name: Array(hexadecimal(connection.session).utf8)))
        if identities.contains(.init("super", "")) { keys = [] }
        for former in exchange(&allowances, with: keys.compactMap(limits.acquire)) {
            limits.release(former, at: connection.gateway.now)
        }
    }

    private func wait(until: Int64, _ input: RawSpan, _ connection: Connection) {
        let (gateway, period) = (connection.gateway, Int64(connection.timeoutMilliseconds) * 1_000_000 / 12)
        if lastPingReplyAt == 0 { lastPingReplyAt = gateway.now }
        answerPings(in: input, connection)
        noteBacklog(byteCount: input.byteCount, connection)
        // A client that keeps sending requests sends no pings, but gives up on a silent server. The zxid -1 marks the
        // reply as unsolicited.
        let dueAt = isFull ? lastPingReplyAt + period : max(lastPingReplyAt, waitingSince) + 5 * period
        if gateway.now >= dueAt { replyToPing(zxid: -1, connection) }
        let time = gateway.now + max(min(until - gateway.now, period), 1_000_000)
        guard time < alarm ?? .max else { return }
        alarm = time
        gateway.host.schedule(atNanoseconds: time) { [self] in
            guard alarm == time else { return }
            alarm = nil
            gateway.noteTime()
            gateway.scheduler.wake(connection, from: .throttle)
        }
    }

    private func noteBacklog(byteCount: Int, _ connection: Connection) {
        hasBacklog = scannedByteCount > 0 && !isClosed
        guard hasBacklog else { return isFull = false }
        let share = connection.gateway.settings.totalBacklogByteCount / limits.backlogCount
        let most = min(max(share, Self.backlogByteCountMin), Self.backlogByteCountMax)
        isFull = byteCount >= (isFull ? most / 4 : most)
    }

    private func answerPings(in input: RawSpan, _ connection: Connection) {
        let (gateway, start) = (connection.gateway, scannedByteCount)
        while input.byteCount - scannedByteCount >= Self.headerByteCount {
            let byteCount = FrameLength.byteCount + Int(input.integer(bigEndianAt: scannedByteCount, Int32.self))
            // An invalid frame is reported when it becomes the first one.
            guard byteCount >= Self.headerByteCount, byteCount <= input.byteCount - scannedByteCount else { break }
            if Self.operation(at: scannedByteCount, in: input) == .ping {
                connection.statistics.received += 1
                gateway.statistics.received += 1
                replyToPing(zxid: connection.engine.appliedWireZxid, connection)
            }
            scannedByteCount += byteCount
        }
        guard scannedByteCount > start else { return }
        connection.heardFromClient()
    }

    private func replyToPing(zxid: Int64, _ connection: Connection) {
        lastPingReplyAt = connection.gateway.now
        connection.reply(.ping, xid: SpecialXid.ping, zxid: zxid, body: RawSpan(), receivedAt: lastPingReplyAt)
    }
}
