import NIOCore
import ReplicaEngine

/// Resumes the connections with expensive requests one at a time, and lets the event loop serve all other sockets in between.
///
/// The event loop polls only when it has no task left. A connection that resumed in a task of its own could therefore
/// keep it from polling for as long as the client reads its replies quickly.
final class HeavyClients {
    private var ready: [ClientConnection] = []
    /// The connections whose next request is a large read, and that wait for the one in progress.
    private var awaitingScan: [ClientConnection] = []
    /// The connection that may start the next large read.
    private var admitted: ClientConnection?
    private var isScheduled = false
    @exclusivity(unchecked) var share = FairShare()

    /// Long enough for the event loop to find that no task is due.
    static let pause = TimeAmount.microseconds(20)

    /// Resumes a paused connection after the next poll, and after the connections that were added earlier.
    func add(_ connection: ClientConnection, _ server: ZooKeeperServer) {
        guard !exchange(&connection.isQueued, with: true) else { return }
        ready.append(connection)
        schedule(server)
    }

    func awaitScan(_ connection: ClientConnection) {
        if !exchange(&connection.isQueued, with: true) { awaitingScan.append(connection) }
    }

    /// Whether a new large read must wait for others.
    func isScanQueued(before connection: ClientConnection) -> Bool {
        connection.engine.reads.isScanning || !awaitingScan.isEmpty && admitted !== connection
    }

    func schedule(_ server: ZooKeeperServer) {
        guard !isScheduled, !ready.isEmpty || isScanDue(server) else { return }
        isScheduled = true
        server.eventLoop.assumeIsolated().scheduleTask(in: Self.pause) { self.resumeNext(server) }
    }

    private func isScanDue(_ server: ZooKeeperServer) -> Bool {
        !awaitingScan.isEmpty && !server.engine.reads.isScanning
    }

    private func resumeNext(_ server: ZooKeeperServer) {
        guard server.engine.stopReason == nil else { return (ready, awaitingScan) = ([], []) }
        admitted = isScanDue(server) ? awaitingScan.removeFirst() : nil
        if let connection = admitted ?? (ready.isEmpty ? nil : ready.removeFirst()) {
            connection.isQueued = false
            server.asOneTurn {
                server.engine.catchUpForReads()
                connection.consumeUnread()
            }
        }
        (admitted, isScheduled) = (nil, false)
        schedule(server)
    }
}
