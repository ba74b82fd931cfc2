internal import CoreTypes
internal import ZooKeeperWire

/// One transaction's ticket in the `TicketQueue`. The servers hold back the writes that conflict with it.
///
/// Priority is advisory, so failed requests are ignored. The transaction's own requests report a lasting cause.
struct RemotePriority {
    private let session: ClientSession
    private let path: String
    /// Nil without a ticket.
    private var renewal: ContinuousClock.Instant?
    /// The client cannot see whether its ticket is spent or still queued, so it keeps each one longer than the last.
    private var lifetime = TicketQueue.hold

    private static let lifetimeMax = TicketQueue.hold * 16

    init(_ session: ClientSession, path: String) { (self.session, self.path) = (session, path) }

    /// A client uses one path for all its tickets, so that lost deletes cannot fill the queue.
    static func makePath() -> String {
        var generator = SystemRandomNumberGenerator()
        return "\(TicketQueue.parent)/\(TicketQueue.prefix)\(String(generator.next(), radix: 16))"
    }

    /// Takes a ticket, or replaces an old one. The caller must then call `release`. The chroot does not apply.
    mutating func request(claiming claim: [UInt8]) {
        if let renewal, .now < renewal { return }
        release()
        post(.create) { $0.append(createRequest: path, data: claim, acl: TicketQueue.acl, mode: .ephemeral) }
        renewal = .now + lifetime
        lifetime = min(lifetime * 2, Self.lifetimeMax)
    }

    func release() {
        if renewal != nil { post(.delete) { $0.append(deleteRequest: path, version: -1) } }
    }

    private func post(_ operation: OpCode, _ fill: (ByteBuilder) -> Void) {
        let bytes = ByteBuilder()
        fill(bytes)
        session.post(ClientCall(operation: operation, body: [UInt8](copying: bytes.bytes)) { _ in })
    }
}
