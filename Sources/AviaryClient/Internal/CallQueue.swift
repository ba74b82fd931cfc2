internal import Synchronization

/// The requests that other threads pass to a session's event loop.
///
/// A server answers a read only after the connection's earlier writes. A commit is therefore *held* while further
/// transactions read, so that they do not wait for its sync, and all their commits share one.
final class CallQueue: Sendable {
    private let state = Mutex<(ready: [ClientCall], held: [ClientCall])>(([], []))

    /// Returns whether the event loop must be woken.
    func append(_ call: ClientCall, releasingHeld: Bool) -> Bool {
        state.withLock { state in
            let isFirst = state.ready.isEmpty
            if releasingHeld { state.ready += exchange(&state.held, with: []) }
            state.ready.append(call)
            return isFirst
        }
    }

    /// Returns whether it is the only held call.
    func hold(_ call: ClientCall) -> Bool {
        state.withLock { state in
            state.held.append(call)
            return state.held.count == 1
        }
    }

    /// - Parameter isDue: the held calls are included if it is true for one of them.
    func take(releasingIf isDue: (ClientCall) -> Bool) -> [ClientCall] {
        state.withLock { state in
            if state.held.contains(where: isDue) { state.ready += exchange(&state.held, with: []) }
            return exchange(&state.ready, with: [])
        }
    }
}
