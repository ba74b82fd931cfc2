internal import CoreTypes
internal import ZooKeeperWire

/// The effects of deleting a session's ephemerals on their parents, quotas and watches. The plan is computed in steps,
/// directly before the command that ends the session. It adds the command's events to the output in advance.
struct SessionEndPlan {
    private struct Parent {
        var index: DeltaIndex
        var watching: WatchTable.ChildInterest
        var mayHaveQuotas: Bool
        var childCount: UInt32 = 0
        var childNamesDigest: UInt64 = 0
    }

    let session: SessionID
    /// Whether the plan produces the events that a later watch may need.
    let hasEveryEvent: Bool
    private let keepsAllEvents: Bool
    private let commandIndex: Int32
    /// The size of the output before the plan's events.
    private let outputStart: (eventCount: Int, byteCount: Int)
    private var last: (place: OwnedPathTable.Place, path: [UInt8], parentByteCount: Int, parent: Int)?
    private var parents: [Parent] = []
    private var parentPositions = NumberTable()
    /// The parent of each ephemeral, in creation order.
    private var parentIDs: [NodeID] = []
    /// The usage of each quota after the deletions so far.
    private var quotas: [(stats: DeltaIndex, usage: ZnodeTree.QuotaUsage)] = []
    private var quotaPositions = NumberTable()
    private var pathByteCount = 0
    /// The longest common prefix of the parents' paths.
    private var prefix: [UInt8] = []

    /// A lookup in the tree takes about as long as this many ephemerals that need none.
    private static let lookupCost = 16

    init(_ session: SessionID, _ commandIndex: Int32, keepsAllEvents: Bool, _ output: ApplyOutput) {
        (self.session, self.commandIndex, self.keepsAllEvents) = (session, commandIndex, keepsAllEvents)
        hasEveryEvent = keepsAllEvents && output.keepsEvents
        outputStart = (output.events.count, output.bytes.count)
    }

    func discardEvents(in output: ApplyOutput, after zxid: Zxid) {
        output.events.removeLast(output.events.count - outputStart.eventCount)
        output.truncate(to: outputStart.byteCount)
        output.changes?.discard(after: zxid)
    }

    /// Whether deleting the ephemerals visited so far may trigger a watch on `path`.
    func mayTrigger(_ path: [UInt8]) -> Bool { path.starts(with: prefix) || prefix.starts(with: path) }

    /// Visits the next ephemerals, and returns whether the plan is complete.
    mutating func advance(
        in tree: inout ZnodeTree, _ watches: borrowing WatchTable, _ output: ApplyOutput
    ) throws(TreeFailure) -> Bool {
        if hasEveryEvent { output.keepsEvents = true }
        let byteCount = tree.active.byteCount
        defer { tree.active.deferredByteCount += tree.active.byteCount - byteCount }
        if last == nil { parentIDs.reserveCapacity(tree.sessions.ephemeralCount(of: session)) }
        var budget = tree.large.stepSize * Self.lookupCost
        while let (place, path) = tree.sessions.ephemeral(of: session, behind: last?.place) {
            guard budget > 0 else { return false }
            budget -= try visit(path, at: place, &tree, watches, output)
        }
        return true
    }

    /// - Returns: the cost.
    private mutating func visit(
        _ bytes: [UInt8], at place: OwnedPathTable.Place, _ tree: inout ZnodeTree, _ watches: borrowing WatchTable,
        _ output: ApplyOutput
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
            let zxid = tree.meta.lastZxid.next
            tree.addDeletion(of: index, path, from: parent.index, parts.parent, zxid, commandIndex, output)
        }
        for quota in try tree.quotas(over: path) { release(tree.active[index].node, from: quota, tree) }
        return cost + Self.lookupCost
    }

    private mutating func findParent(
        _ path: RawSpan, _ tree: inout ZnodeTree, _ watches: borrowing WatchTable
    ) throws(TreeFailure) -> Int {
        guard let index = try tree.existing(path) else { throw .refused(.noNode) }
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

    private mutating func release(_ node: Znode, from quota: ZnodeTree.Quota, _ tree: borrowing ZnodeTree) {
        // The usage of a quota that ends with the session is never seen.
        guard tree.active[quota.stats].node.owner != ZnodeOwner(session) else { return }
        let key = UInt64(quota.stats.rawValue) + 1
        let position = quotaPositions[key] ?? quotas.count
        if position == quotas.count {
            quotaPositions.insert(key, position)
            quotas.append((quota.stats, tree.usage(of: quota)))
        }
        let change = ZnodeTree.QuotaUsage(nodeCount: -1, byteCount: -Int64(max(node.dataByteCount, 0)))
        quotas[position].usage = quotas[position].usage.clamped + change
    }

    /// Deletes the ephemerals for every reader and writer, and leaves their rows to `EphemeralCleanup`.
    func commit(to tree: inout ZnodeTree, zxid: Zxid) {
        invariant(parentIDs.count == tree.sessions.ephemeralCount(of: session), "a session's plan is incomplete")
        for parent in parents {
            tree.willChange(parent.index)
            tree.lists.remove(tree.active[parent.index].node.id)
            tree.active[parent.index].node.pzxid = zxid
            tree.active[parent.index].node.childCount &-= parent.childCount
            tree.active[parent.index].node.childNamesDigest &-= parent.childNamesDigest
        }
        for (stats, usage) in quotas { tree.setUsage(usage, in: stats) }
        tree.meta.nodeCount &-= UInt64(parentIDs.count)
        tree.meta.approximateByteCount &-= UInt64(pathByteCount)
        tree.paths.removeAll()
        tree.removals.noteAll()
        let list = tree.sessions.detachEphemerals(of: session)
        tree.large.cleanup.add(session, list, parents: parentIDs, parentSet: parentPositions)
    }
}
