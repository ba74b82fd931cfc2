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

    /// A part of the table that is forgotten as a whole, which takes no search.
    private struct Generation {
        var entries: [Znode: (zxid: Int64, acl: [UInt8])] = [:]
        /// Equal ACLs share their bytes.
        var lists: Set<[UInt8]> = []
        var listByteCount = 0
        var newestZxid = Int64.min

        var byteCount: Int { entries.count * entryByteCount + listByteCount }

        mutating func set(_ acl: [UInt8], of znode: Znode, zxid: Int64) {
            guard entries[znode]?.zxid ?? .min <= zxid else { return }
            let (isNew, list) = lists.insert(acl)
            if isNew { listByteCount += acl.count + entryByteCount }
            entries[znode] = (zxid, list)
            newestZxid = max(newestZxid, zxid)
        }
    }

    private static let entryByteCount = 64
    private static let generationCountMax = 16

    private let byteCountMax: Int
    private var generations: [Generation] = []
    /// The newest zxid whose ACL was forgotten. The feed must not serve the changes before it to a reader with ACL checks.
    private(set) var forgottenZxid: Int64 = 0

    init(byteCountMax: Int) { self.byteCountMax = byteCountMax }

    /// Adds the ACL changes in the output of a `ChangeRecorder`. The order of the calls does not matter.
    mutating func add(_ changes: RawSpan) throws(JuteError) {
        var reader = JuteReader(changes)
        while reader.remaining > 0 {
            let change = try RecordedChange(from: &reader)
            guard change.kind == .accessChanged, let czxid = change.czxid else { continue }
            if generations.last?.byteCount ?? .max >= byteCountMax / Self.generationCountMax { beginGeneration() }
            let znode = Znode(pathHash: hash64(changes.extracting(change.path)), czxid: czxid)
            let acl = [UInt8](copying: changes.extracting(try change.acl(in: changes)))
            generations[generations.count - 1].set(acl, of: znode, zxid: change.zxid)
        }
    }

    private mutating func beginGeneration() {
        if generations.count == Self.generationCountMax, let oldest = generations.map(\.newestZxid).min() {
            forget(through: oldest)
        }
        generations.append(Generation())
    }

    /// Releases most of the ACLs up to a zxid.
    mutating func forget(through zxid: Int64) {
        forgottenZxid = max(forgottenZxid, zxid)
        generations.removeAll { $0.newestZxid <= zxid }
    }

    /// Nil if the znode's ACL was not set after that zxid.
    func acl(of path: RawSpan, czxid: Int64, after zxid: Int64) -> [UInt8]? {
        guard !generations.isEmpty else { return nil }
        let znode = Znode(pathHash: hash64(path), czxid: czxid)
        var newest: (zxid: Int64, acl: [UInt8])?
        for generation in generations where generation.newestZxid > zxid {
            if let entry = generation.entries[znode], entry.zxid > newest?.zxid ?? zxid { newest = entry }
        }
        return newest?.acl
    }
}
