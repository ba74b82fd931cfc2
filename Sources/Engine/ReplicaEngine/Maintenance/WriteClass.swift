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
    /// The size of the tree when the shortage began.
    private var startByteCount: Int?

    private static let smallByteCountMax = 4_096
    /// The size of a row without its name and data.
    private static let znodeByteCount = 128

    mutating func renew() { startByteCount = nil }

    /// Returns nil for a write that must always work: a delete, or a small ACL that a delete may need.
    mutating func classify(_ operation: OpCode, _ body: RawSpan, in tree: inout ZnodeTree) -> WriteClass? {
        guard let growth = Self.growth(operation, body, in: &tree) else { return nil }
        let size = Int(tree.approximateByteCount) + Int(tree.nodeCount) * Self.znodeByteCount
        let start = startByteCount ?? size
        startByteCount = start
        // Other writes must not use up the allowance of locks.
        let allowance = min(max(start / 64, 256 * 1_024), 16 * 1_048_576) * (growth.isLock ? 2 : 1)
        let limit = min(max(start + allowance - size, 0), Self.smallByteCountMax)
        guard growth.byteCount <= limit else { return .growth }
        return body.byteCount <= Self.smallByteCountMax ? .small : .overwrite
    }

    /// The net growth if the request succeeds on this tree, and whether it creates an ephemeral or a container znode.
    private static func growth(_ operation: OpCode, _ body: RawSpan, in tree: inout ZnodeTree) -> (
        byteCount: Int, isLock: Bool
    )? {
        var operations = RequestOperations(operation, body: body)
        var added: Int?
        var isLock = false
        // The size of each replaced znode without its data. No znode may count twice.
        var replaced: [[UInt8]: Int] = [:]
        while let next = operations.next() {
            var reader = JuteReader(body.extracting(next.fields))
            let path = [UInt8](copying: body.extracting(next.path))
            switch next.effect {
            case .create:
                guard let request = try? CreateRequest(from: &reader, hasTTL: false) else { continue }
                if let mode = CreateMode(rawValue: request.flags), mode.isEphemeral || mode.isContainer {
                    isLock = true
                }
                let aclByteCount = max(request.acl.byteCount - znodeByteCount, 0)
                added = (added ?? 0) + znodeByteCount + path.count + (request.data?.byteCount ?? 0) + aclByteCount
            case .setData:
                added = (added ?? 0) + ((try? SetDataRequest(from: &reader))?.data?.byteCount ?? 0)
                replaced[path] = 0
            case .setACL: if next.fields.count > 1_024 { added = (added ?? 0) + next.fields.count }
            case .delete, .deleteSubtree: replaced[path] = znodeByteCount + path.count
            case .check, .checkAbsence, .none: break
            }
        }
        guard var byteCount = added else { return nil }
        for (path, overhead) in replaced {
            guard let old = unsafe try? tree.znode(at: path.span.bytes) else { continue }
            byteCount -= overhead + max(Int(old.dataByteCount), 0)
        }
        return (byteCount, isLock)
    }
}
