internal import CoreTypes
internal import ZnodeTree
internal import ZooKeeperWire

/// The newest ACL of each znode whose ACL was set within the change feed. It is the present ACL of a znode that exists, and
/// the last one of a deleted znode. A znode that is created again is another znode.
struct LatestACLs {
    private struct Znode: Hashable {
        var pathHash: UInt64
        var czxid: Int64
    }

    private static let entryByteCount = 64

    private var entries: [Znode: (zxid: Int64, acl: [UInt8])] = [:]
    /// Equal ACLs share their bytes.
    private var lists: Set<[UInt8]> = []
    private var listByteCount = 0

    /// The approximate memory in use.
    var byteCount: Int { entries.count * Self.entryByteCount + listByteCount }

    /// Adds the ACL changes in the output of a `ChangeRecorder`. The order of the calls does not matter.
    mutating func add(_ changes: RawSpan) throws(JuteError) {
        var reader = JuteReader(changes)
        while reader.remaining > 0 {
            let change = try RecordedChange(from: &reader)
            guard change.kind == .accessChanged, let czxid = change.czxid else { continue }
            let znode = Znode(pathHash: hash64(changes.extracting(change.path)), czxid: czxid)
            guard entries[znode]?.zxid ?? .min <= change.zxid else { continue }
            entries[znode] = (change.zxid, shared([UInt8](copying: changes.extracting(try change.acl(in: changes)))))
        }
    }

    /// Nil if the znode's ACL was not set after that zxid.
    func acl(of path: RawSpan, czxid: Int64, after zxid: Int64) -> [UInt8]? {
        guard !entries.isEmpty, let entry = entries[Znode(pathHash: hash64(path), czxid: czxid)] else { return nil }
        return entry.zxid > zxid ? entry.acl : nil
    }

    /// Forgets the oldest ACLs until the rest takes about half of `byteCountMax`.
    ///
    /// - Returns: the newest forgotten zxid. The feed must not serve the changes before it.
    mutating func shrink(toHalfOf byteCountMax: Int) -> Zxid {
        let newestFirst = entries.sorted { $0.value.zxid > $1.value.zxid }
        self = LatestACLs()
        for (znode, entry) in newestFirst {
            guard byteCount < byteCountMax / 2 else { return Zxid(rawValue: UInt64(bitPattern: entry.zxid)) }
            entries[znode] = (entry.zxid, shared(entry.acl))
        }
        return .zero
    }

    private mutating func shared(_ acl: [UInt8]) -> [UInt8] {
        let (isNew, list) = lists.insert(acl)
        if isNew { listByteCount += acl.count + Self.entryByteCount }
        return list
    }
}
