internal import Clustering
package import CoreTypes
import Cryptography
package import Gateway
internal import Logging
internal import NIOCore
internal import PosixIO
internal import ReplicaEngine
package import ZooKeeperWire

/// Serves ZooKeeper clients from one replica: it connects a `WireGateway` with an event loop, sockets, authentication and
/// the admin interfaces.
///
/// One event loop serves all client connections and drives the engine, so a request does not change threads on its way
/// in. On a machine with many CPUs, the sockets themselves are on `ClientLoops`.
///
/// Thread: confined to its event loop. Other threads use `RunningServer`.
package final class ZooKeeperServer {
    let engine: ReplicaEngine
    /// Only `SettingsReload` changes it.
    var configuration: ServerConfiguration
    let logger: Logger
    let eventLoop: any EventLoop
    /// Nil before its first use and after `releaseGateway`, because the gateway retains its host.
    @exclusivity(unchecked) private var ownGateway: WireGateway?
    let sockets: ClientSockets
    /// The event loops that own the client sockets; nil if the sockets are on `eventLoop`.
    let clientLoops: ClientLoops?
    private let pollSignal: PollSignal
    let authenticator: Authenticator
    let admissionControl: AdmissionControl
    /// Non-nil while `aviary.closedRoot` is set and has not taken effect yet.
    private(set) var rootClosing: RootClosing?
    /// The monotonic clock at start, in nanoseconds.
    let startedAt = Int64(NIODeadline.now().uptimeNanoseconds)

    private(set) var activity = ActivityMeter()
    let administration = ClientAdministration()
    private let remote = RemoteAdministration()
    /// Nil for an embedded store.
    var reload: SettingsReload?
    var growthGuard: GrowthGuard?
    let listings = ListingQueue()
    private(set) var audit: AuditLog?
    /// The addresses of the client ports, the plain one first.
    var clientAddresses: [SocketAddress] = []
    weak var peers: ClusterPeers?
    private var foreignNote = LogRateLimiter()
    private var rejectNote = LogRateLimiter()
    /// The version of the server list, and when this server first saw it.
    var seenList = (version: UInt64(0), at: Int64(0))

    /// Completes with the reason when the engine stops because of a failure, or with nil when a shutdown is requested.
    let end: EventLoopPromise<String?>
    private var isEnded = false
    /// Set while the server is stopping. Completes when the last connection is gone.
    private var drained: EventLoopPromise<Void>?

    init(
        engine: ReplicaEngine, configuration: ServerConfiguration, protection: Protection, eventLoop: any EventLoop,
        clientLoops: ClientLoops?, pollSignal: PollSignal, logger: Logger
    ) {
        eventLoop.preconditionInEventLoop()
        (self.engine, self.configuration, self.eventLoop, self.logger) = (engine, configuration, eventLoop, logger)
        (self.clientLoops, self.pollSignal) = (clientLoops, pollSignal)
        sockets = ClientSockets(on: eventLoop)
        authenticator = Authenticator(configuration.security.digest)
        end = eventLoop.makePromise()
        admissionControl = AdmissionControl(configuration.security, protection, eventLoop: eventLoop)
        admissionControl.start(self)
        engine.diagnoseOutages { [unowned self] in outage }
        engine.setClientHost(self)
        // Closing the signal ends this cycle.
        pollSignal.onPoll = gateway.poll
        if configuration.security.closesRoot {
            rootClosing = RootClosing(engine, configuration.security.digest, logger: logger)
        }
        closeRoot()
        guard configuration.isAudited else { return }
        let log = AuditLog(replica: engine.identity.replica, logger: protection.auditLogger ?? logger)
        audit = log
        engine.setObserver(log, needsAllEvents: true)
    }

    var now: Int64 { gateway.now }
    var statistics: ServerStatistics { gateway.statistics }
    var connections: ConnectionList { gateway.connections }
    var outstandingCount: Int { gateway.outstandingCount }
    var stopReason: String? { gateway.stopReason }
    var isStopping: Bool { drained != nil || stopReason != nil }

    func peerInput(_ input: ClusterPeers.Input) {
        let gateway = gateway
        gateway.noteTime()
        if input == .messages { gateway.peerInputEnded() } else { gateway.noteInput() }
    }

    func startTicks() { gateway.startTicks(tick) }

    private func tick() {
        gateway.tick {
            activity.note(statistics, at: now)
            admissionControl.passTime(self)
            closeRoot()
            disconnectClientsIfRemoved()
            remote.forgetClosed(at: now)
            engine.watchHealth()
            writeNotices()
        }
    }

    private func closeRoot() { if rootClosing?.isDone(at: now) == true { rootClosing = nil } }

    private func writeNotices() {
        logger.log(engine.takeNotices())
    }

    var gateway: WireGateway {
        if let ownGateway { return ownGateway }
        let settings = configuration.gatewaySettings(hasClientLoops: clientLoops != nil)
        let gateway = WireGateway(engine, settings: settings, host: self, logger: logger)
        ownGateway = gateway
        return gateway
    }

    /// Lets the server be freed. Call it after its event loop has ended.
    func releaseGateway() {
        ownGateway = nil
        engine.unregisterGateways()
    }

    // MARK: Readiness

    /// Nil if this server accepts sessions, and an operator may restart another server of the cluster.
    var outage: HealthCondition? {
        engine.outage(ageMax: gateway.sessions.staleMillisecondsMax)
            ?? closedReason.map { HealthCondition(.closingRoot, cause: $0, remedy: "see the server log") }
    }

    /// The role that this server reports to monitoring. During an outage it is `electing`, because health probes take
    /// any other role to mean that the server accepts sessions.
    var mode: ReplicaMode { outage == nil ? engine.mode : .electing }

    // MARK: Connections

    /// Whether a newly accepted connection is within the limits. Counts and logs a rejection.
    func admits(_ channel: any Channel) -> Bool {
        gateway.noteTime()
        guard let reason = isStopping ? "the server is stopping" : sockets.refusal(of: channel, configuration) else {
            return true
        }
        gateway.statistics.rejectedConnections += 1
        if let suppressed = rejectNote.admit(at: now) {
            let client = ClientAddress(channel.remoteAddress).endpoint
            logger.warning(
                "connection rejected",
                metadata: ["client": "\(client)", "reason": "\(reason)", "suppressed": "\(suppressed)"])
        }
        return false
    }

    func noteForeign(_ connection: Connection, protocolName: String) {
        guard let suppressed = foreignNote.admit(at: now) else { return }
        logger.warning(
            "\(protocolName) on the ZooKeeper client port",
            metadata: ["client": "\(connection.endpoint)", "suppressed": "\(suppressed)"])
    }

    func channelClosed(_ channel: ClientChannel) {
        if sockets.remove(channel), sockets.count == 0 { drained?.succeed() }
    }

    // MARK: The end

    /// Stops taking requests, and answers the outstanding ones.
    ///
    /// - Returns: a future that completes when the last connection has closed.
    func drain() -> EventLoopFuture<Void> {
        if let drained { return drained.futureResult }
        let promise = eventLoop.makePromise(of: Void.self)
        drained = promise
        audit?.note(server: "serverStop", "invoked")
        for connection in connections.all { connection.finish() }
        if sockets.count == 0 { promise.succeed() }
        return promise.futureResult
    }

    func endWait(_ reason: String?) { if !exchange(&isEnded, with: true) { end.succeed(reason) } }

    /// Closes the engine. Nothing may be called afterwards.
    func close() throws {
        stopServing()
        try engine.close()
    }

    func stopServing() {
        endWait(nil)
        admissionControl.stop()
        sockets.stop()
        listings.stop()
        remote.forgetClosed(at: now)
        gateway.stop()
        writeNotices()
    }
}

extension ZooKeeperServer: GatewayHost {
    package var nanoseconds: Int64 { Int64(NIODeadline.now().uptimeNanoseconds) }

    /// The task runs after the input of all channels that were ready in this event-loop iteration has been read.
    package func scheduleTurnEnd() { eventLoop.assumeIsolated().execute { self.gateway.endTurn() } }

    package func schedulePoll() { pollSignal.raise() }

    package func schedule(atNanoseconds time: Int64, _ body: @escaping () -> Void) {
        eventLoop.assumeIsolated().scheduleTask(deadline: .uptimeNanoseconds(UInt64(time)), body)
    }

    package func willWrite(toSocketCount count: Int) { sockets.willWrite(toSocketCount: count, at: now) }

    package func didWrite() {
        sockets.didWrite()
        clientLoops?.flush()
    }

    package var makeBlock: @Sendable (RawSpan) -> any OutputBlock { { ChannelBlock($0) } }

    package func randomNumber() -> UInt64 {
        var generator = SystemRandomNumberGenerator()
        return generator.next()
    }

    package var closedReason: String? { rootClosing == nil ? nil : "aviary.closedRoot has not taken effect yet" }

    package var isAuditBehind: Bool { audit?.isBehind == true }

    package func displayName(of identity: ClientIdentities.Identity) -> [UInt8] {
        // Credentials without a colon may be a bare password.
        let isSecret = identity.name != identity.id && Authenticator.isDigestIdentity(identity.id, of: identity.name)
        return isSecret ? [UInt8(ascii: "x")] : identity.name
    }

    package func digest(of bytes: [UInt8]) -> [UInt8] { Digest.sha256.hash(bytes) }

    package func administer(_ body: RawSpan, from connection: Connection, into bytes: ByteBuilder) throws -> ErrorCode {
        try remote.answer(body, of: connection, into: bytes, self)
    }

    package func engineStopped(_ reason: String) { endWait(reason) }
}

extension ServerConfiguration {
    fileprivate func gatewaySettings(hasClientLoops: Bool) -> GatewaySettings {
        var settings = GatewaySettings()
        settings.sessionTimeoutMilliseconds = sessionTimeoutMilliseconds
        settings.connectTimeoutMilliseconds = connectTimeoutMilliseconds
        settings.memoryByteCount = ResourceLimits.current.memoryByteCount ?? .max
        settings.frameByteCountMax = frameByteCountMax
        settings.outstandingRequestCountMax = outstandingRequestCountMax ?? .max
        settings.outstandingRequestsPerConnectionMax = outstandingRequestsPerConnectionMax
        settings.unreadReplyByteCountMax = unreadReplyByteCountMax
        settings.watchesPerConnectionMax = watchesPerConnectionMax
        (settings.rateLimits, settings.slowRequestMilliseconds) = (rateLimits, slowRequestMilliseconds)
        (settings.usesBackoff, settings.readsAreLinearizable) = (usesBackoff, readsAreLinearizable)
        (settings.allowsReadOnlyMode, settings.isAudited) = (allowsReadOnlyMode, isAudited)
        (settings.serverNumber, settings.answersAtOnce) = (serverNumber, !hasClientLoops)
        return settings
    }
}
