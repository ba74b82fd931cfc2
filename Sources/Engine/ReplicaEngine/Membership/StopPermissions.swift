internal import Consensus
package import CoreTypes
internal import PeerWire

/// Decides whether a server may stop: would the other voters form a working quorum among themselves?
///
/// The leader grants the permissions, and counts their holders as stopped. A holder reports its permission until it expires or
/// the process ends. A new leader counts on a voter only after a report with the new ballot, and from then on that voter accepts
/// no verdict of an earlier leader. So the quorum of the newest grant never includes a server that may stop.
package final class StopPermissions {
    package enum Answer: Equatable {
        case granted
        case refused(String)
    }

    package static let lifetimeSeconds: UInt64 = 120

    let map: LinkMap
    private let time: DriverClock
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let cluster: ClusterView
    private let reports: ProgressReports
    private let capacity: WriteCapacity

    /// The answer to the last request; nil while there is none.
    package private(set) var answer: Answer?
    private var lastRequest: UInt64 = 0
    private var isAsking = false
    private var expiry: Tick?
    /// This replica's verdicts on the requests that their senders still report.
    private var verdicts: [ReplicaID: StopVerdict] = [:]
    private var dueTick = Tick(rawValue: 0)

    init(state: EngineState, reports: ProgressReports, capacity: WriteCapacity) {
        map = LinkMap(state: state, reports: reports)
        time = state.time
        links = state.links
        consensus = state.consensus
        cluster = state.cluster
        self.reports = reports
        self.capacity = capacity
    }

    package var brokenLinks: [[ServerID]] { map.brokenLinks }

    package func mayStop(_ replica: ReplicaID) -> Bool {
        map[replica]?.mayStop == true || verdicts[replica]?.isGranted == true
    }

    /// Whether a server's disk is too full even for small writes.
    package func cannotWrite(_ replica: ReplicaID) -> Bool {
        replica == cluster.own ? capacity.isSidelined : capacity.peers.isShort(replica, for: .small)
    }

    func connectionChanged(_ replica: ReplicaID) {
        verdicts[replica] = nil
        map.connectionChanged(replica)
    }

    func tick() { if time.now >= dueTick { review() } }

    private func review() {
        dueTick = time.now.adding(milliseconds: 100)
        if let end = expiry, time.now >= end { expiry = nil }
        publish()
        verdicts = verdicts.filter { map[$0]?.stopRequest == $1.request && $1.ballot == consensus.followedBallot }
        guard consensus.isProposing, reports.health(of: cluster.own) == .current else { return }
        for replica in links.connected + [cluster.own] { judge(replica) }
    }

    private func publish() { map.publish(stopRequest: isAsking ? lastRequest : 0, mayStop: expiry != nil) }

    // MARK: Asking

    /// Asks until there is an `answer`, or until `stopAsking`. An earlier permission stays valid.
    package func ask() {
        if !isAsking { lastRequest += 1 }
        isAsking = true
        answer = nil
        let mayVote =
            voters.contains { $0.replica == cluster.own } || cluster.servers?.voters.contains(cluster.own) == true
        if !mayVote || cluster.isReportedRemoved { conclude(.granted) } else { review() }
    }

    package func stopAsking() {
        isAsking = false
        publish()
    }

    /// Returns this server's permission.
    package func cancel() {
        expiry = nil
        conclude(.refused("the request was cancelled"))
    }

    func receive(_ verdict: StopVerdict) {
        guard isAsking, verdict.request == lastRequest, verdict.ballot == consensus.followedBallot else { return }
        conclude(verdict.isGranted ? .granted : .refused(explain(remaining: verdict.remaining)))
    }

    private func conclude(_ answer: Answer) {
        self.answer = answer
        if answer == .granted { expiry = time.now.adding(milliseconds: Self.lifetimeSeconds * 1_000) }
        stopAsking()
    }

    private func explain(remaining: [ReplicaID]) -> String {
        guard cluster.voters.count > 2 else { return "a cluster needs three voters to keep a quorum without one" }
        let others = Set(voters.map(\.replica)).subtracting(remaining + [cluster.own]).sorted()
        let causes =
            others.map {
                "server \(cluster.serverID(of: $0)) \(impediment(of: $0) ?? "has just received permission to stop, or does not reach the leader")"
            }
            + brokenLinks.map { "servers \($0[0]) and \($0[1]) do not reach each other" }
        return causes.isEmpty ? "the other voters would have no quorum" : causes.joined(separator: ", and ")
    }

    // MARK: Granting

    private var voters: [ReplicaIdentity] {
        cluster.activeMemberships.flatMap(\.members).filter(\.isVoter).map(\.identity)
    }

    private func identity(of replica: ReplicaID) -> ReplicaIdentity? {
        if replica == cluster.own { return cluster.identity.own }
        return reports[replica].map { ReplicaIdentity(replica: replica, incarnation: $0.incarnation) }
    }

    /// Why a quorum cannot rely on a voter.
    private func impediment(of replica: ReplicaID) -> String? {
        let health = reports.syncedHealth(of: replica)
        if health != .current { return "is \(health.rawValue)" }
        if mayStop(replica) { return "has permission to stop" }
        if cannotWrite(replica) { return "has a full disk" }
        if identity(of: replica).map(voters.contains) != true { return "is waiting for its vote" }
        return map[replica]?.ballot == consensus.followedBallot ? nil : "is changing leaders"
    }

    private func judge(_ replica: ReplicaID) {
        guard let report = map[replica], report.stopRequest != 0, report.ballot == consensus.followedBallot,
            verdicts[replica] == nil
        else { return }
        let remaining = Set(voters.map(\.replica)).sorted().filter { $0 != replica && impediment(of: $0) == nil }
        let verdict = StopVerdict(
            ballot: report.ballot, request: report.stopRequest,
            isGranted: remaining.contains { canLead($0, among: remaining) }, remaining: remaining)
        guard replica != cluster.own else { return receive(verdict) }
        verdicts[replica] = verdict
        links.send(.stopVerdict(verdict), to: replica)
    }

    private func canLead(_ leader: ReplicaID, among remaining: [ReplicaID]) -> Bool {
        let reached = remaining.filter { map.areLinked(leader, $0) }.compactMap(identity)
        return !cluster.policy.barredLeaders.contains(cluster.serverID(of: leader))
            && cluster.activeMemberships.allSatisfy { membership in
                reached.count { membership.voterIndex(of: $0) != nil } >= membership.quorumCount
            }
    }
}
