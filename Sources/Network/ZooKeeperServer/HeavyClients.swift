import CoreTypes
import NIOCore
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
    /// The connections that wait for the end of a pause of `backoff`.
    private var paused: [ClientConnection] = []
    private var isEngineDue = false
    private var isScheduled = false
    @exclusivity(unchecked) var share = FairShare()
    @exclusivity(unchecked) private(set) var backoff = Backoff()
    @exclusivity(unchecked) private var sample: WriteSample?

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

    /// Like `add`, for a connection that has used its share of an iteration.
    func yield(_ connection: ClientConnection, _ server: ZooKeeperServer) {
        server.statistics.yieldCount += 1
        sample?.isContended = true
        guard let end = backoff.pauseEnd(at: server.now) else { return add(connection, server) }
        guard !exchange(&connection.isQueued, with: true) else { return }
        server.statistics.backoffPauseCount += 1
        paused.append(connection)
        guard paused.count == 1 else { return }
        server.eventLoop.assumeIsolated().scheduleTask(deadline: .uptimeNanoseconds(UInt64(end))) { [self] in
            ready += exchange(&paused, with: [])
            schedule(server)
        }
    }

    /// Called when a connection has sent one write, and has no other in flight.
    func noteSingleWrite(of connection: ClientConnection) {
        guard sample == nil, connection.server.configuration.usesBackoff else { return }
        sample = WriteSample(of: connection, isContended: !ready.isEmpty)
    }

    func connectionClosed(_ connection: ClientConnection) { if sample?.connection === connection { sample = nil } }

    func wakeEngine(_ server: ZooKeeperServer) {
        isEngineDue = true
        schedule(server)
    }

    func awaitDelivery(_ connection: ClientConnection) {
        if !exchange(&connection.isQueued, with: true) { awaitingDelivery.append(connection) }
    }

    func tick(_ server: ZooKeeperServer) {
        ready += exchange(&awaitingCleanup, with: [])
        if sample?.isValid == false { sample = nil }
        priority.update(server)
        schedule(server)
    }

    /// Resumes all connections that waited for a delivery, if it has ended. The next one may pause again.
    func batchEnded(_ server: ZooKeeperServer) {
        server.engine.preferShortSteps(share.hasLightClient(at: server.now))
        priority.update(server)
        if sample?.connection.submittedCount == 0, let sample = sample.take(), sample.isValid {
            server.noteTime()
            backoff.noteWrite(latency: server.now - sample.receivedAt, wasContended: sample.isContended, at: server.now)
        }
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

/// A small write whose latency is being measured for `Backoff`.
private struct WriteSample {
    let connection: ClientConnection
    let receivedAt: Int64
    /// Whether a connection has used up its share meanwhile.
    var isContended: Bool
    private let requestCount: UInt64

    init?(of connection: ClientConnection, isContended: Bool) {
        guard connection.submittedByteCount < 16 << 10 else { return nil }
        (self.connection, self.isContended) = (connection, isContended)
        (receivedAt, requestCount) = (connection.server.now, connection.statistics.received)
    }

    /// False once the connection has sent more.
    var isValid: Bool { connection.statistics.received == requestCount }
}
