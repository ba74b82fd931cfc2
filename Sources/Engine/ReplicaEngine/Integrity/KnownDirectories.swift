internal import Consensus
internal import CoreTypes
internal import PeerWire

/// Tells a duplicate server from one whose disk was replaced. Both connect with a voter's ID and a new incarnation, but
/// only a duplicate runs at the same time as the voter. The article *Replication* has the protocol.
final class KnownDirectories {
    private let diagnostics: Diagnostics
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let cluster: ClusterView

    /// The directories that were in use while the voter with the same server ID was running, oldest first.
    private(set) var duplicates: [ReplicaIdentity] = []
    /// The directories that have lost their vote, oldest first. The initial voters are omitted.
    private(set) var formerVoters: [ReplicaIdentity] = []
    /// Increases with each new entry.
    private(set) var changeCount = 0

    /// The length of each list. A process that restarts with an empty directory has a new incarnation each time.
    static let countMax = 64

    init(state: EngineState) {
        diagnostics = state.diagnostics
        links = state.links
        consensus = state.consensus
        cluster = state.cluster
    }

    /// Whether a data directory is known to have a vote, or to have had one.
    func hasVoted(_ directory: ReplicaIdentity) -> Bool {
        formerVoters.contains(directory)
            || (cluster.activeMemberships + [cluster.identity.firstMembership]).contains {
                $0.voterIndex(of: directory) != nil
            }
    }

    /// Whether a data directory may never get a vote, because it was in use while the voter with its ID was running.
    func isDuplicate(_ directory: ReplicaIdentity) -> Bool {
        duplicates.contains(directory) && !hasVoted(directory)
    }

    /// Records a finding, unless it is known.
    ///
    /// - Returns: whether it is new.
    @discardableResult
    func record(_ finding: DirectoryFinding, of directory: ReplicaIdentity) -> Bool {
        switch finding {
        case .duplicate where !duplicates.contains(directory) && !hasVoted(directory):
            duplicates = duplicates.suffix(Self.countMax - 1) + [directory]
        case .formerVoter
        where !formerVoters.contains(directory) && cluster.identity.firstMembership.voterIndex(of: directory) == nil:
            formerVoters = formerVoters.suffix(Self.countMax - 1) + [directory]
        case .duplicate, .formerVoter, .refused: return false
        }
        changeCount += 1
        return true
    }

    /// Records the voters of `previous` that have no vote in `newest`.
    func follow(_ newest: Membership, after previous: Membership) {
        for member in previous.members where member.isVoter && newest.voterIndex(of: member.identity) == nil {
            record(.formerVoter, of: member.identity)
        }
    }

    func receive(_ finding: DirectoryFinding, of directory: ReplicaIdentity) {
        guard finding == .refused else {
            record(finding, of: directory)
            return
        }
        // This process is running after the peer refused the other one, so its disk was not lost.
        let own = consensus.state.configuration.identity
        guard directory.replica == own.replica, cluster.newestMembership.voterIndex(of: own) != nil,
            !hasVoted(directory)
        else { return }
        if record(.duplicate, of: directory) {
            diagnostics.log(
                "duplicate server ID: another process uses this server's ID, and will get no vote; stop it",
                ["incarnation": directory.incarnation.value])
        }
        for peer in links.connected { links.send(.directory(directory, .duplicate), to: peer) }
    }

    /// Sends all findings to a peer that has just connected.
    func share(with peer: ReplicaID) {
        for directory in formerVoters { links.sendIfConnected(.directory(directory, .formerVoter), to: peer) }
        for directory in duplicates { links.sendIfConnected(.directory(directory, .duplicate), to: peer) }
    }
}
