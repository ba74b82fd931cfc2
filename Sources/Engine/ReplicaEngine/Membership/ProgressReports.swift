internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import ZnodeTree

/// The reports in which replicas tell each other how far they have synced and whether they are up to date. With them, any
/// replica can validate a reconfiguration and see when it is complete.
final class ProgressReports {
    struct Report {
        var incarnation: Incarnation
        var durableThrough: Slot
        /// When the replica began to report that it is up to date; nil while it lags.
        var currentSince: Tick?
        var received: Tick
    }

    /// The last report of each connected peer.
    private var others: [ReplicaID: Report] = [:]
    /// The last slot that is applied and durable here.
    private var durableThrough = Slot.none
    /// A pending update: `durableThrough` advances to `slot` once the log is durable through `sequence`.
    private var mark: (slot: Slot, sequence: LogSequence)?
    private var sent = (durableThrough: Slot.none, isCurrent: false)
    private var dueTick = Tick(rawValue: 0)

    private static let periodMilliseconds: UInt64 = 1_000

    subscript(replica: ReplicaID) -> Report? { others[replica] }

    func connectionChanged(_ replica: ReplicaID, now: Tick) { (others[replica], dueTick) = (nil, now) }

    func health(of replica: ReplicaID, _ engine: ReplicaEngine) -> ReplicaHealth {
        if replica == engine.cluster.own {
            let isFresh = engine.freshness.tick.map {
                engine.time.now < $0.adding(milliseconds: Self.periodMilliseconds)
            }
            return isFresh == true && !engine.receiver.isInstalling ? .current : .behind
        }
        // Peers that run version 0.1 send no progress reports, so assume that they are up to date.
        if let versions = engine.links.versions[replica], versions.commands < CommandVersion.third { return .current }
        guard let report = others[replica],
            engine.time.now < report.received.adding(milliseconds: 2 * Self.periodMilliseconds)
        else { return .away }
        return report.currentSince == nil ? .behind : .current
    }

    /// Whether a quorum of the newest membership's voters has synced all slots before the one at which that membership
    /// takes effect.
    func hasQuorumSyncedEarlierSlots(_ engine: ReplicaEngine) -> Bool {
        let count = engine.cluster.members.filter(\.isVoter).map(\.identity).count { voter in
            let report = others[voter.replica].flatMap { $0.incarnation == voter.incarnation ? $0 : nil }
            let durable =
                voter == engine.consensus.state.configuration.identity ? durableThrough : report?.durableThrough
            return durable.map { $0.next >= engine.cluster.newestFirstSlot } ?? false
        }
        return count >= engine.cluster.newestMembership.quorumCount
    }

    /// Sends a progress report to the peers once a second. A report also goes out at once if this replica has caught
    /// up, has fallen behind, or has just synced all slots before the newest membership, because a reconfiguration may
    /// be waiting for that.
    func tick(_ engine: ReplicaEngine) {
        if let mark, mark.sequence <= engine.log.durableSequence {
            durableThrough = max(durableThrough, mark.slot)
            self.mark = nil
        }
        if mark == nil, !engine.records.lacksValue(through: engine.slots.applied) {
            mark = (min(engine.slots.applied, engine.records.recordedChosenSlot), engine.slots.appliedSequence)
        }
        let isCurrent = health(of: engine.cluster.own, engine) == .current
        let firstSlot = engine.cluster.newestFirstSlot
        let reachesMembership = sent.durableThrough.next < firstSlot && firstSlot <= durableThrough.next
        guard engine.time.now >= dueTick || isCurrent != sent.isCurrent || reachesMembership else { return }
        sent = (durableThrough, isCurrent)
        dueTick = engine.time.now.adding(milliseconds: Self.periodMilliseconds)
        for replica in engine.links.connected where engine.links.commandVersion(of: replica) >= CommandVersion.third {
            engine.links.send(.standing(durableThrough: durableThrough, isCurrent: isCurrent), to: replica)
        }
    }

    func receive(durableThrough slot: Slot, isCurrent: Bool, from sender: ReplicaIdentity, _ engine: ReplicaEngine) {
        let since = others[sender.replica]?.currentSince ?? engine.time.now
        others[sender.replica] = Report(
            incarnation: sender.incarnation, durableThrough: slot, currentSince: isCurrent ? since : nil,
            received: engine.time.now)
        if engine.cluster.isCutOff(sender.replica) {
            engine.links.report(.removed(asOf: engine.slots.applied), to: sender.replica)
        }
        engine.step { $0.peerReportedChosen(through: slot, from: sender.replica, into: &$1) }
    }
}
