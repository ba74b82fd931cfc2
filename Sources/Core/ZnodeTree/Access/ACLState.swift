/// Whether a server's configuration asks for ACL checks. Each proposal carries the setting of its leader.
package enum ACLSetting: UInt16, Sendable {
    case check = 1
    /// `skipACL=yes`. ACL checks are skipped only if the tree has skipped them from its first proposal; a tree that
    /// started with checks keeps them.
    case skipIfStartedSo = 2
    /// `skipACL=yes` with `aviary.allowSkipACL=true`. ACL checks are skipped even if the tree started with them.
    case skip = 3
}

/// Whether ACLs are checked. This is replicated state, so that all replicas give a command the same result.
package struct ACLState: Equatable, Sendable {
    package var isSkipping = false
    /// Whether ACL checks were skipped from the tree's first proposal on. If so, `skipACL=yes` alone may turn them off,
    /// because no operator can have relied on checks that the configuration did not ask for.
    package var startedSkipping = false

    package init() {}

    /// The state after a proposal with this setting.
    ///
    /// - Parameter isNewTree: no client can have written to the tree before that proposal.
    package func applying(_ setting: ACLSetting, isNewTree: Bool) -> ACLState {
        var next = self
        if isNewTree, setting != .check { next.startedSkipping = true }
        next.isSkipping = setting == .skip || setting == .skipIfStartedSo && next.startedSkipping
        return next
    }
}
