internal import Consensus
package import CoreTypes
internal import ZnodeTree

/// Negotiation of the active command version, which every member must support. The article *0010* has the safety
/// argument.
///
/// Invariants:
/// - A leader proposes a higher version only while every member is connected and has reported that it supports that
///   version. A standalone server does so only when a request needs it.
/// - As an exception, the first proposal of a tree that starts without ACL checks does not wait for absent members.
/// - A replica never applies or accepts commands of a version that it does not support. It stops instead.
/// - The directory's identity file records the required version before the log holds any command of that version.
final class CommandVersions {
    @safe @exclusivity(unchecked) private(set) var active: UInt16
    /// The highest version that a request has needed. A standalone server activates a version only on such demand.
    @safe @exclusivity(unchecked) private(set) var wanted: UInt16
    /// Why the last write of the identity file failed; nil if it succeeded.
    private(set) var identityFailure: EngineError?

    init(_ tree: SharedTree) {
        active = tree.withLock { $0.commandVersion }
        // An existing tree may hold quota znodes from before quota usage was tracked. Tracking needs version 2.
        wanted = tree.withLock { (try? $0.hasQuotas()) == true } ? CommandVersion.second : 1
    }

    func want(_ version: UInt16) { wanted = max(wanted, version) }

    /// The version of the next proposal: the highest that every member supports, and never lower than the active one.
    func next(_ engine: ReplicaEngine) -> UInt16 {
        var common = engine.options.commandVersionMax
        guard common > active else { return active }
        guard engine.cluster.isClustered else {
            return max(min(engine.needsVersionToSkipACLs ? CommandVersion.fifth : wanted, common), active)
        }
        for scheduled in engine.consensus.state.memberships {
            for member in scheduled.membership.members where member.identity.replica != engine.cluster.own {
                let replica = member.identity.replica
                // The first proposal decides whether a new tree skips ACL checks, so it cannot wait for absent members.
                if engine.consensus.isProposing, engine.startsWithoutACLChecks, engine.links.versions[replica] == nil {
                    continue
                }
                common = min(common, engine.links.commandVersion(of: replica))
            }
        }
        return max(common, active)
    }

    /// Whether the store may write runs, which 0.1 and 0.2 cannot read. In a cluster that waits until no member can
    /// roll back.
    func allowsRuns(_ engine: ReplicaEngine) -> Bool { !engine.cluster.isClustered || active >= CommandVersion.fifth }

    /// Adopts the version that is active in the tree.
    func follow(_ version: UInt16, since slot: Slot, _ engine: ReplicaEngine) {
        guard version > active else { return }
        active = version
        // A directory that starts at this version was never used by an older binary, so there is no upgrade to log.
        guard slot.rawValue > 1 else { return }
        engine.diagnostics.log(
            "command version activated; older binaries are now refused", ["version": version, "slot": slot.rawValue])
    }

    /// Records in the identity file the version needed to open the directory. Durable on success.
    ///
    /// If the disk is full, `mayLog` tries again before the next batch is logged. Any other failure stops the engine.
    @discardableResult
    func record(_ version: UInt16, _ engine: ReplicaEngine) -> Bool {
        guard version > engine.cluster.identity.commandVersion else { return true }
        var raised = engine.cluster.identity
        raised.commandVersion = version
        do throws(EngineError) {
            try engine.directory.write(raised)
        } catch {
            identityFailure = error
            if error.kind != .diskFull { engine.faults.stop("cannot activate a new command version: \(error)") }
            return false
        }
        (engine.cluster.identity, identityFailure) = (raised, nil)
        return true
    }

    /// Whether the log may take a batch. If not, the batch waits like any record that the log refuses.
    func mayLog(_ batch: ProposalBatch, _ engine: ReplicaEngine) -> Bool {
        engine.cluster.identity.commandVersion >= engine.options.commandVersionMax
            || record(batch.commandVersion, engine)
    }
}

extension ReplicaEngine {
    /// The highest command version that this binary supports.
    package static var commandVersionMax: UInt16 { ProposalHeader.stateMachineVersion }

    /// The active command version.
    package var commandVersion: UInt16 { versions.active }

    /// Returns the reason to reject a peer that supports commands only up to `version`; nil if the peer is compatible.
    package func refusal(of replica: ReplicaID, commandVersion version: UInt16) -> String? {
        guard version < commandVersion else { return nil }
        return
            "server \(serverID(of: replica)) supports commands only up to version \(version), but command version "
            + "\(commandVersion) is active in this cluster; upgrade that server"
    }

    /// Whether a client may use a feature that needs `version`. A standalone server activates that version with its
    /// next proposal.
    package func begins(version: UInt16) -> Bool {
        if isClustered { return commandVersion >= version }
        versions.want(min(version, options.commandVersionMax))
        return versions.next(self) >= version
    }
}

extension EngineOptions {
    /// Returns the reason why a slot's commands cannot be executed; nil if this binary supports their version.
    func refusal(of proposal: RawSpan, in slot: Slot) -> String? {
        guard let version = (try? ProposalHeader(proposal))?.version, version > commandVersionMax else { return nil }
        return
            "slot \(slot.rawValue) holds commands of version \(version), but this binary supports them only up to version "
            + "\(commandVersionMax); upgrade this server to the version that its peers run"
    }
}
