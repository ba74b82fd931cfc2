package import Clustering
import Consensus
package import CoreTypes
package import Logging
package import NIOCore
import ReplicaEngine
internal import TLS

/// Carries messages (frame bodies) between replicas over TCP.
///
/// Of two replicas, the one with the higher ID dials the other and retries until it succeeds. Each pair therefore has
/// one connection, without tie-breaking. The replica with the lower ID also dials after a second without a connection,
/// because the other may not know of it or of its address. A connection starts with a `Handshake`, and then carries
/// frames in both directions. The transport treats bodies as opaque.
///
/// Delivery: while a connection lasts, each body arrives exactly once and in order, except that urgent bodies may
/// overtake others. When the connection ends, the last bodies may be lost, and the sender does not learn which.
///
/// Thread: confined to its event loop, including `init`.
package final class PeerTransport {
    let eventLoop: any EventLoop
    let ownReplica: ReplicaID
    let listenAddress: PeerAddress
    private(set) var secret: [UInt8]?
    private(set) var acceptedSecret: [UInt8]?
    let tls: PeerTLS?
    let options: PeerTransportOptions
    let logger: Logger
    private(set) weak var delegate: (any PeerTransportDelegate)?
    /// If set, a peer of another cluster that dials this replica is authenticated and reported here before it is refused.
    package var onOtherCluster: ((PeerInfo) -> Void)?

    /// Every replica that was listed or has connected, with at most one entry per ID.
    @exclusivity(unchecked) private(set) var peers: [PeerState]
    /// Maps a replica ID to its index in `peers`, or to -1.
    @exclusivity(unchecked) private var indexOfReplica: [Int]
    /// Every open connection, authenticated or not.
    var open: [PeerConnection] = []
    /// The incoming connections that have not authenticated yet, oldest first.
    var unauthenticated: [PeerConnection] = []
    /// Connections with output since the last flush.
    @exclusivity(unchecked) private var marked: [PeerConnection] = []
    /// True while the engine is calling `send` or `flush`. The transport must not call the engine back during that
    /// time.
    private(set) var isInCall = false
    var isStarted = false
    private(set) var isStopped = false
    var listener: (any Channel)?
    /// The timer for the next attempt to listen.
    var listenRetry: Scheduled<Void>?
    /// The result of `start`, until it is complete.
    private var starting: EventLoopPromise<Void>?
    private var isDialling = false
    private(set) var book: AddressBook?
    /// The DNS resolver. Nil until a host name is resolved.
    private var names: NameLookup?
    private var reloading: RepeatedTask?
    private var notes = DisconnectLogLimiter()
    /// Returns the host of a server that is not in the server list but that a client is trying to add with `reconfig`;
    /// nil for other replicas. The certificate of that server may name this host.
    package var nominatedHost: (ReplicaID) -> String? = { _ in nil }
    @exclusivity(unchecked) package internal(set) var counters = PeerTransportCounters()

    /// - Parameters:
    ///   - eventLoop: the loop on which the caller and the transport run, which is the engine's driver.
    ///   - listenAddress: port 0 selects a free port; see `listeningPort`.
    ///   - peers: the addresses of the other replicas. A host name is resolved again for each connection attempt. Once
    ///     it has resolved, later attempts do not wait for the lookup.
    ///   - secret: the secret shared by all replicas of the cluster, or nil.
    ///   - delegate: held weakly. Without a delegate, new connections are closed.
    package init(
        eventLoop: any EventLoop, ownReplica: ReplicaID, listenAddress: PeerAddress, peers: [ReplicaID: PeerAddress],
        secret: [UInt8]?, tls: PeerTLS? = nil, logger: Logger, delegate: any PeerTransportDelegate,
        options: PeerTransportOptions = PeerTransportOptions()
    ) {
        eventLoop.preconditionInEventLoop()
        self.eventLoop = eventLoop
        self.ownReplica = ownReplica
        self.listenAddress = listenAddress
        self.secret = secret
        self.tls = tls
        self.logger = logger
        self.delegate = delegate
        self.options = options
        self.peers = peers.sorted { $0.key < $1.key }.map { PeerState(replica: $0.key, address: $0.value) }
        indexOfReplica = [Int](repeating: -1, count: 256)
        for (place, peer) in self.peers.enumerated() { indexOfReplica[Int(peer.replica.rawValue)] = place }
    }

    /// The port on which the transport listens, or nil before `start`.
    package var listeningPort: Int? { listener?.localAddress?.port }

    /// Whether a connection to the replica is established. If not, `send` drops messages for that replica.
    package func isConnected(to replica: ReplicaID) -> Bool { peer(replica)?.connection?.phase == .established }

    /// How the link to a replica is encrypted; nil if the replica is not connected.
    package func encryption(of replica: ReplicaID) -> LinkEncryption? {
        isConnected(to: replica) ? peer(replica)?.connection?.encryption : nil
    }

    /// The host names or addresses that a certificate may name in order to authenticate as `replica`.
    func hosts(of replica: ReplicaID) -> [String] {
        (peer(replica)?.hosts ?? []) + [book?.listedHosts[replica], nominatedHost(replica)].compactMap { $0 }
    }

    func peer(_ replica: ReplicaID) -> PeerState? {
        let place = indexOfReplica[Int(replica.rawValue)]
        return place < 0 ? nil : peers[place]
    }

    var nameLookup: NameLookup {
        let lookup = names ?? NameLookup(nameCount: peers.count + 1, for: eventLoop, options.lookUp)
        names = lookup
        return lookup
    }

    // MARK: Life cycle

    /// Starts listening and dialling.
    ///
    /// - Returns: a future that completes once the transport listens or, with `ListenPatience.unlimited`, has tried to.
    ///   It fails with a `PeerTransportError`, or with a `CancellationError` if the transport stops first.
    package func start() -> EventLoopFuture<Void> {
        eventLoop.preconditionInEventLoop()
        do {
            try check()
        } catch {
            return eventLoop.makeFailedFuture(error)
        }
        isStarted = true
        let started = eventLoop.makePromise(of: Void.self)
        starting = started
        tryToListen()
        return started.futureResult
    }

    /// Called after the last attempt to listen.
    func listenEnded(_ result: Result<any Channel, any Error>) {
        switch result {
        case .success(let channel) where isStopped: channel.close(promise: nil)
        case .success(let channel):
            listener = channel
            if listenRetry != nil { logger.info("listening for peers", metadata: ["address": "\(listenAddress)"]) }
            beginDialling()
        case .failure(let error):
            starting.take()?.fail(
                PeerTransportError.cannotListen(address: "\(listenAddress)", reason: socketErrorText(error)))
        }
    }

    /// Completes `start`, unless it is complete.
    func beginDialling() {
        guard let started = starting.take() else { return }
        isDialling = true
        for peer in peers { startDialling(peer) }
        reloading = tls?.keys.watch(on: eventLoop, logger: logger, onChange: endRevoked)
        started.succeed()
    }

    /// Sets the secret with which this replica dials, and a second one that it accepts.
    ///
    /// The connections that have proved neither are closed one at a time. One that a quorum needs waits for the
    /// missing voters.
    package func setSecrets(_ secret: [UInt8], accepted: [UInt8]?) {
        guard secret != self.secret || accepted != acceptedSecret else { return }
        (self.secret, acceptedSecret) = (secret, accepted)
        for connection in open where connection.phase == .handshake {
            connection.end(.dropped("the peer secret has changed"))
        }
        endNextWithOldSecret()
    }

    private func endNextWithOldSecret() {
        let old = open.filter { $0.phase == .established && ![nil, secret, acceptedSecret].contains($0.secret) }
        guard !old.isEmpty else { return }
        let voters = delegate?.memberships.last?.membership.voters ?? []
        let count = voters.count { $0 == ownReplica || isConnected(to: $0) }
        let hasSpareVoter = count == voters.count || count - 1 > voters.count / 2
        let next = old.first { hasSpareVoter || !voters.contains($0.facts?.identity.replica ?? ReplicaID.none) }
        next?.end(.dropped("the peer secret has changed"))
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(500)) { self.endNextWithOldSecret() }
    }

    private func endRevoked(by keys: TLSKeys) {
        for connection in open where connection.certificate.map(keys.hasRevoked) == true {
            connection.end(.dropped("the peer's certificate is revoked"))
        }
    }

    private func check() throws(PeerTransportError) {
        guard !isStarted, !isStopped else { throw .isRunning }
        guard ownReplica != .none, peer(ownReplica) == nil, peer(.none) == nil else { throw .ownNumber }
        guard let secret else {
            if tls?.isDialled == true { return }
            for address in [listenAddress] + peers.compactMap(\.address) where !address.isLoopback {
                throw .secretNeeded(address: "\(address)")
            }
            return
        }
        guard secret.count >= Limits.peerSecretByteCountMin else {
            throw .secretTooShort(byteCount: secret.count, least: Limits.peerSecretByteCountMin)
        }
    }

    /// Closes the listener and all connections. The delegate receives no further calls.
    ///
    /// - Returns: a future that completes when all connections are closed. It does not wait for connection attempts in
    ///   progress, which end by themselves.
    package func stop() -> EventLoopFuture<Void> {
        eventLoop.preconditionInEventLoop()
        isStopped = true
        delegate = nil
        onOtherCluster = nil
        names?.stop()
        listenRetry.take()?.cancel()
        starting.take()?.fail(CancellationError())
        reloading?.cancel()
        reloading = nil
        var ends: [EventLoopFuture<Void>] = []
        if let listener {
            ends.append(listener.closeFuture)
            listener.close(promise: nil)
        }
        for peer in peers {
            peer.redial?.cancel()
            peer.redial = nil
        }
        for connection in open {
            if let channel = connection.context?.channel { ends.append(channel.closeFuture) }
            connection.end(.stopped)
        }
        for peer in peers { peer.connection = nil }
        return EventLoopFuture.andAllComplete(ends, on: eventLoop)
    }

    /// Updates the set of peers and their addresses. Established connections stay open.
    package func follow(_ book: AddressBook) {
        self.book = book
        // Without a server list, the addresses of `init` stay valid.
        guard !book.knownHashes.isEmpty else { return }
        let addresses = book.addresses
        for replica in addresses.keys.sorted() where peer(replica) == nil { _ = add(replica) }
        for peer in peers where peer.listed != addresses[peer.replica] {
            peer.move(to: addresses[peer.replica])
            // Dialling begins only after `start`.
            if isDialling { redial(peer) }
        }
    }

    private func add(_ replica: ReplicaID) -> PeerState {
        let peer = PeerState(replica: replica, address: nil)
        indexOfReplica[Int(replica.rawValue)] = peers.count
        peers.append(peer)
        return peer
    }

    // MARK: Sending

    /// Queues a message for the next `flush`. Drops it if the replica is not connected.
    ///
    /// If the queue would exceed `Limits.peerQueueByteCountMax` bytes, a large message is dropped. For a small one, the
    /// transport closes the connection, drops the queue, and notifies the delegate after this call returns.
    ///
    /// - Parameter body: is copied. It must not be empty or exceed `Limits.peerBodyByteCountMax` bytes.
    package func send(_ body: RawSpan, to replica: ReplicaID) {
        guard let connection = queue(body, for: replica), !connection.isMarked else { return }
        connection.isMarked = true
        marked.append(connection)
    }

    /// Like `send`, for a message that is not latency-sensitive. While the connection is flushed frequently, the
    /// message is held back to share a socket write with a later message.
    package func sendUnhurried(_ body: RawSpan, to replica: ReplicaID) {
        guard let connection = peer(replica)?.connection, connection.isBusy(at: PeerTransport.now) else {
            return send(body, to: replica)
        }
        sendLater(body, to: replica)
    }

    /// Like `send`, but the message is held back until another message is flushed to the replica, or for at most
    /// `PeerTransportOptions.laterMicroseconds`.
    package func sendLater(_ body: RawSpan, to replica: ReplicaID) {
        guard let connection = queue(body, for: replica), !connection.hasFlushTimer else { return }
        connection.hasFlushTimer = true
        eventLoop.assumeIsolated().scheduleTask(in: .microseconds(Int64(options.laterMicroseconds))) {
            connection.hasFlushTimer = false
            connection.writeOutput()
        }
    }

    /// - Returns: the connection on which the message was queued, or nil if the message was dropped.
    private func queue(_ body: RawSpan, for replica: ReplicaID) -> PeerConnection? {
        guard let connection = peer(replica)?.connection, connection.phase == .established else {
            counters.droppedFrames += 1
            return nil
        }
        let wasInCall = isInCall
        isInCall = true
        defer { isInCall = wasInCall }
        guard connection.append(body) else {
            counters.droppedFrames += 1
            return nil
        }
        counters.sentFrames += 1
        return connection
    }

    /// Sends the messages queued by `send`, with one write per peer.
    package func flush() {
        guard !marked.isEmpty else { return }
        let wasInCall = isInCall
        isInCall = true
        defer { isInCall = wasInCall }
        let now = PeerTransport.now
        for connection in marked {
            connection.isMarked = false
            connection.noteFlush(at: now)
            connection.writeOutput()
        }
        marked.removeAll(keepingCapacity: true)
    }

    // MARK: Ending connections

    /// Closes the connection to a replica after the current call returns. The transport then reconnects, as after a
    /// failure.
    package func disconnect(_ replica: ReplicaID, reason: String) {
        eventLoop.assumeIsolated().execute { self.peer(replica)?.connection?.end(.dropped(reason)) }
    }

    /// Closes every connection after the current call returns, so that peers receive this replica's changed `PeerInfo`
    /// in new handshakes.
    package func greetAgain() {
        eventLoop.assumeIsolated().execute {
            for connection in self.open { connection.end(.dropped("reconnecting to repeat the handshake")) }
        }
    }

    // MARK: Connection callbacks

    func readComplete() { delegate?.peerReadComplete() }

    /// Reports to the delegate that part of a large message was sent.
    func reportProgress(_ connection: PeerConnection) {
        guard !isInCall, connection.phase == .established, let replica = connection.facts?.identity.replica else {
            return
        }
        delegate?.transferProgressed(.outgoing, with: replica)
    }

    /// Admits a peer that has authenticated.
    ///
    /// - Returns: the reason for refusing the peer, or nil if it is admitted.
    func welcome(_ connection: PeerConnection, _ facts: PeerInfo) -> String? {
        unauthenticated.removeAll { $0 === connection }
        guard let delegate else { return "the server is shutting down" }
        if facts.belongsToOtherCluster(than: delegate.localPeerInfo()) {
            onOtherCluster?(facts)
            return "\(Refusal.otherCluster(facts.serverID))"
        }
        let peer = peer(facts.identity.replica) ?? add(facts.identity.replica)
        if connection.target == nil, let reason = refusal(ofDialler: facts, as: peer) { return reason }
        if let older = peer.connection {
            if let holder = peer.holder,
                !facts.identity.replacesConnection(of: holder.identity, in: delegate.memberships)
            {
                if let reason = facts.serverID.collision(with: holder.serverID) { return reason }
                delegate.peerRefused(asDuplicate: facts.identity)
                return "duplicate server ID \(facts.serverID): it is in use by the server at \(older.endpoint); "
                    + "stop one of the two, or give it another myid"
            }
            older.end(.replaced)
            reportEnd(of: older)
        }
        peer.connection = connection
        connection.isReported = true
        if let reason = delegate.peerConnected(facts) {
            connection.isReported = false
            if peer.connection === connection { peer.connection = nil }
            return reason
        }
        connection.establishedAt = PeerTransport.now
        counters.connected += 1
        for (replica, address) in facts.hints where !isConnected(to: replica) { self.peer(replica)?.hint = address }
        peer.hint = nil
        peer.newcomerRun = nil
        peer.awaitsFirstDial = false
        logger.info(
            connection.certificate == nil ? "peer connected" : "peer connected over TLS",
            metadata: [
                "replica": "\(facts.serverID)", "address": "\(connection.endpoint)",
                "encryption": "\(connection.encryption.rawValue)",
            ])
        return nil
    }

    /// Called when a connection has ended, whether or not it was established.
    func ended(_ connection: PeerConnection, _ reason: ConnectionEnd) {
        guard connection.isOpen else { return }
        open.removeAll { $0 === connection }
        unauthenticated.removeAll { $0 === connection }
        count(reason)
        note(reason, of: connection)
        if connection.isReported {
            if isInCall {
                eventLoop.assumeIsolated().execute { self.reportEnd(of: connection) }
            } else {
                reportEnd(of: connection)
            }
        }
        redial(after: connection)
    }

    /// Reports the end of a connection to the delegate, at most once.
    private func reportEnd(of connection: PeerConnection) {
        guard connection.isReported, let replica = connection.facts?.identity.replica else { return }
        connection.isReported = false
        if let peer = peer(replica), peer.connection === connection { peer.connection = nil }
        counters.disconnected += 1
        delegate?.peerDisconnected(replica)
    }

    private func count(_ reason: ConnectionEnd) {
        if case .refused = reason { counters.refused += 1 }
        if case .queueFull = reason { counters.overflowed += 1 }
        if reason.isFault { counters.faulty += 1 }
    }

    static var now: Int64 { Int64(NIODeadline.now().uptimeNanoseconds) }

    /// Logs the end of a connection, at most once a minute for each reason and each replica.
    private func note(_ reason: ConnectionEnd, of connection: PeerConnection) {
        if case .stopped = reason { return }
        let replica = connection.facts?.identity.replica ?? connection.target
        note(reason, replica: replica, endpoint: connection.endpoint)
    }

    func note(_ reason: ConnectionEnd, replica: ReplicaID?, endpoint: String) {
        let key = "\(reason.kind) \(replica?.rawValue ?? 0)"
        guard let suppressed = notes.admit("\(reason)", key: key, at: PeerTransport.now) else { return }
        let message =
            switch reason {
            case .refused(.unreachable): "peer unreachable"
            case .refused: "peer connection refused"
            default: "peer connection ended"
            }
        var metadata: Logger.Metadata = [
            "address": "\(endpoint)", "reason": "\(reason)", "suppressed": "\(suppressed)",
        ]
        if let replica { metadata["replica"] = "\(delegate?.serverID(of: replica) ?? ServerID(replica))" }
        logger.warning("\(message)", metadata: metadata)
    }
}
