internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// Negotiation of the active command version, which every member must support. The article *0010* has the safety
/// argument.
///
/// Invariants:
/// - A leader proposes a higher version only while every member is connected and has reported that it supports that
///   version. A standalone server does so only when a request needs it.
/// - While any member holds upgrades, a leader proposes a higher version only within a second of a request to finalize.
/// - As an exception, the first proposal of a tree that starts without ACL checks, or with a hold, does not wait for
///   absent members.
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
    /// The highest version that a request has needed. A standalone server activates a version only on such demand.
    @safe @exclusivity(unchecked) private(set) var wanted: UInt16
    /// The zxid of a tree that no release has served.
    private let unservedZxid: Zxid
    /// Until then, this leader ignores holds. The request expires, so that a failed one cannot take effect much later.
    private var finalizingEnd = Tick(rawValue: 0)

    /// A hold keeps back the newest version, even if an earlier release introduced it.
    private static let heldMax = ProposalHeader.stateMachineVersion - 1

    init(state: EngineState, recorder: VersionRecorder) {
        options = state.parts.options
        diagnostics = state.diagnostics
        self.recorder = recorder
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        time = state.time
        // An import leaves a state.parts.shared at slot 1. A standalone server also has a first start after a repair.
        let isFounding = options.isFirstStart && (cluster.isClustered || slots.applied.rawValue <= 1)
        unservedZxid = isFounding ? slots.appliedZxid : Zxid(rawValue: 0)
        active = state.parts.shared.withLock { $0.commandVersion }
        // An existing state.parts.shared may hold quota znodes from before quota usage was tracked. Tracking needs version 2.
        wanted = state.parts.shared.withLock { (try? $0.hasQuotas()) == true } ? CommandVersion.second : 1
    }

    func want(_ version: UInt16) { wanted = max(wanted, version) }

    /// The version of the next proposal: the highest that every member supports, and never lower than the active one.
    func next() -> UInt16 {
        var common = options.commandVersionMax
        guard common > active else { return active }
        guard cluster.isClustered else {
            if isFinalizing || startsHeld { return common }
            return max(min(needsVersionToSkipACLs ? CommandVersion.fifth : wanted, available), active)
        }
        // A new tree has no release to return to.
        let ignoresHolds = isFinalizing || isNew
        if holds, !ignoresHolds { return active }
        for scheduled in consensus.state.memberships {
            for member in scheduled.membership.members where member.identity.replica != cluster.own {
                let replica = member.identity.replica
                // The first proposal decides whether a new tree skips ACL checks, so it cannot wait for absent members.
                if consensus.isProposing, startsWithoutACLChecks || startsHeld, links.versions[replica] == nil {
                    continue
                }
                common = min(common, links.commandVersion(of: replica))
                if !ignoresHolds, mayHold(replica) { return active }
            }
        }
        return max(common, active)
    }

    /// The highest version that a request may rely on. A standalone server activates it on demand.
    var available: UInt16 {
        if cluster.isClustered { return active }
        return max(active, min(holds ? Self.heldMax : .max, options.commandVersionMax))
    }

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

    /// Whether the leader must cause a proposal, because an activation must not wait for a client's write.
    var needsProposal: Bool { (isFinalizing || startsHeld) && next() > active }

    private var isFinalizing: Bool { time.now < finalizingEnd }

    /// Only a leader can rely on this. A tree that has followed ZooKeeper starts at version 2 if it has quotas.
    private var isNew: Bool {
        active <= CommandVersion.second && slots.appliedZxid == unservedZxid && slots.applied >= slots.chosen
    }

    /// Whether the next proposal decides the version at which a new tree is held.
    private var startsHeld: Bool { options.holdsUpgrades && isNew }

    private func mayHold(_ replica: ReplicaID) -> Bool {
        links.awaitsProfile(of: replica) || links.versions[replica]?.profile?.holdsUpgrades == true
    }

    // MARK: Formats

    /// Adopts the version that is active in the tree.
    func follow(_ version: UInt16, since slot: Slot) {
        guard version > active else { return }
        active = version
        // A directory that starts at this version was never used by an older binary, so there is no upgrade to log.
        guard slot.rawValue > 1 else { return }
        diagnostics.log(
            "command version activated; older binaries are now refused", ["version": version, "slot": slot.rawValue])
    }

    /// Whether the log may take a batch. If not, the batch waits like any record that the log refuses.
    func mayLog(_ batch: ProposalBatch) -> Bool {
        cluster.identity.commandVersion >= options.commandVersionMax || recorder.ensure(batch.commandVersion)
    }

    /// Whether the tree is new and this replica is configured to skip ACL checks, so that as the leader it would start
    /// the tree without them. A tree imported from ZooKeeper counts as new only on the first server start, even if no
    /// client connected to an earlier run.
    var startsWithoutACLChecks: Bool {
        // A tree that has followed ZooKeeper starts at version 2 if it has quotas.
        options.aclSetting != .check && active <= (options.isFirstStart ? CommandVersion.second : 1)
            && slots.applied.rawValue <= (options.isFirstStart ? 1 : 0)
    }

    private var needsVersionToSkipACLs: Bool { options.aclSetting == .skip || startsWithoutACLChecks }

    /// Leader only: requests an upgrade to command version 5 if the batch holds a write by the SASL user `super`, whose
    /// privileges need that version. Logs a notice if the cluster cannot upgrade yet.
    func wantForSASLSuper(in batch: ProposalBatch) {
        guard max(active, wanted) < CommandVersion.fifth else { return }
        let bytes = batch.bytes
        guard CommandVersion.hasWriteBySASLSuper(bytes.bytes, commandCount: batch.commandCount) else { return }
        want(CommandVersion.fifth)
        guard next() < CommandVersion.fifth else { return }
        diagnostics.log(
            """
            writes of the SASL user super do not match other users' ACL entries yet: a member is down or runs a \
            release before 0.3; upgrade and start all servers
            """)
    }
}
