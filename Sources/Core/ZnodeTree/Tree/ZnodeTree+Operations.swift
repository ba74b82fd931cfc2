internal import CoreTypes
internal import ZooKeeperWire

/// The client writes `delete`, `setData` and `setACL`, and a multi's `check`. Each runs its checks in ZooKeeper's order
/// (`PrepRequestProcessor.pRequest2Txn`).
extension ZnodeTree {
    mutating func delete(
        _ request: borrowing DeleteRequest, context: borrowing CommandContext, output: ApplyOutput
    ) throws(TreeFailure) {
        guard let parts = PathParts(request.path), !request.path.containsZero, !isSpecial(request.path) else {
            throw .refused(.badArguments)
        }
        guard let parent = try existing(parts.parent) else { throw .refused(.noNode) }
        try check(.delete, parent, context)
        let index = parts.isReachable ? try child(parts.name, of: active[parent].node.id) : .none
        guard !index.isNone else { throw .refused(.noNode) }
        try checkVersion(request.version, active[index].node.version)
        guard active[index].node.childCount == 0 else { throw .refused(.notEmpty) }
        let quotas = try quotas(over: request.path)
        addDeletion(of: index, request.path, from: parent, parts.parent, context.zxid, context.commandIndex, output)
        delete(index, from: parent, path: request.path, zxid: context.zxid, quotas)
        output.beginBody()
    }

    mutating func setData(
        _ request: borrowing SetDataRequest, context: borrowing CommandContext, output: ApplyOutput
    ) throws(TreeFailure) {
        try checkPath(request.path)
        guard let index = try existing(request.path) else { throw .refused(.noNode) }
        try check(.write, index, context)
        if isServerListPath(request.path) { throw .refused(.badArguments) }
        let data: RawSpan
        if let given = request.data { data = given } else { data = RawSpan() }
        let change = QuotaUsage(byteCount: Int64(data.byteCount) - Int64(max(active[index].node.dataByteCount, 0)))
        let quotas = try quotas(over: request.path)
        try check(quotas, request.path, adding: change, context: context, output)
        try checkVersion(request.version, active[index].node.version)
        count(change, at: request.path, for: quotas)
        replaceData(of: index, with: data, isNull: request.data == nil)
        active[index].node.version = ZnodeTree.nextVersion(active[index].node.version)
        active[index].node.mzxid = context.zxid
        active[index].node.mtime = meta.lastTime
        if active[index].node.owner.isTTL, meta.ttlClock != nil {
            noteOwner(active[index].node.id, active[index].node.owner, path: request.path, isAdded: true)
        }
        addEvent(.nodeDataChanged, at: index, request.path, context.zxid, context.commandIndex, output)
        output.beginBody()
        active[index].node.stat.encode(into: output.bytes)
    }

    mutating func setACL(
        _ request: borrowing SetACLRequest, context: borrowing CommandContext, output: ApplyOutput
    ) throws(TreeFailure) {
        try checkPath(request.path)
        let acl = try ACLFixup.fixed(
            request.acl, identities: context.identities, version: meta.commandVersion)
        guard let index = try existing(request.path) else { throw .refused(.noNode) }
        try check(.admin, index, context)
        try checkVersion(request.version, active[index].node.aversion)
        willChange(index)
        unsafe active.setACL(index, acl.span.bytes)
        active[index].node.aversion = ZnodeTree.nextVersion(active[index].node.aversion)
        output.changes?.add(.accessChanged, active[index], request.path, context.zxid, meta.lastTime)
        output.beginBody()
        active[index].node.stat.encode(into: output.bytes)
    }

    /// The `check` of a multi.
    mutating func checkVersion(
        at path: RawSpan, _ version: Int32, context: borrowing CommandContext
    ) throws(TreeFailure) {
        try checkPath(path)
        guard let index = try existing(path) else { throw .refused(.noNode) }
        try check(.read, index, context)
        try checkVersion(version, active[index].node.version)
    }

    // MARK: Parts

    /// The entry of the znode at a path, or nil if it does not exist.
    mutating func existing(_ path: RawSpan) throws(TreeFailure) -> DeltaIndex? {
        let index = try node(at: path)
        return index.isNone ? nil : index
    }

    func check(
        _ permission: Permissions, _ index: DeltaIndex, _ context: borrowing CommandContext
    ) throws(TreeFailure) {
        let list = active[index].acl
        guard list.count > 0 else { return }
        guard unsafe allows(permission, RawSpan(list), context.identities) else { throw .refused(.noAuth) }
    }

    func checkPath(_ path: RawSpan) throws(TreeFailure) {
        do throws(PathError) {
            try PathRules.validate(path)
        } catch {
            throw .refused(.badArguments)
        }
    }

    /// Records a watch event together with the znode's current ACL, which decides who may be notified. A later command
    /// in the proposal may change the ACL or delete the znode.
    func addEvent(
        _ type: WatchEventType, at index: DeltaIndex, _ path: RawSpan, _ zxid: Zxid, _ commandIndex: Int32,
        _ output: ApplyOutput
    ) {
        output.changes?.add(event: type, active[index], path, zxid, meta.lastTime)
        guard output.keepsEvents else { return }
        unsafe output.addEvent(
            type, path: path, acl: RawSpan(active[index].acl), zxid: zxid, commandIndex: commandIndex)
    }

    /// Records the watch events of a deletion. Call this before deleting the znode.
    func addDeletion(
        of index: DeltaIndex, _ path: RawSpan, from parent: DeltaIndex, _ parentPath: RawSpan, _ zxid: Zxid,
        _ commandIndex: Int32, _ output: ApplyOutput
    ) {
        addEvent(.nodeDeleted, at: index, path, zxid, commandIndex, output)
        addEvent(.nodeChildrenChanged, at: parent, parentPath, zxid, commandIndex, output)
    }

    private func checkVersion(_ expected: Int32, _ version: Int32) throws(TreeFailure) {
        guard expected == -1 || expected == version else { throw .refused(.badVersion) }
    }

    /// Increments a version. As in ZooKeeper, it wraps around but skips -1, which means "any version" (ZOOKEEPER-4743).
    private static func nextVersion(_ version: Int32) -> Int32 {
        let next = version &+ 1
        return next == -1 ? 0 : next
    }

    /// Whether ZooKeeper refuses to delete a path.
    func isSpecial(_ path: RawSpan) -> Bool {
        path.equals("/") || path.equals("/zookeeper") || path.equals("/zookeeper/quota")
            || path.equals("/zookeeper/config")
    }
}
