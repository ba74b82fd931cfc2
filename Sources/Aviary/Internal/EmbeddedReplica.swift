internal import Clustering
internal import Consensus
internal import CoreTypes
internal import Logging
internal import PosixIO
internal import ReplicaEngine
import SystemPackage

#if Network
internal import PeerTransport
internal import TLS
#endif

/// The cluster side of an embedded replica: its membership and the queues that carry peer messages.
///
/// Thread: the opening thread until the engine is open, then the driver.
final class EmbeddedReplica {
    let member: ClusterMember
    private let queues: PeerQueues
    private let configuration: ClusterConfiguration
    private let wake: EngineWake
    private var opened: Result<ReplicaEngine, any Error>?

    /// The maximum sleep during bootstrap. Any peer event ends the sleep early.
    private static let sleepMilliseconds: UInt64 = 250

    /// - Parameter configuration: a validated configuration.
    /// - Throws: an error if the directory cannot be used for this replica.
    init(
        _ configuration: ClusterConfiguration, directory: String, options: EngineOptions, wake: EngineWake
    ) throws(AviaryError) {
        self.configuration = configuration
        self.wake = wake
        let configured = try configuration.configuredMembers()
        var options = options
        options.replica = configuration.ownID
        let logger = configuration.logger ?? Logger(label: "aviary", factory: { _ in SwiftLogNoOpLogHandler() })
        // Refuse an empty directory if only one member is configured. The configuration could be that of the first
        // replica of a cluster that has since grown, and the replica could have lost its data. Bootstrapping would then
        // create a second, independent cluster.
        if configuration.members.count == 1,
            (try? DataDirectory.state(in: FilePath(directory), RealFileSystem())) == nil
        {
            throw AviaryError(
                .badArguments,
                """
                \(directory): cannot bootstrap a single-member cluster from an empty directory; list the other \
                members, or open it without a cluster first
                """
            )
        }
        do throws(EngineError) {
            // A store recognizes the sessions of its earlier runs by its ID.
            if case .founded(let known)? = try? DataDirectory.state(in: FilePath(directory), RealFileSystem()),
                known.initialMembers == nil, known.serverID != configuration.ownServerID
            {
                throw EngineError(
                    .damaged,
                    "\(directory): the directory belongs to server \(known.serverID); a standalone store keeps that ID in a cluster"
                )
            }
            let state = try DataDirectory.prepareMember(
                configuration.ownID, serverID: configuration.ownServerID, directory: directory,
                logDirectory: options.logDirectory)
            member = try ClusterMember(configured: configured, terms: configuration.terms, state: state, logger: logger)
            { [options] replication in
                var options = options
                options.cluster = replication
                return try ReplicaEngine.open(directory: directory, options: options) { wake.raise() }
            }
        } catch {
            throw AviaryError(error)
        }
        queues = PeerQueues(try configuration.endpoint(logger)) { wake.raise() }
    }

    /// Connects to the peers and, on the first start, bootstraps the cluster. This call blocks.
    ///
    /// - Throws: the reason for a failure, or `notReady` if the deadline passes. Nothing remains open in either case.
    func bootstrap(until deadline: Tick, orUntil isGivenUp: () -> Bool) throws(AviaryError) -> ReplicaEngine {
        do throws(AviaryError) {
            try begin(isGivenUp: isGivenUp)
            let waitMilliseconds = min(
                ClusterMember.observerWaitMilliseconds, UInt64(clamping: configuration.openTimeoutMilliseconds) / 2)
            let observerDeadline = MonotonicClock.tick.adding(milliseconds: waitMilliseconds)
            while opened == nil {
                let now = MonotonicClock.tick
                guard now < deadline, !isGivenUp() else { throw Self.notReady(configuration, member, nil) }
                _ = wake.wait(nanoseconds: min(deadline.rawValue - now.rawValue, Self.sleepMilliseconds) * 1_000_000)
                queues.deliver(to: member)
                if now >= observerDeadline { member.stopWaitingForObservers() }
            }
            return try openedEngine()
        } catch {
            queues.stop()
            if case .success(let engine) = opened { try? engine.close() }
            throw error
        }
    }

    private func begin(isGivenUp: () -> Bool) throws(AviaryError) {
        guard member.prepare(queues, onOpened: { [unowned self] in opened = $0 }) else { return }
        do {
            try queues.start(for: member, isGivenUp: isGivenUp)
        } catch is InProcessEndpoint.Taken {
            throw AviaryError(
                .badArguments,
                "replica \(configuration.replica) is already in this network; give each store a unique number")
        } catch {
            #if Network
            if let error = error as? PeerTransportError {
                if case .cannotListen = error { throw AviaryError(.system, "\(error)") }
                throw AviaryError(.badArguments, "\(error)")
            }
            #endif
            throw AviaryError(
                .system,
                "replica \(configuration.names(of: [configuration.ownID])) cannot listen for its peers: \(error)")
        }
        member.begin()
    }

    private func openedEngine() throws(AviaryError) -> ReplicaEngine {
        switch opened {
        case .success(let engine): return engine
        case .failure(let error as EngineError): throw AviaryError(error)
        case .failure(let error): throw AviaryError(.system, "\(error)")
        case nil: throw Self.notReady(configuration, member, nil)
        }
    }

    // MARK: The driver

    /// Processes the peer messages received since the last call.
    func takeMessages() { queues.deliver(to: member) }

    /// Disconnects from the peers. This call blocks.
    func stop() {
        // The driver may be on the event loop of the store's server, where SwiftNIO forbids waiting for another loop.
        DedicatedThread(name: "aviary-stop") { [queues] in queues.stop() }.join()
    }

    static func diskProblem(of engine: ReplicaEngine) -> String? {
        let condition = engine.checkHealth().conditions.first {
            [.diskFull, .lowDiskSpace, .writesRefused].contains($0.kind)
        }
        return condition.map { "\($0.cause); \($0.remedy)" }
    }

    /// Builds a `notReady` error that explains why the replica is not serving.
    static func notReady(
        _ configuration: ClusterConfiguration, _ member: ClusterMember, _ engine: ReplicaEngine?
    ) -> AviaryError {
        let time = "after \(configuration.openTimeoutMilliseconds) ms"
        var text: String
        if let engine {
            let missing = member.configured.voters.filter { $0 != member.identity.replica }
                .filter { !member.connectedReplicas.contains($0) }
            text =
                ClusterStatus(engine, member).leader.map {
                    "\(time), this replica has not caught up with the leader, replica \($0)"
                } ?? "\(time), there is no leader: an election needs a majority of the voters"
            if !missing.isEmpty { text += "; not connected: \(configuration.names(of: missing))" }
            if let problem = diskProblem(of: engine) { text += "; \(problem)" }
        } else {
            text = "\(time), the cluster has not bootstrapped: its first start needs all voters"
            if !member.missingVoters.isEmpty { text += "; missing: \(configuration.names(of: member.missingVoters))" }
        }
        if let lastError = member.lastError { text += "; \(lastError)" }
        return AviaryError(.notReady, text)
    }
}

extension ClusterConfiguration {
    fileprivate func endpoint(_ logger: Logger) throws(AviaryError) -> any PeerEndpoint {
        switch transport {
        case .inProcess(let network): return InProcessEndpoint(network.peers, replica: ownID)
        case .network:
            #if Network
            let own = members.first { $0.id == ownID }?.address ?? PeerAddress(host: "127.0.0.1", port: 0)
            var peers: [ReplicaID: PeerAddress] = [:]
            for member in members where member.id != ownID { peers[member.id] = member.address }
            var addresses = NetworkEndpoint.Addresses(
                listen: own, peers: peers, voters: members.filter { !$0.isObserver }.map(\.id).sorted(),
                secret: secret?.bytes)
            addresses.serverIDs = serverIDs
            addresses.listenRetryCount = min(
                Int(clamping: openTimeoutMilliseconds / 1_000), ListenPatience.defaultRetryCount)
            do {
                addresses.tls = try tls.map {
                    try PeerTLS(
                        TLSSettings(
                            keyStore: $0.keyStore, trustStore: $0.trustStore, password: $0.password, revoked: $0.revoked
                        ),
                        isDialled: dialsWithTLS, allowsPlain: tlsUse != .required)
                }
            } catch {
                throw AviaryError(.badArguments, "\(error)")
            }
            return NetworkEndpoint(addresses, logger: logger)
            #else
            invariantBroken(
                "`check` rejects the network transport in a build without the Network trait", #fileID, #line)
            #endif
        }
    }
}
