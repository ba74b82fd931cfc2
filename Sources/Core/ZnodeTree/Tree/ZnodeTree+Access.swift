internal import CoreTypes
internal import ZooKeeperWire

/// The ACL checks of reads and commands, and the replicated state that they depend on.
extension ZnodeTree {
    package var aclState: ACLState { meta.aclState }

    /// Takes over the leader's setting. Call it before the proposal's version becomes active.
    mutating func adoptACLSetting(of header: ProposalHeader) {
        guard header.version >= CommandVersion.fifth, let setting = header.aclSetting else { return }
        // An imported tree is at slot 1. In any other tree, that slot can at most have opened sessions.
        let isNewTree = meta.commandVersion == 1 && meta.appliedSlot.rawValue <= 1
        meta.aclState = meta.aclState.applying(setting, isNewTree: isNewTree)
    }

    /// Whether a client with these identities has a permission on a znode with this ACL.
    func allows(_ permission: Permissions, _ list: RawSpan, _ identities: RawSpan) -> Bool {
        if meta.aclState.isSkipping { return true }
        // A command must have the same result as in earlier releases. A read is local, so it need not wait for the version.
        let honorsSASLSuper = !isApplying || meta.commandVersion >= CommandVersion.fifth
        return AccessCheck.allows(permission, list, identities, honorsSASLSuper: honorsSASLSuper)
    }

    /// Throws `NOAUTH` unless the ACL lets these identities read the znode, even while ACL checks are skipped for clients.
    package mutating func requireReadPermission(_ path: RawSpan, identities: RawSpan) throws(TreeFailure) {
        guard let found = try find(path) else { throw .refused(.noNode) }
        guard unsafe AccessCheck.allows(.read, RawSpan(found.acl), identities) else { throw .refused(.noAuth) }
    }
}
