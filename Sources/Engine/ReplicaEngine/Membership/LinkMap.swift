internal import Consensus
internal import CoreTypes
internal import PeerWire

/// Exchanges `LinkReport`s, so that every server knows which of the others reach each other.
final class LinkMap {
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let cluster: ClusterView
    private let reports: ProgressReports

    private var own = LinkReport()
    private var others: [ReplicaID: LinkReport] = [:]

    init(state: EngineState, reports: ProgressReports) {
        links = state.links
        consensus = state.consensus
        cluster = state.cluster
        self.reports = reports
    }

    subscript(replica: ReplicaID) -> LinkReport? { replica == cluster.own ? own : others[replica] }

    func connectionChanged(_ replica: ReplicaID) {
        others[replica] = nil
        send(to: replica)
    }

    func receive(_ report: LinkReport, from peer: ReplicaID) { others[peer] = report }

    /// Sends this replica's report, if it has changed.
    func publish(stopRequest: UInt64, mayStop: Bool) {
        var report = LinkReport()
        report.ballot = consensus.followedBallot
        report.stopRequest = stopRequest
        report.mayStop = mayStop
        report.relocation = cluster.isDisplaced ? cluster.options?.servers?.addressesHash ?? 0 : 0
        report.heard = links.connected.filter { cluster.isMember($0) && reports.health(of: $0) != .away }
        guard exchange(&own, with: report) != report else { return }
        for replica in links.connected { send(to: replica) }
    }

    private func send(to replica: ReplicaID) { links.sendIfConnected(.links(own), to: replica) }

    /// False if either side reports that it does not hear the other.
    func areLinked(_ one: ReplicaID, _ other: ReplicaID) -> Bool {
        one == other || self[one]?.heard.contains(other) != false && self[other]?.heard.contains(one) != false
    }

    /// The pairs of running voters that do not reach each other. A voter runs if any reachable server hears it.
    var brokenLinks: [[ServerID]] {
        let witnesses = (links.connected + [cluster.own]).filter { reports.health(of: $0) != .away }
        let running = Set(witnesses + witnesses.flatMap { self[$0]?.heard ?? [] })
        let ids = cluster.voters.filter(running.contains).map(cluster.serverID).sorted()
        return ids.flatMap { one in ids.filter { one < $0 && !areLinked(one.replica, $0.replica) }.map { [one, $0] } }
    }
}
