internal import CoreTypes
internal import ZnodeTree

/// Whether the cluster checks ACLs, compared with this replica's configuration.
package enum ACLStatus: Equatable, Sendable {
    case checked
    case skipped
    /// The cluster skips ACL checks because of the leader's setting, although this replica is configured to check them.
    case skippedByLeader
    /// The cluster checks ACLs, although this replica is configured to skip the checks.
    case checkedByLeader
    /// The cluster checks ACLs although this replica has `skipACL=yes`, because the tree started with ACL checks and
    /// the operator has not set `aviary.allowSkipACL`.
    case checkedWithoutOptIn

    package var isSkipping: Bool { self == .skipped || self == .skippedByLeader }

    /// Whether the cluster does not do what this replica's configuration asks for.
    package var isMismatch: Bool { self != .checked && self != .skipped }

    var condition: HealthCondition? {
        guard let warning else { return nil }
        var condition = HealthCondition(isSkipping ? .aclsSkipped : .aclMismatch, error: warning)
        // A mismatch is normal until this replica has applied the leader's first proposal.
        condition.mayBeBrief = isMismatch
        return condition
    }

    private var warning: String? {
        switch self {
        case .checked: nil
        case .skipped:
            "ACLs are not checked (skipACL=yes): every client has all permissions on every znode; to check them, remove "
                + "skipACL from all servers"
        case .skippedByLeader:
            "ACLs are not checked, although this server is configured to check them: the leader has skipACL=yes; give all "
                + "servers the same skipACL and aviary.allowSkipACL"
        case .checkedByLeader:
            "skipACL=yes is not active: the leader is configured to check ACLs; give all servers the same skipACL and "
                + "aviary.allowSkipACL"
        case .checkedWithoutOptIn:
            "skipACL=yes is ignored: this tree started with ACL checks, and clients may rely on them; set "
                + "aviary.allowSkipACL=true on all servers to skip the checks, or remove skipACL"
        }
    }
}

/// Whether ACLs are checked, which `skipACL` controls.
///
/// A replica never acts directly on its own `ACLSetting`. The leader puts its setting into each proposal, and the state
/// machine decides at apply time whether ACLs are checked, so all replicas agree.
final class ACLChecks {
    private let shared: SharedTree
    private let versions: CommandVersions

    private let setting: ACLSetting

    init(_ shared: SharedTree, _ versions: CommandVersions, setting: ACLSetting) {
        (self.shared, self.versions) = (shared, versions)
        self.setting = setting
    }

    var isSkipping: Bool { aclState.isSkipping }

    var status: ACLStatus {
        let state = aclState
        let wantsSkipping = state.applying(setting, isNewTree: versions.startsWithoutACLChecks).isSkipping
        if state.isSkipping { return wantsSkipping ? .skipped : .skippedByLeader }
        if wantsSkipping { return .checkedByLeader }
        return setting == .check ? .checked : .checkedWithoutOptIn
    }

    private var aclState: ACLState { shared.withLock { $0.aclState } }
}
