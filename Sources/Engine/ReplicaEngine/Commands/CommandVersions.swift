internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// Negotiation of the active command version, which every member must support. The article *0010* has the safety
/// argument.
///
/// Invariants:
/// - A leader proposes a version above `CommandVersion.proposedMin` only while every member is connected and has reported
///   that it supports that version.
/// - While any member holds upgrades, a leader does so only within a second of a request to finalize.
/// - As an exception, the first proposal of a tree that starts with a hold does not wait for absent members.
/// - A replica never applies or accepts commands of a version that it does not support. It stops instead.
final class CommandVersions {
    private let options: EngineOptions
    private let time: DriverClock
    private let diagnostics: Diagnostics
    let recorder: VersionRecorder
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView

    @safe @exclusivity(unchecked) private(set) var active: UInt16
    /// The zxid of a tree that no release has served.
    private let unservedZxid: Zxid
    /// Until then, this leader ignores holds. The request expires, so that a failed one cannot take effect much later.
    private var finalizingEnd = Tick(rawValue: 0)

    init(state: EngineState, recorder: VersionRecorder) {
        options = state.parts.options
        diagnostics = state.diagnostics
        self.recorder = recorder
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        time = state.time
        // An import leaves a tree at slot 1. A standalone server also has a first start after a repair.
        let isFounding = options.isFirstStart && (cluster.isClustered || slots.applied.rawValue <= 1)
        unservedZxid = isFounding ? slots.appliedZxid : Zxid(rawValue: 0)
        active = state.parts.shared.withLock { $0.commandVersion }
    }

    /// The version of the next proposal: the highest that every member supports, and never lower than the active one.
    func next() -> UInt16 {
        var common = options.commandVersionMax
        guard common > active else { return active }
        let lowest = max(active, min(CommandVersion.proposedMin, common))
        // A new tree has no release to return to.
        let ignoresHolds = isFinalizing || isNew
        if holds, !ignoresHolds { return lowest }
        for scheduled in consensus.state.memberships {
            for member in scheduled.membership.members where member.identity.replica != cluster.own {
                let replica = member.identity.replica
                // The first proposal decides the version at which a new tree is held, so it cannot wait.
                if consensus.isProposing, holds, isNew, !links.isConnected(replica) { continue }
                common = min(common, links.commandVersion(of: replica))
                if !ignoresHolds, mayHold(replica) { return lowest }
            }
        }
        return max(common, lowest)
    }

    /// Whether the leader must cause a proposal, because an activation must not wait for a client's write.
    var needsProposal: Bool { !isUnused && next() > active }

    /// The version that operators see.
    var reported: UInt16 { isUnused && !cluster.isClustered ? next() : active }

    /// Whether nothing depends on the version yet: the tree has no command, and no server list to change.
    private var isUnused: Bool { slots.applied == .none && cluster.options?.servers == nil }

    // MARK: Holding an upgrade

    /// Whether this replica holds upgrades.
    var holds: Bool { options.holdsUpgrades }

    /// Whether a member holds back a version that this binary supports.
    var isHeld: Bool {
        active < options.commandVersionMax && !isNew
            && (holds || cluster.otherMembers.contains { links.versions[$0]?.profile?.holdsUpgrades == true })
    }

    /// Leader only: lifts the hold for a moment, if the operator asked for this binary's version.
    func finalize(_ version: UInt16) {
        guard consensus.isProposing, version == options.commandVersionMax else { return }
        finalizingEnd = time.now.adding(milliseconds: 1_000)
        if next() < version { finalizingEnd = time.now }
    }

    private var isFinalizing: Bool { time.now < finalizingEnd }

    /// Only a leader can rely on this. A tree that has followed ZooKeeper starts at version 2 if it has quotas.
    private var isNew: Bool {
        active <= CommandVersion.quotas && slots.appliedZxid == unservedZxid && slots.applied >= slots.chosen
    }

    private func mayHold(_ replica: ReplicaID) -> Bool {
        links.versions[replica].map { $0.profile?.holdsUpgrades != false } ?? false
    }

    // MARK: Formats

    /// Adopts the version that is active in the tree.
    func follow(_ version: UInt16, since slot: Slot) {
        guard version > active else { return }
        active = version
        // A directory that starts at this version was never used by an older binary, so there is no upgrade to log.
        guard slot.rawValue > 1, version > CommandVersion.proposedMin else { return }
        diagnostics.log(
            "command version activated; older binaries are now refused", ["version": version, "slot": slot.rawValue])
    }

    /// Whether the log may take a batch. If not, the batch waits like any record that the log refuses.
    func mayLog(_ batch: ProposalBatch) -> Bool {
        cluster.identity.commandVersion >= options.commandVersionMax || recorder.ensure(batch.commandVersion)
    }

    /// The setting for the next proposal. The tree cannot tell that a server has run on it without proposing anything.
    var aclSetting: ACLSetting {
        let startedWithChecks = active < CommandVersion.aclSettings && !startsWithoutACLChecks
        return options.aclSetting == .skipIfStartedSo && startedWithChecks ? .check : options.aclSetting
    }

    /// Whether the tree is new and this replica is configured to skip ACL checks, so that as the leader it would start
    /// the tree without them. A tree imported from ZooKeeper counts as new only on the first server start, even if no
    /// client connected to an earlier run.
    var startsWithoutACLChecks: Bool {
        // A tree that has followed ZooKeeper starts at version 2 if it has quotas.
        options.aclSetting != .check && active <= (options.isFirstStart ? CommandVersion.quotas : 1)
            && slots.applied.rawValue <= (options.isFirstStart ? 1 : 0)
    }
}
