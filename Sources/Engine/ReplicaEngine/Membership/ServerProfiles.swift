internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// The part of a server that owns the client connections.
package protocol ClientHost: AnyObject {
    /// The connections that have a session.
    var clientCount: Int { get }
    var acceptsClients: Bool { get }
    var isDraining: Bool { get }

    /// For a few seconds, moves the clients beyond `keptCount` to other servers, at `rate` per second.
    func rebalance(keptCount: Int, rate: Int)
}

/// Exchanges `AdminMessage`s with the peers, so that an operator can see and administer the cluster from any server.
final class ServerProfiles {
    private let time: DriverClock
    private let links: PeerLinks
    private let cluster: ClusterView
    private let versions: CommandVersions

    /// Nil without a client port.
    weak var host: (any ClientHost)?
    /// The last known release of each peer, connected or not.
    private(set) var releases: [ReplicaID: String] = [:]
    private var dueTick = Tick(rawValue: 0)

    private static let release = zip(Release.version.split(separator: "."), [1_000_000, 1_000, 1] as [UInt32])
        .reduce(UInt32(0)) { $0 + (UInt32($1.0) ?? 0) * $1.1 }

    init(state: EngineState, versions: CommandVersions) {
        time = state.time
        links = state.links
        cluster = state.cluster
        self.versions = versions
    }

    var own: ServerProfile {
        ServerProfile(
            release: Self.release, holdsUpgrades: versions.holds, clientCount: UInt32(clamping: host?.clientCount ?? 0),
            acceptsClients: host?.acceptsClients ?? false)
    }

    func peerConnected(_ replica: ReplicaID) { links.send(.admin(.profile(own)), to: replica) }

    func tick() { if time.now >= dueTick { announce() } }

    func announce() {
        dueTick = time.now.adding(milliseconds: 1_000)
        let own = own
        for replica in links.connected { links.send(.admin(.profile(own)), to: replica) }
    }

    func receive(_ message: AdminMessage, from peer: ReplicaID) {
        switch message {
        case .profile(let profile):
            links.note(profile, of: peer)
            let (number, patch) = profile.release.quotientAndRemainder(dividingBy: 1_000)
            releases[peer] = "\(number / 1_000).\(number % 1_000)" + (patch == 0 ? "" : ".\(patch)")
        case .finalize(let version): if cluster.isMember(peer) { versions.finalize(version) }
        case .rebalance(let keptCount, let rate):
            if cluster.isMember(peer) { host?.rebalance(keptCount: Int(keptCount), rate: Int(rate)) }
        }
    }
}
