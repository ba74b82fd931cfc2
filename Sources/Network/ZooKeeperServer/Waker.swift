import Gateway
import NIOCore
import Synchronization

/// Wakes the server's event loop when another thread has completed work for the engine. Pending wake-ups are coalesced.
final class Waker: Sendable {
    private let eventLoop: any EventLoop
    private let isPending = Atomic<Bool>(false)
    /// Set on the event loop before the first wake-up runs.
    private let gateway: NIOLoopBoundBox<WireGateway?>

    init(eventLoop: any EventLoop) {
        self.eventLoop = eventLoop
        gateway = .makeEmptyBox(eventLoop: eventLoop)
    }

    /// Directs later wake-ups to `gateway`. Call it on the event loop.
    func connect(to gateway: WireGateway?) { self.gateway.value = gateway }

    /// Any thread may call this.
    func wake() {
        // The engine wakes itself for the next step of a large write. The event loop must serve the sockets in between.
        if eventLoop.inEventLoop, let gateway = gateway.value { return gateway.load.wakeEngine() }
        guard !isPending.exchange(true, ordering: .acquiringAndReleasing) else { return }
        eventLoop.execute { self.run() }
    }

    private func run() {
        // Cleared before the engine checks for completions, so that a later completion triggers a new wake-up.
        isPending.store(false, ordering: .sequentiallyConsistent)
        gateway.value?.processCompletions()
    }
}
