/// Whether a server's configuration asks for ACL checks. Each proposal carries the setting of its leader.
package enum ACLSetting: UInt16, Sendable {
    case check = 1
    /// `skipACL=yes`. It has no effect on a tree that started with ACL checks.
    case skipIfStartedSo = 2
    /// `skipACL=yes` with `aviary.allowSkipACL=true`.
    case skip = 3
}

/// Whether ACLs are checked. This is replicated state, so that all replicas give a command the same result.
package struct ACLState: Equatable, Sendable {
    package var isSkipping = false
    /// Whether the tree's first proposal skipped ACL checks. If so, no operator has relied on them without asking for them.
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
