internal import AviaryCommon
internal import Synchronization
internal import ZooKeeperWire

/// Opens the views of a client's transactions. Attempts that wait at the same time share one.
///
/// Views are numbered in the order of their requests. A view has the effects of every request that was queued while
/// `mark` was below its number, because a server executes a connection's requests in order.
final class SharedViews: Sendable {
    struct View {
        let number: Int
        let cache: ViewCache
        let checksRanges: Bool
    }

    private typealias Waiter = (mark: Int, call: LimitedCall<Result<View, AviaryError>>)

    private struct State {
        var mark = 0
        var isOpening = false
        var areSupported = false
        /// Kept while there are reservations.
        var latest: View?
        var useCount = 0
        var reservationCount = 0
        var waiting: [Waiter] = []
    }

    /// Bounds the age of a view that closures use in turn.
    private static let useCountMax = 64

    private let session: ClientSession
    private let chroot: Chroot
    private let state = Mutex(State())

    init(_ session: ClientSession, _ chroot: Chroot) { (self.session, self.chroot) = (session, chroot) }

    /// Whether the last request for a view succeeded.
    var areSupported: Bool { state.withLock { $0.areSupported } }

    /// Returns the mark. The caller must eventually call `endReservation`.
    func reserve() -> Int {
        state.withLock { state in
            state.reservationCount += 1
            return state.mark
        }
    }

    func endReservation() {
        state.withLock { state in
            state.reservationCount -= 1
            if state.reservationCount == 0 { state.latest = nil }
        }
    }

    /// Queues a request, and returns the mark at that instant.
    func mark(queueing queue: () -> Void = {}) -> Int {
        state.withLock { state in
            queue()
            return state.mark
        }
    }

    /// Returns a view whose number is above `mark`.
    func view(after mark: Int) async throws(AviaryError) -> View {
        let call = LimitedCall<Result<View, AviaryError>>()
        let shared: View? = state.withLock { state in
            if let latest = state.latest, latest.number > mark, state.useCount < Self.useCountMax {
                state.useCount += 1
                return latest
            }
            state.waiting.append((mark, call))
            if !state.isOpening { open(&state) }
            return nil
        }
        if let shared { return shared }
        if let result = await call.value() { return try result.get() }
        state.withLock { $0.waiting.removeAll { $0.call === call } }
        throw CallLimit.error("opening a view")
    }

    private func open(_ state: inout State) {
        state.mark += 1
        state.isOpening = true
        let call = ClientCall(operation: .openView, body: [], isRead: true) { [number = state.mark] in
            self.opened(number, $0)
        }
        session.post(call, releasingHeld: true)
    }

    private func opened(_ number: Int, _ outcome: CallOutcome) {
        let result = Result { () throws(AviaryError) -> View in
            let view = try RemoteView(outcome, session, chroot, owner: nil)
            return View(number: number, cache: ViewCache(view), checksRanges: view.opened.checksRanges)
        }
        let served = state.withLock { state in
            let served = state.waiting.filter { $0.mark < number }
            state.waiting.removeAll { $0.mark < number }
            state.latest = state.reservationCount > 0 ? try? result.get() : nil
            state.areSupported = (try? result.get()) != nil
            (state.isOpening, state.useCount) = (false, served.count)
            if !state.waiting.isEmpty { open(&state) }
            return served
        }
        for waiter in served { waiter.call.end(result) }
    }
}
