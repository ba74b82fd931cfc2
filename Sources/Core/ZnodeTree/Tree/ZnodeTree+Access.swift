internal import CoreTypes
internal import ZooKeeperWire

/// The ACL checks of reads and commands, and the replicated state that they depend on.
extension ZnodeTree {
    package var aclState: ACLState { meta.aclState }

    /// Updates the tree's `ACLState` from the leader's `skipACL` setting in a proposal header. Call it before the
    /// proposal's command version becomes active, because it uses the old version to recognize a new tree.
    mutating func adoptACLSetting(of header: ProposalHeader) {
        guard header.version >= CommandVersion.aclSettings, let setting = header.aclSetting else { return }
        // A tree is new if no client can have written to it yet. That still holds after slot 1: an import leaves the
        // tree at slot 1, and in any other tree slot 1 can at most have opened sessions.
        // A tree with imported IDs starts at version 2 if it has quotas.
        let isNewTree = (meta.commandVersion == 1 || hasImportedIDs) && meta.appliedSlot.rawValue <= 1
        meta.aclState = meta.aclState.applying(setting, isNewTree: isNewTree)
    }

    /// Whether a client with these identities has a permission on a znode with this ACL.
    func allows(_ permission: Permissions, _ list: RawSpan, _ identities: RawSpan) -> Bool {
        if meta.aclState.isSkipping { return true }
        // Since command version 5, the SASL user `super` matches every `sasl` ACL entry. The replay of an older command
        // must have its original result. A read always uses the rule.
        let honorsSASLSuper = !isApplying || meta.commandVersion >= CommandVersion.aclSettings
        return AccessCheck.allows(permission, list, identities, honorsSASLSuper: honorsSASLSuper)
    }

    /// Throws `NOAUTH` unless the ACL lets these identities read the znode, even while ACL checks are skipped for clients.
    package mutating func requireReadPermission(_ path: RawSpan, identities: RawSpan) throws(TreeFailure) {
        guard let found = try find(path) else { throw .refused(.noNode) }
        guard unsafe AccessCheck.allows(.read, RawSpan(found.acl), identities) else { throw .refused(.noAuth) }
    }
}
