internal import Clustering
import Consensus
import CoreTypes
import NIOCore
import NIOPosix
import PosixIO
import ReplicaEngine
internal import TLS

/// Listening, dialling and reconnecting.
extension PeerTransport {
    /// The size of a read adapts, from 4 KiB up to 1 MiB for large proposals.
    private static let receiveByteCounts = AdaptiveRecvByteBufferAllocator(
        minimum: 4_096, initial: 65_536, maximum: 1_048_576)
    /// With water marks of one byte, the channel becomes writable again only when it has written everything; see
    /// `PeerConnection.writeOutput`.
    private static let waterMark = ChannelOptions.Types.WriteBufferWaterMark(low: 1, high: 1)

    /// The extra delay before a replica dials a peer with a higher ID. The replica with the higher ID normally dials,
    /// so the delay keeps both from dialling at once.
    private static let lowerDelayMilliseconds = 1_000

    func listen(on address: SocketAddress) -> EventLoopFuture<any Channel> {
        let transport = NIOLoopBound(self, eventLoop: eventLoop)
        return ServerBootstrap(group: eventLoop)
            .serverChannelOption(.backlog, value: 64)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(logger: transport.value.logger))
                }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelOption(.recvAllocator, value: PeerTransport.receiveByteCounts)
            .childChannelOption(.writeBufferWaterMark, value: PeerTransport.waterMark)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try PeerTransport.setOptions(of: channel, transport.value.options)
                    if let tls = transport.value.tls {
                        try channel.pipeline.syncOperations.acceptTLS(
                            tls.keys, allowsPlain: tls.allowsPlain, fromServers: true)
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        PeerConnection(transport: transport.value, target: nil))
                }
            }
            .bind(to: address)
    }

    /// Starts connecting to a peer. After the first attempt, the replica with the higher ID dials first.
    func startDialling(_ peer: PeerState) {
        if peer.replica < ownReplica || peer.awaitsFirstDial { dial(peer) } else { redial(peer) }
    }

    private func dial(_ peer: PeerState) {
        peer.redial = nil
        // Do nothing if a connection or a connection attempt already exists. When that ends, it schedules the next
        // attempt.
        guard !isStopped, !isConnected(to: peer.replica), peer.dialled == nil, !peer.isConnecting else { return }
        connect(peer)
    }

    /// Dials a peer at once, even if it is connected, to learn which process answers at its address.
    func dialBack(_ peer: PeerState) {
        guard !peer.isConnecting, !peer.awaitsLookup, peer.dialled?.phase != .handshake else { return }
        peer.redial.take()?.cancel()
        connect(peer)
    }

    /// Connects to the peer's last resolved address, and resolves its host name again in parallel. A lookup may take
    /// longer than a connection attempt.
    private func connect(_ peer: PeerState) {
        peer.turnToSpare()
        guard let place = peer.address, secret != nil || tls?.isDialled == true || place.isLoopback else {
            return redial(peer)
        }
        if let address = place.literal { return connect(peer, to: address) }
        lookUp(peer, place)
        let hinted = peer.hint.take().flatMap { PeerAddress(host: $0, port: place.port).literal }
        if let address = hinted ?? peer.places.next { connect(peer, to: address) } else { peer.awaitsLookup = true }
    }

    private func lookUp(_ peer: PeerState, _ place: PeerAddress) {
        guard !peer.isBeingLookedUp else { return }
        peer.isBeingLookedUp = true
        let bound = NIOLoopBound((self, peer), eventLoop: eventLoop)
        nameLookup.addresses(of: place) { result in
            let (transport, peer) = bound.value
            transport.lookedUp(peer, place, result)
        }
    }

    private func lookedUp(_ peer: PeerState, _ place: PeerAddress, _ result: Result<[SocketAddress], any Error>) {
        peer.isBeingLookedUp = false
        switch result {
        case .success(let addresses): if peer.address == place { peer.places.found(addresses) }
        case .failure(let error):
            noteUnreachable(peer, "cannot resolve the host name: \(socketErrorText(error))")
        }
        guard peer.awaitsLookup, !isStopped else { return }
        peer.awaitsLookup = false
        if let address = peer.places.next { connect(peer, to: address) } else { redial(peer) }
    }

    private func connect(_ peer: PeerState, to address: SocketAddress) {
        let transport = NIOLoopBound(self, eventLoop: eventLoop)
        let replica = peer.replica
        let bootstrap = ClientBootstrap(group: eventLoop)
            .connectTimeout(.milliseconds(Int64(options.connectMillisecondsMax)))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelOption(.recvAllocator, value: PeerTransport.receiveByteCounts)
            .channelOption(.writeBufferWaterMark, value: PeerTransport.waterMark)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try PeerTransport.setOptions(of: channel, transport.value.options)
                    if let tls = transport.value.tls, tls.isDialled {
                        try channel.pipeline.syncOperations.dialTLS(tls.keys, host: nil)
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        PeerConnection(transport: transport.value, target: replica))
                }
            }
        peer.isConnecting = true
        bootstrap.connect(to: address).assumeIsolated().whenComplete { result in
            peer.isConnecting = false
            guard case .failure(let error) = result else { return }
            self.noteUnreachable(peer, "cannot connect: \(socketErrorText(error))")
            peer.places.failed()
            self.redial(peer)
        }
    }

    private func noteUnreachable(_ peer: PeerState, _ reason: String) {
        guard let address = peer.address else { return }
        note(.refused(.unreachable(reason)), replica: peer.replica, endpoint: "\(address)")
    }

    /// Sets the TCP options of a peer connection.
    ///
    /// Keep-alive probes and a limit on unacknowledged data reveal a dead machine or network. A small
    /// limit on unsent data keeps urgent messages from waiting behind megabytes in the kernel's buffer.
    private static func setOptions(of channel: any Channel, _ limits: PeerTransportOptions) throws {
        try DirectWrite.install(in: channel)
        guard let options = channel.syncOptions else { return }
        try options.setOption(.socketOption(.so_keepalive), value: 1)
        #if os(Linux)
        try LinkWatchdog.postponeKernelTimeout(of: channel, beyondMilliseconds: limits.unacknowledgedMillisecondsMax)
        LinkWatchdog(millisecondsMax: limits.unacknowledgedMillisecondsMax).watch(channel)
        // TCP_KEEPIDLE and TCP_KEEPINTVL in seconds, and TCP_NOTSENT_LOWAT.
        for (name, value): (CInt, Int) in [(4, 1), (5, 1), (25, 2 * PeerOutput.batchByteCount)] {
            try options.setOption(.tcpOption(NIOBSDSocket.Option(rawValue: name)), value: value)
        }
        // By default TCP retransmits after 200 ms and doubles that each time, so a few losses in a row stall writes for seconds.
        // TCP_THIN_LINEAR_TIMEOUTS stops the doubling while few packets are in flight. TCP_RTO_MAX_MS and TCP_RTO_MIN_US need
        // Linux 6.15; an older kernel refuses them, and the election timeout adapts instead.
        for (name, value): (CInt, Int) in [(16, 1), (44, 1_000), (45, 20_000)] {
            try? options.setOption(.tcpOption(NIOBSDSocket.Option(rawValue: name)), value: value)
        }
        #endif
    }

    // MARK: Connection callbacks

    /// Registers a connection whose channel has become active.
    ///
    /// - Returns: false if the connection was closed instead, because the transport has stopped.
    func open(_ connection: PeerConnection) -> Bool {
        guard delegate != nil, !isStopped else {
            connection.end(.stopped)
            return false
        }
        connection.isOpen = true
        open.append(connection)
        if let target = connection.target {
            peer(target)?.dialled = connection
        } else {
            unauthenticated.append(connection)
            if unauthenticated.count > options.unauthenticatedPeerCountMax {
                evictionCandidate?.end(.refused(.crowded))
            }
        }
        return true
    }

    /// The oldest unauthenticated connection from the address that has the most. A machine that opens many connections
    /// therefore evicts only its own.
    private var evictionCandidate: PeerConnection? {
        Dictionary(grouping: unauthenticated.indices) { unauthenticated[$0].context?.remoteAddress?.ipAddress }.values
            .max { ($0.count, -$0[0]) < ($1.count, -$1[0]) }.map { unauthenticated[$0[0]] }
    }

    /// Returns the inputs for a connection's handshake, or closes the connection and returns nil.
    func terms(for connection: PeerConnection) -> Handshake.Terms? {
        guard let delegate else {
            connection.end(.stopped)
            return nil
        }
        if secret == nil, connection.certificate == nil, connection.context?.channel.remoteAddress?.isLoopback != true {
            connection.end(.refused(.notLoopback))
            return nil
        }
        var random = SystemRandomNumberGenerator()
        let nonce = (0..<Greeting.nonceByteCount).map { _ in UInt8.random(in: 0...255, using: &random) }
        var facts = announced(delegate.localPeerInfo())
        facts.hints = hints
        invariant(facts.identity.replica == ownReplica, "the delegate describes another replica")
        return Handshake.Terms(
            facts: facts, secret: connection.certificate == nil ? secret : nil, nonce: nonce,
            authenticatesOtherClusters: onOtherCluster != nil, acceptedSecret: acceptedSecret)
    }

    /// Adds what identifies this server's copy of the cluster.
    func announced(_ local: PeerInfo) -> PeerInfo {
        guard let book else { return local }
        var facts = local
        facts.addressHashes = book.knownHashes
        facts.announcedRank = book.rank
        return facts
    }

    /// See `PeerInfo.hints`. A cluster without host names needs none.
    private var hints: [ReplicaID: String] {
        guard peers.contains(where: { $0.address != nil && $0.address?.literal == nil }) else { return [:] }
        var hints: [ReplicaID: String] = [:]
        for peer in peers.filter({ isConnected(to: $0.replica) }).prefix(Membership.memberCountMax) {
            hints[peer.replica] =
                peer.connection?.facts?.hints[peer.replica] ?? peer.connection?.context?.remoteAddress?.ipAddress
        }
        if let own = listener?.localAddress?.ipAddress, !ConfiguredServer.isWildcard(own) { hints[ownReplica] = own }
        return hints.mapValues(HostAddress.unmapped)
    }

    /// Schedules a reconnect after a connection has ended.
    func redial(after connection: PeerConnection) {
        guard let replica = connection.target ?? connection.facts?.identity.replica, let peer = peer(replica) else {
            return
        }
        let lasted = connection.establishedAt == 0 ? 0 : PeerTransport.now - connection.establishedAt
        if lasted > Int64(options.connectMillisecondsMax) * 1_000_000 { peer.failedCount = 0 }
        guard peer.dialled === connection else { return redial(peer) }
        peer.dialled = nil
        // If the connection was never established, try the host name's next IP address, because this one may now belong
        // to another host.
        if connection.establishedAt == 0 { peer.places.failed() }
        redial(peer)
    }

    func redial(_ peer: PeerState) {
        if !peer.isConnecting, !peer.awaitsLookup, peer.dialled == nil { peer.awaitsFirstDial = false }
        guard !isStopped, peer.redial == nil, peer.address != nil else { return }
        var random = SystemRandomNumberGenerator()
        let delay = peer.replica < ownReplica ? 0 : Self.lowerDelayMilliseconds
        let milliseconds = delay + peer.redialMilliseconds(options, using: &random)
        peer.failedCount += 1
        peer.redial = eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(milliseconds))) {
            self.dial(peer)
        }
    }
}
