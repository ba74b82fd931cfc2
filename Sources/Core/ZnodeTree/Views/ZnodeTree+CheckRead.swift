internal import CoreTypes
internal import ZooKeeperWire

extension ZnodeTree {
    /// The `checkRead` of a multi, which validates one read of a transaction. It needs command version 5.
    mutating func checkRead(_ request: borrowing CheckReadRequest, identities: RawSpan) throws(TreeFailure) {
        guard try holds(request.condition, at: request.path, identities) else { throw .refused(.badVersion) }
    }

    /// The `checkRange` of a multi, which validates a range of children. It needs command version 6.
    mutating func checkRange(_ expected: RangeCondition, at path: RawSpan, identities: RawSpan) throws(TreeFailure) {
        effort.rangeChildCount += expected.count
        guard expected.hasShortBounds, effort.rangeEnds.count < RangeCondition.countMax,
            effort.rangeChildCount <= RangeCondition.childCountMax
        else { throw .refused(.badArguments) }
        let parent = try readable(path, identities, wantsData: false).node
        let (start, end) = (expected.after ?? [], expected.before ?? [.max])
        // The ranges of a parent ascend, so that a multi passes each deleted row at most once.
        if effort.rangeEnds.contains(where: { $0.parent == parent.id && start.precedes($0.name) }) {
            throw .refused(.badArguments)
        }
        effort.rangeEnds.append((parent.id, end))
        var found = RangeCondition(after: expected.after, before: expected.before)
        var bounds = ScanBounds(end: end)
        defer { large.cost += bounds.visitedCount }
        try forEachChild(of: parent, after: start, within: &bounds) { child in
            found.add(child.name)
            return found.count <= expected.count
        }
        guard found == expected else { throw .refused(.badVersion) }
    }

    private mutating func holds(
        _ condition: ReadCondition, at path: RawSpan, _ identities: RawSpan
    ) throws(TreeFailure) -> Bool {
        guard let found = try find(path) else { return condition.presence == .absent }
        guard unsafe allows(.read, RawSpan(found.acl), identities) else { throw .refused(.noAuth) }
        let node = found.node
        guard condition.presence == (node.owner.isEphemeral ? .ephemeral : .persistent) else { return false }
        if let children = condition.children, children != node.childSet { return false }
        switch condition.content {
        case .unread: return true
        case .modified(let zxid): return node.mzxid.wireValue == zxid
        case .bytes(nil): return node.dataByteCount < 0
        case .bytes(let data?):
            // Comparing sizes first bounds the work by the size of the request.
            guard data.count == node.dataByteCount,
                let complete = found.isDataBelow ? try find(path, wantsData: true) : found
            else { return false }
            return unsafe data.span.bytes.equals(complete.data)
        }
    }
}

extension Znode {
    var childSet: ChildSet { ChildSet(createCount: createCount, count: childCount, digest: childNamesDigest) }
}
