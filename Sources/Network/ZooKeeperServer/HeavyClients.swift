import CoreTypes
import ReplicaEngine
import ZooKeeperWire

/// Continues long work one step at a time, and lets the event loop serve all sockets in between. A step is a share of
/// one connection's requests, and one step of the engine.
final class HeavyClients {
    private var ready: [ClientConnection] = []
    /// The connections whose next request is a large read, and that wait for the one in progress.
    private var awaitingScan: [ClientConnection] = []
    /// The connection that may start the next large read.
    private var admitted: ClientConnection?
    /// The connection whose large linearizable read is next.
    private var awaitingBarrier: ClientConnection?
    /// The connections whose next request waits for a paused delivery of watch events.
    private var awaitingDelivery: [ClientConnection] = []
    /// The connections whose next request waits for the clean-up after a large session. They try again at each tick.
    private var awaitingCleanup: [ClientConnection] = []
    private var isEngineDue = false
    private var isScheduled = false
    @exclusivity(unchecked) var share = FairShare()

    let priority = TransactionPriority()
    private var signal: PollSignal?

    func start(with signal: PollSignal, _ server: ZooKeeperServer) {
        self.signal = signal
        // Closing the signal ends this cycle. A weak reference would slow down every retain of the server.
        signal.onPoll = { self.resumeNext(server) }
        if isScheduled { signal.raise() }
    }

    /// Resumes a paused connection after the next poll, and after the connections that were added earlier.
    func add(_ connection: ClientConnection, _ server: ZooKeeperServer) {
        guard !exchange(&connection.isQueued, with: true) else { return }
        ready.append(connection)
        schedule(server)
    }

    func wakeEngine(_ server: ZooKeeperServer) {
        isEngineDue = true
        schedule(server)
    }

    func awaitDelivery(_ connection: ClientConnection) {
        if !exchange(&connection.isQueued, with: true) { awaitingDelivery.append(connection) }
    }

    func tick(_ server: ZooKeeperServer) {
        ready += exchange(&awaitingCleanup, with: [])
        priority.update(server)
        schedule(server)
    }

    /// Resumes all connections that waited for a delivery, if it has ended. The next one may pause again.
    func batchEnded(_ server: ZooKeeperServer) {
        server.engine.preferShortSteps(share.hasLightClient(at: server.now))
        priority.update(server)
        guard !awaitingDelivery.isEmpty, !server.engine.isDeliveryPaused else { return }
        for connection in exchange(&awaitingDelivery, with: []) {
            connection.isQueued = false
            connection.consumeUnread()
        }
    }

    func largeReadStarted(on connection: ClientConnection) {
        if awaitingBarrier === connection { awaitingBarrier = nil }
    }

    /// Whether a read is large and must wait, so that only one view of the tree exists at a time. The connection resumes
    /// when it is next, or when an earlier request is answered.
    func postponesLargeRead(_ operation: OpCode, _ body: RawSpan, of connection: ClientConnection) -> Bool {
        if LargeRead.awaitsCleanup(operation, body: body, on: connection) {
            if !exchange(&connection.isQueued, with: true) { awaitingCleanup.append(connection) }
            return true
        }
        let isQueued = isBusy(connection.server) || !awaitingScan.isEmpty && admitted !== connection
        // A read that has waited for an earlier request must take its view at once, and so cannot queue any more.
        let followsRequest = inPlace(&connection.machine) { $0.outstandingCount } > 0 && operation != .changePage
        let needsBarrier = inPlace(&connection.machine) { $0.readsAreLinearizable }
        guard isQueued || followsRequest || needsBarrier, LargeRead.isLarge(operation, body: body, on: connection)
        else { return false }
        if followsRequest { return true }
        if !isQueued {
            awaitingBarrier = connection
        } else if !exchange(&connection.isQueued, with: true) {
            awaitingScan.append(connection)
        }
        return isQueued
    }

    /// Whether a large read is running, or waits only for its barrier.
    private func isBusy(_ server: ZooKeeperServer) -> Bool {
        if awaitingBarrier?.kept.count == 0 || awaitingBarrier?.machine.phase != .served { awaitingBarrier = nil }
        return server.engine.reads.isScanning || awaitingBarrier != nil
    }

    func schedule(_ server: ZooKeeperServer) {
        guard !isScheduled, isEngineDue || !ready.isEmpty || isScanDue(server) else { return }
        isScheduled = true
        signal?.raise()
    }

    private func isScanDue(_ server: ZooKeeperServer) -> Bool { !awaitingScan.isEmpty && !isBusy(server) }

    private func resumeNext(_ server: ZooKeeperServer) {
        guard server.engine.stopReason == nil else {
            return (ready, awaitingScan, awaitingDelivery, awaitingCleanup) = ([], [], [], [])
        }
        if exchange(&isEngineDue, with: false) { server.processCompletions(resumes: true) }
        admitted = isScanDue(server) ? awaitingScan.removeFirst() : nil
        if let connection = admitted ?? (ready.isEmpty ? nil : ready.removeFirst()) {
            connection.isQueued = false
            server.asOneTurn {
                // Input from this poll waits for the peer messages of the same poll.
                guard !connection.hasInput || connection === admitted else { return }
                server.engine.catchUpForReads()
                connection.consumeUnread()
            }
        }
        (admitted, isScheduled) = (nil, false)
        schedule(server)
    }
}
