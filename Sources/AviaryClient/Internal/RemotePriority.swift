internal import AviaryCommon
internal import CoreTypes
internal import Synchronization
internal import ZooKeeperWire

/// A client's part in the `TicketQueue`. Only the holder of the client's transaction lock uses it.
///
/// Priority is advisory, so failed requests are ignored. The transaction's own requests report a lasting cause.
final class RemotePriority: Sendable {
    private let path: String
    private let queue = Mutex(TicketQueue())

    private static let pollInterval = Duration.milliseconds(5)

    init() {
        var generator = SystemRandomNumberGenerator()
        path = "\(TicketQueue.parent)/\(TicketQueue.prefix)\(String(generator.next(), radix: 16))"
    }

    /// Returns at once if no other transaction has priority, and otherwise when the priority changes hands.
    ///
    /// - Parameter claim: if not nil, takes a ticket with this data first. The caller must then call `release`.
    func wait(claiming claim: [UInt8]?, _ session: ClientSession) async {
        var tickets = await readTickets(session)
        func holder() -> Int64? { queue.withLock { [all = Array(tickets.values)] in $0.holder(among: all, at: .now) } }
        var first = holder()
        if let claim, tickets[path] ?? 0 <= queue.withLock({ $0.spentZxid }) {
            if tickets[path] != nil { release(session) }
            post(.create, session) { $0.append(createRequest: path, data: claim, mode: .ephemeral) }
            tickets = await readTickets(session)
            first = holder()
        }
        while first != nil, first != tickets[path], first == holder(), !CallLimit.isOver, !Task.isCancelled {
            try? await Task.sleep(for: Self.pollInterval)
            tickets = await readTickets(session)
        }
    }

    func release(_ session: ClientSession) { post(.delete, session) { $0.append(deleteRequest: path, version: -1) } }

    private func post(_ operation: OpCode, _ session: ClientSession, _ fill: (ByteBuilder) -> Void) {
        let bytes = ByteBuilder()
        fill(bytes)
        session.post(ClientCall(operation: operation, body: [UInt8](copying: bytes.bytes)) { _ in })
    }

    /// The zxid of each ticket, by its path. The chroot does not apply.
    private func readTickets(_ session: ClientSession) async -> [String: Int64] {
        let parent = TicketQueue.parent
        let listing = await session.call(.getChildren, isRead: true, ClientCall.body(parent, watch: false))
        let names = (try? listing.body(parent).childNames(of: parent)) ?? []
        var tickets: [String: Int64] = [:]
        for name in names.filter({ $0.hasPrefix(TicketQueue.prefix) }).prefix(TicketQueue.countMax) {
            let path = "\(parent)/\(name)"
            let outcome = await session.call(.exists, isRead: true, ClientCall.body(path, watch: false))
            let stat = try? outcome.body(path).decode(path) { reader throws(JuteError) in try Stat(from: &reader) }
            if let stat, stat.ephemeralOwner != 0 { tickets[path] = stat.czxid }
        }
        return tickets
    }
}
