internal import AviaryCommon
internal import CoreTypes
internal import DequeModule
internal import NIOCore
internal import ZooKeeperWire

/// One connection to a server: encodes the requests, and remembers those that await a reply.
///
/// Thread: the event loop.
final class ServerConnection {
    let channel: any ServerChannel
    private let runtime: any ClientRuntime
    /// The time at which the connect request was sent.
    let openedAt: NIODeadline
    var lastReceivedAt: NIODeadline
    private(set) var lastSentAt: NIODeadline
    private(set) var lastPingAt = NIODeadline.distantPast
    /// The requests that await a reply, in the order sent.
    var pending: Deque<(xid: Int32, sentAt: NIODeadline, call: ClientCall)> = []
    /// The send times of the unanswered pings.
    var pings: Deque<NIODeadline> = []
    var extensions = KnownExtensions()
    private var nextXid: Int32 = 1
    private let frames = ByteBuilder(capacity: 4_096)

    init(_ channel: any ServerChannel, runtime: any ClientRuntime) {
        self.channel = channel
        self.runtime = runtime
        openedAt = runtime.now
        lastReceivedAt = openedAt
        lastSentAt = openedAt
    }

    func send(_ request: ConnectRequest) {
        appendFrame { request.encode(into: frames) }
        flush()
    }

    func send(_ calls: [ClientCall]) {
        let now = runtime.now
        for var call in calls {
            let isSupported = extensions.supports(call.operation, at: now)
            guard isSupported != false else {
                call.completion?(.reply(.unimplemented, ResultBody(copying: RawSpan()), zxid: 0))
                continue
            }
            call.awaitsProbe = isSupported == nil
            let body = call.awaitsProbe ? KnownExtensions.probe : call.body
            appendRequest(nextXid, call.awaitsProbe ? .getData : call.operation) { frames.append(body.span.bytes) }
            if !call.awaitsProbe {
                call.sentCount += 1
                // Only reads are resent, so a write's body can be freed.
                if !call.isRead { call.body = [] }
            }
            pending.append((nextXid, now, call))
            nextXid = nextXid == .max ? 1 : nextXid + 1
        }
        flush()
    }

    func send(credentials: [(scheme: String, secret: String)]) {
        for (scheme, secret) in credentials {
            appendRequest(SpecialXid.auth, .auth) { frames.append(authPacket: scheme, credentials: secret) }
        }
        flush()
    }

    func ping() {
        lastPingAt = runtime.now
        pings.append(lastPingAt)
        appendRequest(SpecialXid.ping, .ping) {}
        flush()
    }

    private func appendRequest(_ xid: Int32, _ operation: OpCode, body: () -> Void) {
        appendFrame {
            frames.append(bigEndian: xid)
            frames.append(bigEndian: operation.rawValue)
            body()
        }
    }

    private func appendFrame(_ fill: () -> Void) {
        let start = frames.count
        frames.append(bigEndian: Int32(0))
        fill()
        frames.overwrite(at: start, bigEndian: Int32(truncatingIfNeeded: frames.count - start - FrameLength.byteCount))
    }

    private func flush() {
        let frames = frames
        guard frames.count > 0 else { return }
        lastSentAt = runtime.now
        channel.write(emptying: frames)
    }
}
