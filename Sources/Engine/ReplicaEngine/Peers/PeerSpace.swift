internal import Consensus
internal import CoreTypes
internal import PeerWire

/// Tracks which voters are short of disk space, and tells the peers when this replica is.
final class PeerSpace {
    private let time: DriverClock
    private let links: PeerLinks
    private let cluster: ClusterView
    private let reports: ProgressReports

    private var short: [(replica: ReplicaID, until: Tick)] = []
    private var dueTick = Tick(rawValue: 0)

    private static let periodMilliseconds: UInt64 = 250

    init(_ time: DriverClock, _ links: PeerLinks, _ cluster: ClusterView, _ reports: ProgressReports) {
        (self.time, self.links, self.cluster, self.reports) = (time, links, cluster, reports)
    }

    func receiveLowSpace(from replica: ReplicaID) {
        short.removeAll { $0.replica == replica }
        short.append((replica, time.now.adding(milliseconds: 4 * Self.periodMilliseconds)))
    }

    func tick(isShort: Bool) {
        let now = time.now
        short.removeAll { now >= $0.until }
        guard isShort, now >= dueTick else { return }
        dueTick = now.adding(milliseconds: Self.periodMilliseconds)
        for replica in links.connected { links.report(.lowSpace, to: replica) }
    }

    func isShort(_ replica: ReplicaID) -> Bool { short.contains { $0.replica == replica } }

    /// The other voters that are reachable and have space.
    var ableVoters: [ReplicaID] {
        cluster.voters.filter { $0 != cluster.own && !isShort($0) && reports.health(of: $0) != .away }
    }

    /// Whether the cluster can write without this replica's disk.
    var othersSuffice: Bool { cluster.isClustered && ableVoters.count >= cluster.newestMembership.quorumCount }

    /// Whether every quorum needs a peer that is short of space.
    var needsShortPeer: Bool {
        guard !short.isEmpty, cluster.voters.contains(where: isShort) else { return false }
        return ableVoters.count + (cluster.voters.contains(cluster.own) ? 1 : 0) < cluster.newestMembership.quorumCount
    }
}
