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

/// A store that is a member of a cluster, with the queues that its peers' messages come through.
///
/// Thread: the one that opens the store until the engine is open, then the driver.
final class EmbeddedReplica {
    let member: ClusterMember
    private let queues: PeerQueues
    private let configuration: ClusterConfiguration
    private let wake: EngineWake
    private var opened: Result<ReplicaEngine, any Error>?

    /// The longest sleep while the cluster forms; whatever comes wakes it.
    private static let sleepMilliseconds: UInt64 = 250

    /// - Parameter configuration: checked.
    /// - Throws: why the directory cannot be that of a replica.
    init(
        _ configuration: ClusterConfiguration, directory: String, options: EngineOptions, wake: EngineWake
    ) throws(AviaryError) {
        self.configuration = configuration
        self.wake = wake
        let configured = try configuration.configuredMembers()
        var options = options
        options.replica = configuration.ownID
        let logger = configuration.logger ?? Logger(label: "aviary", factory: { _ in SwiftLogNoOpLogHandler() })
        // An empty one may be that of a first replica whose cluster has grown since.
        if configuration.members.count == 1,
            (try? DataDirectory.state(in: FilePath(directory), RealFileSystem())) == nil
        {
            throw AviaryError(
                .badArguments,
                "\(directory): an empty directory founds no cluster of one: name the other members, or open it without a cluster first"
            )
        }
        do throws(EngineError) {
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

    /// Finds the others, and forms the cluster with them if it is the first start. Blocks.
    ///
    /// - Throws: why that cannot be, or `notReady` when it is not done by the deadline; nothing is open then.
    func form(until deadline: Tick, orUntil isGivenUp: () -> Bool) throws(AviaryError) -> ReplicaEngine {
        do throws(AviaryError) {
            try begin()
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

    private func begin() throws(AviaryError) {
        guard member.prepare(queues, onOpened: { [unowned self] in opened = $0 }) else { return }
        do {
            try queues.start(for: member)
        } catch is InProcessEndpoint.Taken {
            throw AviaryError(
                .badArguments,
                "replica \(configuration.replica) is in this network already: give each store a number of its own")
        } catch {
            #if Network
            if let error = error as? PeerTransportError { throw AviaryError(.badArguments, "\(error)") }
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

    /// Takes in what peers sent since the last call.
    func takeMessages() { queues.deliver(to: member) }

    /// Leaves the others. Blocks.
    func stop() { queues.stop() }

    /// What is missing for a replica to serve.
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
                    "\(time) replica \($0) leads, and this one has not caught up with it"
                } ?? "\(time) nobody leads: more than half of the voters are needed"
            if !missing.isEmpty { text += "; not connected: \(configuration.names(of: missing))" }
        } else {
            text = "\(time) the cluster is not formed: its first start needs all voters"
            if !member.missingVoters.isEmpty { text += "; missing: \(configuration.names(of: member.missingVoters))" }
        }
        if let trouble = member.trouble { text += "; \(trouble)" }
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
            invariantBroken("a network that `check` has refused", #fileID, #line)
            #endif
        }
    }
}
