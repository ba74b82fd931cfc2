internal import Synchronization

/// Pauses writers while a transaction that keeps conflicting has priority. `PriorityTickets` decides which replica has it.
///
/// A paused writer continues as soon as the priority changes hands, so a series of holders cannot starve it.
final class WritePriority: Sendable {
    enum Holder {
        case nobody, thisReplica, peer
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

    /// Waits for the current holder, or until the call times out or is cancelled. The holder's other transactions do not
    /// wait, because the transactions of one replica do not conflict with each other.
    @inline(never)
    func wait(isTransaction: Bool) async {
        _ = await LimitedCall<Bool>.run(begin: { call in
            state.withLock { state in
                let mayPass = state.holder == .nobody || isTransaction && state.holder == .thisReplica
                if mayPass { call.end(true) } else { state.waiting.append(call) }
            }
        })
    }

    func pass(to holder: Holder) {
        let waiting = state.withLock { state in
            state.holder = holder
            held.store(holder != .nobody, ordering: .relaxed)
            return exchange(&state.waiting, with: [])
        }
        for call in waiting { call.end(true) }
    }
}
