internal import Consensus
internal import CoreTypes
internal import PeerWire

/// Tracks which voters are short of disk space, and tells the peers when this replica is.
final class PeerSpace {
    private let time: DriverClock
    private let links: PeerLinks
    private let cluster: ClusterView
    private let reports: ProgressReports

    /// The peers that refuse growth, with the highest class that each still has room for.
    private var short: [(replica: ReplicaID, room: WriteClass?, until: Tick)] = []
    private var dueTick = Tick(rawValue: 0)

    private static let periodMilliseconds: UInt64 = 250

    init(state: EngineState, reports: ProgressReports) {
        time = state.time
        links = state.links
        cluster = state.cluster
        self.reports = reports
    }

    func receive(room: WriteClass?, from replica: ReplicaID) {
        short.removeAll { $0.replica == replica }
        short.append((replica, room, time.now.adding(milliseconds: 4 * Self.periodMilliseconds)))
    }

    func tick(room: WriteClass?) {
        let now = time.now
        short.removeAll { now >= $0.until }
        guard room != .growth, now >= dueTick else { return }
        dueTick = now.adding(milliseconds: Self.periodMilliseconds)
        let message: PeerMessage = room == nil ? .lowSpace : .spaceAllowance(takesLargeWrites: room == .overwrite)
        for replica in links.connected { links.send(message, to: replica) }
    }

    func isShort(_ replica: ReplicaID, for writeClass: WriteClass = .growth) -> Bool {
        short.contains { $0.replica == replica && $0.room.map { $0 < writeClass } ?? true }
    }

    /// The other voters that are reachable and have space.
    func ableVoters(for writeClass: WriteClass) -> [ReplicaID] {
        cluster.voters.filter { $0 != cluster.own && !isShort($0, for: writeClass) && reports.health(of: $0) != .away }
    }

    /// Whether the cluster can write without this replica's disk.
    func othersSuffice(for writeClass: WriteClass) -> Bool {
        cluster.isClustered && ableVoters(for: writeClass).count >= cluster.newestMembership.quorumCount
    }

    /// Whether every quorum needs a peer that is short of space.
    func needsShortPeer(for writeClass: WriteClass) -> Bool {
        guard !short.isEmpty, cluster.voters.contains(where: { isShort($0, for: writeClass) }) else { return false }
        let count = ableVoters(for: writeClass).count + (cluster.voters.contains(cluster.own) ? 1 : 0)
        return count < cluster.newestMembership.quorumCount
    }
}
