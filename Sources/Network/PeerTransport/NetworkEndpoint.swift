package import Clustering
package import Consensus
package import CoreTypes
package import Logging
import NIOCore
import NIOPosix
import PeerWire
import PosixIO
package import ReplicaEngine
import Synchronization

/// Connects a replica to its peers over TCP, on a dedicated event loop.
///
/// Threads: any. `start` and `stop` block, so call them from a thread that may block.
package final class NetworkEndpoint: PeerEndpoint {
    /// The addresses of this replica and its peers, and the credentials for authentication.
    package struct Addresses: Sendable {
        package var listen: PeerAddress
        package var peers: [ReplicaID: PeerAddress]
        package var voters: [ReplicaID]
        package var secret: [UInt8]?
        package var tls: PeerTLS?
        package var serverIDs = ServerIDTable()
        /// How many seconds `start` waits for the host name of `listen` to resolve to this machine.
        package var listenRetryCount = 0

        package init(listen: PeerAddress, peers: [ReplicaID: PeerAddress], voters: [ReplicaID], secret: [UInt8]?) {
            self.listen = listen
            self.peers = peers
            self.voters = voters
            self.secret = secret
        }
    }

    private struct Outbox {
        var messages = OutgoingMessages()
        /// Whether a send is already scheduled on the event loop.
        var isAnnounced = false
        /// The peers whose messages were dropped because the outbox was full.
        var overfull: [ReplicaID] = []
        var transport: NIOLoopBound<EndpointTransport>?
    }

    private let addresses: Addresses
    private let logger: Logger
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let outbox = Mutex(Outbox())

    package init(_ addresses: Addresses, logger: Logger) {
        self.addresses = addresses
        self.logger = logger
    }

    package func start(
        _ queues: PeerQueues, as identity: ReplicaIdentity, serverID: ServerID, cluster: ClusterID?,
        book: AddressBook, isGivenUp: () -> Bool
    )
        throws
    {
        let loop = group.next()
        let facts = PeerInfo(
            cluster: cluster?.value, identity: identity, serverID: serverID, voters: addresses.voters,
            versions: .own(commands: ReplicaEngine.commandVersionMax), runID: PeerInfo.drawRunID())
        do {
            let transport = try loop.submit { NIOLoopBound(EndpointTransport(queues, facts: facts), eventLoop: loop) }
                .wait()
            let started = loop.flatSubmit { [addresses, logger] in
                transport.value.start(addresses, book: book, on: loop, logger: logger)
            }
            outbox.withLock { $0.transport = transport }
            let ended = WakeSignal()
            started.whenComplete { _ in ended.signal() }
            while !ended.wait(nanoseconds: 100_000_000) {
                if isGivenUp() { throw CancellationError() }
            }
            try started.wait()
        } catch {
            stop()
            throw error
        }
    }

    package func follow(_ addresses: AddressBook) { onEventLoop { $0.transport?.follow(addresses) } }

    package func founded(_ cluster: ClusterID) { onEventLoop { $0.facts.cluster = cluster.value } }

    package func carry(_ messages: OutgoingMessages) {
        let isFirst = outbox.withLock { outbox in
            if outbox.messages.bytes.count < Limits.peerInboxByteCountMax {
                outbox.messages.append(messages)
            } else {
                for item in messages.items where !outbox.overfull.contains(item.replica) {
                    outbox.overfull.append(item.replica)
                }
            }
            defer { outbox.isAnnounced = true }
            return !outbox.isAnnounced
        }
        if isFirst { onEventLoop { [self] transport in send(from: transport) } }
    }

    private func send(from transport: EndpointTransport) {
        let (messages, overfull) = outbox.withLock { outbox in
            defer {
                outbox.messages = OutgoingMessages()
                outbox.overfull = []
                outbox.isAnnounced = false
            }
            return (outbox.messages, outbox.overfull)
        }
        transport.send(messages)
        for replica in overfull {
            transport.disconnect(replica, reason: "the send queue is full")
        }
    }

    package func disconnect(_ replica: ReplicaID, connection: UInt64, reason: String) {
        onEventLoop { $0.disconnect(replica, connection: connection, reason: reason) }
    }

    package func queuesHaveRoom() {}

    package func stop() {
        let transport = outbox.withLock { $0.transport.take() }
        if let transport { try? group.next().flatSubmit { transport.value.stop() }.wait() }
        try? group.syncShutdownGracefully()
    }

    private func onEventLoop(_ body: @escaping @Sendable (EndpointTransport) -> Void) {
        guard let transport = outbox.withLock({ $0.transport }) else { return }
        group.next().execute { body(transport.value) }
    }
}

/// The part of a `NetworkEndpoint` that runs on the event loop.
///
/// Thread: confined to its event loop.
final class EndpointTransport {
    /// This replica's description, sent to peers in the handshake.
    var facts: PeerInfo
    /// The server IDs from the configuration, and those that peers reported when they connected.
    private var serverIDs = ServerIDTable()
    private let queues: PeerQueues
    private(set) var transport: PeerTransport?
    /// The number of the current connection to each replica, or 0 if there is none.
    private var connections = [UInt64](repeating: 0, count: 256)
    private var connectionCount: UInt64 = 0
    /// For each replica, the number of the connection that is being closed because the receive queues were full.
    private var endings = [UInt64](repeating: 0, count: 256)

    init(_ queues: PeerQueues, facts: PeerInfo) {
        self.queues = queues
        self.facts = facts
    }

    func start(
        _ addresses: NetworkEndpoint.Addresses, book: AddressBook, on eventLoop: any EventLoop, logger: Logger
    ) -> EventLoopFuture<Void> {
        var options = PeerTransportOptions()
        options.listenPatience = .forName(retryCount: addresses.listenRetryCount)
        let transport = PeerTransport(
            eventLoop: eventLoop, ownReplica: facts.identity.replica, listenAddress: addresses.listen,
            peers: addresses.peers, secret: addresses.secret, tls: addresses.tls, logger: logger, delegate: self,
            options: options)
        self.transport = transport
        serverIDs = addresses.serverIDs
        transport.follow(book)
        return transport.start()
    }

    func send(_ messages: OutgoingMessages) {
        guard let transport else { return }
        for item in messages.items where connections[Int(item.replica.rawValue)] == item.connection {
            transport.send(messages.bytes.span.bytes.extracting(item.place), to: item.replica)
        }
        transport.flush()
    }

    /// - Parameter connection: the number of the connection to close, or 0 for the current one.
    func disconnect(_ replica: ReplicaID, connection: UInt64 = 0, reason: String) {
        guard connection == 0 || connections[Int(replica.rawValue)] == connection else { return }
        transport?.disconnect(replica, reason: reason)
    }

    func stop() -> EventLoopFuture<Void> {
        guard let transport else { invariantBroken("the endpoint was not started", #fileID, #line) }
        self.transport = nil
        return transport.stop()
    }
}

extension EndpointTransport: PeerTransportDelegate {
    func localPeerInfo() -> PeerInfo { facts }

    var memberships: [ScheduledMembership] { queues.memberships }

    func serverID(of replica: ReplicaID) -> ServerID { serverIDs[replica] }

    func peerConnected(_ facts: PeerInfo) -> String? {
        serverIDs.insert(facts.serverID)
        connectionCount += 1
        connections[Int(facts.identity.replica.rawValue)] = connectionCount
        queues.connected(
            facts.identity, serverID: facts.serverID, connection: connectionCount,
            commandVersion: facts.versions.commands,
            rank: facts.rank)
        queues.announce()
        return nil
    }

    func peerRefused(asDuplicate identity: ReplicaIdentity) {
        queues.refused(asDuplicate: identity)
        queues.announce()
    }

    func peerDisconnected(_ replica: ReplicaID) {
        connections[Int(replica.rawValue)] = 0
        queues.disconnected(replica)
        queues.announce()
    }

    func peerReceived(_ body: RawSpan, from identity: ReplicaIdentity) throws(PeerWireError) {
        let place = Int(identity.replica.rawValue)
        // After one dropped message, drop all later ones on that connection, so that the engine never sees a gap.
        guard endings[place] != connections[place] else { return }
        guard !queues.received(body, from: identity) else { return }
        endings[place] = connections[place]
        transport?.disconnect(identity.replica, reason: "the receive queue is full")
        queues.announce()
    }

    func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {
        queues.transferProgressed(direction, with: replica)
        queues.announce()
    }

    func peerReadComplete() { queues.announce() }
}
