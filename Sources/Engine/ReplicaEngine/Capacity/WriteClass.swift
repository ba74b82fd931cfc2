internal import CoreTypes
internal import ZnodeTree
internal import ZooKeeperWire

/// What a write needs from the disk, in ascending order. A full disk refuses the higher classes first.
enum WriteClass: Comparable, CaseIterable {
    /// A short request, within the `GrowthAllowance`.
    case small
    /// A longer request within that allowance.
    case overwrite
    case growth
}

/// Lets a tree grow a little on a disk that has only its reserve, so that locks and other small writes keep working.
struct GrowthAllowance {
    /// The size of the tree when the shortage began, and the numbers of its znodes that end by themselves.
    private var start: (byteCount: Int, ephemeralCount: Int, reapableCount: Int)?
    /// The ephemeral and container znodes that were allowed since then.
    private var locks = (count: 0, containerCount: 0, byteCount: 0)

    private static let smallByteCountMax = 4_096
    /// The size of a row without its name and data.
    fileprivate static let znodeByteCount = 128

    mutating func renew() { self = GrowthAllowance() }

    /// Returns nil for a write that must always work: a delete, or a small ACL that a delete may need.
    ///
    /// - Parameter inFlightByteCount: the size of the writes that the tree does not show yet.
    mutating func classify(
        _ operation: OpCode, _ body: RawSpan, behind inFlightByteCount: Int, in tree: inout ZnodeTree
    )
        -> WriteClass?
    {
        guard let growth = Growth(operation, body, in: &tree) else { return nil }
        let size = Int(tree.approximateByteCount) + Int(tree.nodeCount) * Self.znodeByteCount
        let start = start ?? (size + inFlightByteCount, tree.ephemeralCount, tree.reapableCount)
        self.start = start
        let allowance = min(max(start.byteCount / 64, 256 * 1_024), 16 * 1_048_576)
        // Locks have their own account, which no other write can use up, not even one that is in flight or on another server.
        // The tree counts TTL znodes together with containers.
        let containerCount = min(tree.reapableCount - start.reapableCount, locks.containerCount)
        let lockCount = tree.ephemeralCount - start.ephemeralCount + max(containerCount, 0)
        let lockByteCount = lockCount * locks.byteCount / max(locks.count, 1)
        guard growth.byteCount <= Self.smallByteCountMax,
            growth.byteCount - growth.lockByteCount <= max(start.byteCount + allowance - size - inFlightByteCount, 0),
            min(growth.byteCount, growth.lockByteCount) <= max(2 * allowance - lockByteCount, 0)
        else { return .growth }
        locks.count += growth.lockCount
        locks.containerCount += growth.containerCount
        locks.byteCount += growth.lockByteCount
        return body.byteCount <= Self.smallByteCountMax ? .small : .overwrite
    }
}

/// By how much a request enlarges a tree if it succeeds.
private struct Growth {
    private(set) var byteCount = 0
    /// The ephemeral and container znodes that it creates.
    private(set) var lockCount = 0
    private(set) var containerCount = 0
    private(set) var lockByteCount = 0

    /// Fails for a request that adds nothing at all.
    init?(_ operation: OpCode, _ body: RawSpan, in tree: inout ZnodeTree) {
        let znodeByteCount = GrowthAllowance.znodeByteCount
        var operations = RequestOperations(operation, body: body)
        var added: Int?
        // The size of each replaced znode without its data. No znode may count twice.
        var replaced: [[UInt8]: Int] = [:]
        while let next = operations.next() {
            var reader = JuteReader(body.extracting(next.fields))
            let path = [UInt8](copying: body.extracting(next.path))
            switch next.effect {
            case .create:
                guard let request = try? CreateRequest(from: &reader, hasTTL: false) else { continue }
                let aclByteCount = max(request.acl.byteCount - znodeByteCount, 0)
                let size = znodeByteCount + path.count + (request.data?.byteCount ?? 0) + aclByteCount
                added = (added ?? 0) + size
                if let mode = CreateMode(rawValue: request.flags), mode.isEphemeral || mode.isContainer {
                    lockCount += 1
                    if mode.isContainer { containerCount += 1 }
                    lockByteCount += size
                }
            case .setData:
                added = (added ?? 0) + ((try? SetDataRequest(from: &reader))?.data?.byteCount ?? 0)
                replaced[path] = 0
            case .setACL: if next.fields.count > 1_024 { added = (added ?? 0) + next.fields.count }
            case .delete, .deleteSubtree: replaced[path] = znodeByteCount + path.count
            case .check, .checkAbsence, .none: break
            }
        }
        guard let added else { return nil }
        byteCount = added
        for (path, overhead) in replaced {
            guard let old = unsafe try? tree.znode(at: path.span.bytes) else { continue }
            byteCount -= overhead + max(Int(old.dataByteCount), 0)
        }
    }
}
