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
extension ReplicaEngine {
    /// The highest command version that this binary supports.
    package static var commandVersionMax: UInt16 { ProposalHeader.stateMachineVersion }

    /// Returns the reason to reject a peer that supports commands only up to `version`; nil if the peer is compatible.
    package func refusal(of replica: ReplicaID, commandVersion version: UInt16) -> String? {
        guard version < commandVersion else { return nil }
        return
            "server \(serverID(of: replica)) supports commands only up to version \(version), but command version "
            + "\(commandVersion) is active in this cluster; upgrade that server"
    }

    /// The command version of the next proposal: the highest that every member supports, and never lower than the
    /// active version.
    var commandVersionToPropose: UInt16 {
        guard options.commandVersionMax > commandVersion else { return commandVersion }
        guard isClustered else {
            let wanted = needsVersionToSkipACLs ? CommandVersion.fifth : wantedCommandVersion
            return max(min(wanted, options.commandVersionMax), commandVersion)
        }
        var common = options.commandVersionMax
        for scheduled in consensus.memberships {
            for member in scheduled.membership.members where member.identity.replica != options.replica {
                // The first proposal decides whether a new tree skips ACL checks, so it cannot wait for absent members.
                if isProposing, startsWithoutACLChecks, links.versions[member.identity.replica] == nil { continue }
                common = min(common, links.commandVersion(of: member.identity.replica))
            }
        }
        return max(common, commandVersion)
    }

    /// Whether the store may write runs, which 0.1 and 0.2 cannot read. In a cluster that waits until no member can
    /// roll back.
    var allowsRuns: Bool { !isClustered || commandVersion >= CommandVersion.fifth }

    /// Whether a client may use a feature that needs `version`. A standalone server activates that version with its
    /// next proposal.
    package func begins(version: UInt16) -> Bool {
        if isClustered { return commandVersion >= version }
        wantedCommandVersion = max(wantedCommandVersion, min(version, options.commandVersionMax))
        return commandVersionToPropose >= version
    }

    /// Adopts the command version that is active in the tree.
    func followCommandVersion(_ version: UInt16, since slot: Slot) {
        guard version > commandVersion else { return }
        commandVersion = version
        // A directory that starts at this version was never used by an older binary, so there is no upgrade to log.
        guard slot.rawValue > 1 else { return }
        notices.append(
            "command version activated; older binaries are now refused version=\(version) slot=\(slot.rawValue)")
    }

    /// Records in the identity file the command version needed to open the directory. Durable on success.
    ///
    /// If the disk is full, `mayLog` tries again before the next batch is logged. Any other failure stops the engine.
    @discardableResult
    func recordCommandVersion(_ version: UInt16) -> Bool {
        guard version > identity.commandVersion else { return true }
        var raised = identity
        raised.commandVersion = version
        do throws(EngineError) {
            try directory.write(raised)
        } catch {
            identityFailure = error
            if error.kind != .diskFull { stop("cannot activate a new command version: \(error)") }
            return false
        }
        (identity, identityFailure) = (raised, nil)
        return true
    }

    /// Whether the log may take a batch. If not, the batch waits like any record that the log refuses.
    func mayLog(_ batch: ProposalBatch) -> Bool {
        identity.commandVersion >= options.commandVersionMax || recordCommandVersion(batch.commandVersion)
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
