internal import CoreTypes
internal import Synchronization
internal import ZooKeeperWire

/// Pauses writers while a transaction that keeps conflicting has priority. `PriorityTickets` decides which replica has it.
///
/// A paused writer continues as soon as the priority changes hands, so a series of holders cannot starve it.
final class WritePriority: Sendable {
    enum Holder {
        case nobody, thisReplica
        /// Another replica or a superuser, for which all writers pause.
        case peer
        /// A client to which ACLs apply. Only the writes that conflict with its claim pause.
        case client(TicketClaim)
    }

    private struct State {
        var holder = Holder.nobody
        var waiting: [LimitedCall<Bool>] = []
        var session: LocalSession?
        var claim: [UInt8] = []
    }

    private let state = Mutex(State())
    private let held = Atomic(false)
    private let requestCount = Atomic(0)
    private let wake: EngineWake

    init(wake: EngineWake) { self.wake = wake }

    /// Whether a writer must call `wait`.
    var isHeld: Bool { held.load(ordering: .relaxed) }
    /// Whether a transaction of this replica wants priority.
    var isRequested: Bool { requestCount.load(ordering: .acquiring) > 0 }
    /// The session that owns this replica's ticket, or nil before the first request.
    var session: LocalSession? { state.withLock { $0.session } }

    /// The data of this replica's next ticket.
    var claim: [UInt8] {
        get { state.withLock { $0.claim } }
        set { state.withLock { $0.claim = newValue } }
    }

    func request(in session: LocalSession) {
        state.withLock { $0.session = session }
        if requestCount.add(1, ordering: .releasing).newValue == 1 { wake.raise() }
    }

    func release() { if requestCount.subtract(1, ordering: .releasing).newValue == 0 { wake.raise() } }

    /// Called before a transaction begins. The holder's other transactions do not wait, because the transactions of one
    /// replica do not conflict with each other.
    func waitForPeer() async {
        await wait { if case .peer = $0 { true } else { false } }
    }

    /// Whether a client with priority has claimed a znode that this commit writes.
    func isClaimedByClient(commit: ByteBuilder) -> Bool {
        guard isHeld, case .client(let claim) = state.withLock({ $0.holder }) else { return false }
        return claim.conflicts(with: .multi, commit.bytes)
    }

    /// Called before a write is submitted.
    @inline(never)
    func wait(toSubmit operation: OpCode, _ fill: (ByteBuilder) -> Void) async {
        let body = ByteBuilder()
        fill(body)
        await wait { holder in
            switch holder {
            case .nobody: false
            case .thisReplica, .peer: true
            case .client(let claim): claim.conflicts(with: operation, body.bytes)
            }
        }
    }

    /// Waits for the current holder, or until the call times out or is cancelled.
    @inline(never)
    private func wait(if mustWait: (Holder) -> Bool) async {
        _ = await LimitedCall<Bool>.run(begin: { call in
            state.withLock { if mustWait($0.holder) { $0.waiting.append(call) } else { call.end(true) } }
        })
    }

    func pass(to holder: Holder) {
        let waiting = state.withLock { state in
            state.holder = holder
            let isHeld = if case .nobody = holder { false } else { true }
            held.store(isHeld, ordering: .relaxed)
            return exchange(&state.waiting, with: [])
        }
        for call in waiting { call.end(true) }
    }
}
