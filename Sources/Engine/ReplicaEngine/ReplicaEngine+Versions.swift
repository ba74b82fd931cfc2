internal import Consensus
package import CoreTypes
internal import ZnodeTree

/// Which version of commands is in force: one that each member executes. The article *0010* has the argument.
///
/// Invariants:
/// - a leader names a higher version than the one in force only while every member is connected and has told that its
///   program executes it; a replica that stands alone, only when it is given something to do that takes it;
/// - as an exception, the first proposal of a tree that starts without ACL checks does not wait for absent members;
/// - what a program does not know is neither applied nor accepted by it: it stops;
/// - the directory's identity says which version it takes to open it before its log holds commands of that version.
extension ReplicaEngine {
    /// The highest version of commands that this program executes.
    package static var commandVersionMax: UInt16 { ProposalHeader.stateMachineVersion }

    /// Why a peer is not welcome whose program executes commands up to a version; nil if it is.
    package func refusal(of replica: ReplicaID, commandVersion version: UInt16) -> String? {
        guard version < commandVersion else { return nil }
        return
            "the program of replica \(serverID(of: replica)) executes commands up to version \(version), and version "
            + "\(commandVersion) is in force in this cluster: start it with a newer program"
    }

    /// What the next proposal names: the highest version that every member executes, and never less than the one in force.
    var commandVersionToPropose: UInt16 {
        guard options.commandVersionMax > commandVersion else { return commandVersion }
        let wanted = needsVersionToSkipACLs ? CommandVersion.fifth : wantedCommandVersion
        if !isClustered { return max(min(wanted, options.commandVersionMax), commandVersion) }
        var common = options.commandVersionMax
        // Few clusters need version 5, and the others keep the option of a rollback to release 0.2.
        if common == CommandVersion.fifth, wanted < common { common = CommandVersion.fourth }
        guard common > commandVersion else { return commandVersion }
        for scheduled in consensus.memberships {
            for member in scheduled.membership.members where member.identity.replica != options.replica {
                // The first proposal decides whether a new tree skips ACL checks, so it cannot wait for absent members.
                if isProposing, startsWithoutACLChecks, links.versions[member.identity.replica] == nil { continue }
                common = min(common, links.commandVersion(of: member.identity.replica))
            }
        }
        return max(common, commandVersion)
    }

    /// Whether a client that has something new to do may begin with it: the next proposal is of that version.
    package func begins(version: UInt16) -> Bool {
        if isClustered { return commandVersion >= version }
        wantedCommandVersion = max(wantedCommandVersion, min(version, options.commandVersionMax))
        return commandVersionToPropose >= version
    }

    /// Takes over the version that is in force in the tree.
    func followCommandVersion(_ version: UInt16, since slot: Slot) {
        guard version > commandVersion else { return }
        commandVersion = version
        // Nobody had another program for a directory that begins with it.
        guard slot.rawValue > 1 else { return }
        notices.append(
            "version \(version) of the commands is in force since slot \(slot.rawValue): programs that do not know it are "
                + "refused from now on")
    }

    /// Says in the directory what it takes to open it. Durable on return; the engine has stopped if that failed.
    func requireCommandVersion(_ version: UInt16) {
        guard version > identity.commandVersion else { return }
        identity.commandVersion = version
        do throws(EngineError) {
            try directory.write(identity)
        } catch {
            stop("commands of a new version cannot be taken in: \(error)")
        }
    }
}

extension EngineOptions {
    /// Why the commands of a slot are not executed; nil if this program knows their version.
    func refusal(of proposal: RawSpan, in slot: Slot) -> String? {
        guard let version = (try? ProposalHeader(proposal))?.version, version > commandVersionMax else { return nil }
        return
            "slot \(slot.rawValue) holds commands of version \(version), and this program executes them up to version "
            + "\(commandVersionMax): start the newer program that the others have"
    }
}
