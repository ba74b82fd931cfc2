internal import CoreTypes
internal import ZooKeeperWire

/// The effects of deleting a session's ephemerals on their parents, quotas and watches. The plan is computed in steps
/// while no slot is applied, and is valid only for the first command of the next slot.
struct SessionEndPlan {
    private struct Parent {
        var index: DeltaIndex
        var watching: WatchTable.ChildInterest
        var mayHaveQuotas: Bool
        var childCount: UInt32 = 0
        var childNamesDigest: UInt64 = 0
    }

    let session: SessionID
    let keepsAllEvents: Bool
    private var last: (place: OwnedPathTable.Place, path: [UInt8], parentByteCount: Int, parent: Int)?
    private var isComplete = false
    private var parents: [Parent] = []
    private var parentPositions = NumberTable()
    /// The parent of each ephemeral, in creation order.
    private var parentIDs: [NodeID] = []
    /// The ephemerals whose deletion triggers a watch.
    private var watched: [ZnodeTree.DoomedZnode] = []
    private var quotas: [(quota: ZnodeTree.Quota, change: ZnodeTree.QuotaUsage)] = []
    private var quotaPositions = NumberTable()
    private var pathByteCount = 0
    /// The longest common prefix of the parents' paths.
    private var prefix: [UInt8] = []

    /// A lookup in the tree takes about as long as this many ephemerals that need none.
    private static let lookupCost = 16

    init(_ session: SessionID, keepsAllEvents: Bool) {
        self.session = session
        self.keepsAllEvents = keepsAllEvents
    }

    /// Whether deleting the ephemerals visited so far may trigger a watch on `path`.
    func mayTrigger(_ path: [UInt8]) -> Bool { path.starts(with: prefix) || prefix.starts(with: path) }

    /// Visits the next ephemerals, and returns whether the plan is complete.
    ///
    /// - Throws: if the session must end in one piece.
    mutating func advance(in tree: inout ZnodeTree, _ watches: borrowing WatchTable) throws(TreeFailure) -> Bool {
        let byteCount = tree.active.byteCount
        defer { tree.active.deferredByteCount += tree.active.byteCount - byteCount }
        if last == nil { parentIDs.reserveCapacity(tree.sessions.ephemeralCount(of: session)) }
        var budget = tree.large.stepSize * Self.lookupCost
        while let (place, path) = tree.sessions.ephemeral(of: session, behind: last?.place) {
            guard budget > 0 else { return false }
            budget -= try visit(path, at: place, &tree, watches)
        }
        isComplete = true
        return true
    }

    /// - Returns: the cost.
    private mutating func visit(
        _ bytes: [UInt8], at place: OwnedPathTable.Place, _ tree: inout ZnodeTree, _ watches: borrowing WatchTable
    ) throws(TreeFailure) -> Int {
        let path = unsafe bytes.span.bytes
        guard let parts = PathParts(path) else { throw .refused(.noNode) }
        var cost = 1
        let position: Int
        if let last, unsafe last.path.span.bytes.extracting(first: last.parentByteCount).equals(parts.parent) {
            position = last.parent
        } else {
            position = try findParent(parts.parent, &tree, watches)
            cost += Self.lookupCost
        }
        last = (place, bytes, parts.parent.byteCount, position)
        let parent = parents[position]
        let id = tree.active[parent.index].node.id
        parentIDs.append(id)
        parents[position].childCount += 1
        parents[position].childNamesDigest &+= hash64(parts.name)
        pathByteCount += path.byteCount
        let isWatched =
            parent.watching == .every || parent.watching == .first && parent.childCount == 0 || watches.isWatched(path)
        guard isWatched || parent.mayHaveQuotas else { return cost }
        let index = try tree.child(parts.name, of: id)
        guard !index.isNone else { throw .refused(.noNode) }
        if isWatched {
            watched.append(
                ZnodeTree.DoomedZnode(
                    path: bytes, parentByteCount: parts.parent.byteCount, index: index, parent: parent.index, quotas: []
                ))
        }
        for quota in try tree.quotas(over: path) { release(tree.active[index].node, from: quota) }
        return cost + Self.lookupCost
    }

    private mutating func findParent(
        _ path: RawSpan, _ tree: inout ZnodeTree, _ watches: borrowing WatchTable
    ) throws(TreeFailure) -> Int {
        // An ephemeral under `/zookeeper` can be part of a quota, whose usage then depends on the order of deletion.
        guard !path.isSystemPath, let index = try tree.existing(path) else { throw .refused(.noNode) }
        let id = tree.active[index].node.id.rawValue
        if let known = parentPositions[id] { return known }
        if parents.isEmpty { prefix = [UInt8](copying: path) }
        while unsafe !path.begins(with: prefix.span.bytes) { prefix.removeLast() }
        parentPositions.insert(id, parents.count)
        parents.append(
            Parent(
                index: index, watching: keepsAllEvents ? .every : watches.interest(inChildrenOf: path),
                mayHaveQuotas: try tree.mayHaveQuotas(overChildrenOf: path)))
        return parents.count - 1
    }

    private mutating func release(_ node: Znode, from quota: ZnodeTree.Quota) {
        let key = UInt64(quota.stats.rawValue) + 1
        let position = quotaPositions[key] ?? quotas.count
        if position == quotas.count {
            quotaPositions.insert(key, position)
            quotas.append((quota, ZnodeTree.QuotaUsage()))
        }
        quotas[position].change.nodeCount -= 1
        quotas[position].change.byteCount -= Int64(max(node.dataByteCount, 0))
    }

    /// Whether `commit` has the same effect as deleting the ephemerals one by one. It does not if a client has
    /// overwritten a quota's usage with less than the session holds, because each deletion reads negative usage as 0.
    func isValid(for session: SessionID, in tree: borrowing ZnodeTree) -> Bool {
        for (quota, change) in quotas {
            let usage = tree.usage(of: quota)
            if usage.nodeCount + change.nodeCount < 0 || usage.byteCount + change.byteCount < 0 { return false }
        }
        return isComplete && session == self.session
    }

    /// Deletes the ephemerals for every reader and writer, and leaves their rows to `EphemeralCleanup`.
    func commit(to tree: inout ZnodeTree, zxid: Zxid, _ output: ApplyOutput) {
        for znode in watched {
            let path = unsafe znode.path.span.bytes
            tree.addDeletion(
                of: znode.index, path, from: znode.parent, path.extracting(first: znode.parentByteCount), zxid, 0,
                output)
        }
        for parent in parents {
            tree.willChange(parent.index)
            tree.active[parent.index].node.pzxid = zxid
            tree.active[parent.index].node.childCount &-= parent.childCount
            tree.active[parent.index].node.childNamesDigest &-= parent.childNamesDigest
        }
        for (quota, change) in quotas { tree.count(change, for: [quota]) }
        tree.meta.nodeCount &-= UInt64(parentIDs.count)
        tree.meta.approximateByteCount &-= UInt64(pathByteCount)
        tree.paths.removeAll()
        let list = tree.sessions.detachEphemerals(of: session)
        tree.large.cleanup.add(session, list, parents: parentIDs, zxid: zxid)
    }
}
