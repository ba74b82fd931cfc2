internal import CoreTypes
internal import DirectoryTools
internal import ReplicaDirectory
internal import ZnodeTree
internal import ZooKeeperWire

/// Builds a tree from ZooKeeper's snapshot and log, following the rules of its `DataTree`.
///
/// A snapshot is fuzzy: it may already include some transactions after the zxid in its name. Replay must therefore
/// tolerate each transaction's own effect: a created znode may exist, a deleted znode may be gone, and a counter may
/// already be updated.
///
/// Invariant: `digest`, `quotas` and `ids` describe the current tree, so that finishing needs no scan.
final class ZooKeeperTreeBuilder {
    let imported: ImportedTree
    private(set) var digest = ZooKeeperDigest()
    /// The quorum according to `/zookeeper/config`, which is not imported because it lists the old servers.
    var quorum: ZooKeeperQuorum?
    /// The paths that only ZooKeeper allows. They may exist until the import ends.
    private var overlongPaths: Set<[UInt8]> = []
    private var quotas = QuotaTally()
    private var ids: StableNodeIDs?
    /// Znodes whose ACL is missing from the snapshot. The log must supply it.
    private var unknownAccess: Set<[UInt8]> = []

    private static let config = Array("/zookeeper/config".utf8)

    private var tree: StoppedTree { imported.stored }

    /// Reads all znodes that the tree already has.
    init(_ imported: ImportedTree, ids: StableNodeIDs? = nil) throws(EngineError) {
        (self.imported, self.ids) = (imported, ids)
        if ids != nil { tree.tree.reserveImportedIDs() }
        try countSubtree(.rootPath, sign: 1)
    }

    /// - Parameter zxid: the last transaction that the snapshot is certain to include.
    /// - Returns: the digest that ZooKeeper recorded at the end of the snapshot, if any.
    @discardableResult
    func add(_ snapshot: ZooKeeperSnapshot, lastZxid zxid: Zxid) throws(EngineError) -> UInt64? {
        imported.note(zxid)
        let recorded = try snapshot.read { id, timeout throws(EngineError) in
            open(id, timeoutMilliseconds: timeout)
        } onNode: { node throws(EngineError) in
            // Only the znodes of an empty tree can exist already.
            if node.path == .rootPath || node.path.starts(with: "/zookeeper".utf8), try tree.znode(at: node.path) != nil
            {
                try set(node.path, data: .some(node.data), acl: node.acl) { $0 = node.stat }
            } else {
                try insert(node.path, node.stat, node.acl ?? [], node.data)
            }
            if node.acl == nil, node.path != Self.config { unknownAccess.insert(node.path) }
            try tree.writeCheckpointIfLarge()
        }
        if let recorded, recorded.zxid == zxid, zxid > .zero { digest.expected = recorded.value }
        return recorded?.zxid == .zero ? nil : recorded?.value
    }

    /// The caller writes the checkpoints, so that none holds part of a transaction.
    func add(_ transaction: ZooKeeperLog.Transaction) throws(EngineError) {
        for change in transaction.changes { try apply(change, transaction) }
        imported.note(transaction.zxid)
        imported.lastTime = transaction.time
        if transaction.digest != nil || !transaction.changes.isEmpty { digest.expected = transaction.digest }
    }

    /// Call this when the log has been replayed past the end of the snapshot.
    func settle() throws(EngineError) {
        if let path = unknownAccess.first {
            throw EngineError(.damaged, "\(path.pathText): the znode's ACL is in neither the snapshot nor the log")
        }
        try quotas.countNewQuotas(in: tree)
    }

    func refuseOverlongPaths() throws(EngineError) { try overlongPaths.first?.validatePath() }

    /// Finishes the import. Durable on return.
    ///
    /// - Parameter acceptedEpoch: the newest epoch that any server knows of; 0 for a standalone server.
    /// - Parameter isBackup: whether ZooKeeper may have assigned later zxids.
    func finish(acceptedEpoch: UInt64, offset: UInt32 = 0, isBackup: Bool = false) throws(EngineError) -> RestoredBase {
        try settle()
        try refuseOverlongPaths()
        for session in tree.tree.openSessions where session.isPlaceholder { try close(session.id, imported.lastZxid) }
        try quotas.write(to: imported)
        if isBackup { return try imported.finish(.writes) }
        let hadElections = acceptedEpoch > 0 || imported.lastZxid.epoch > 0
        return try imported.finish(hadElections ? .elections(acceptedEpoch: acceptedEpoch, offset: offset) : .nothing)
    }

    // MARK: Transactions

    private func apply(_ change: ZooKeeperLog.Change, _ by: ZooKeeperLog.Transaction) throws(EngineError) {
        switch change {
        case .openSession(let timeout): open(by.session, timeoutMilliseconds: timeout)
        case .closeSession(let paths):
            try close(by.session, by.zxid)
            // The fuzzy snapshot may lack an ephemeral, although its parent's `pzxid` is from before the deletion.
            for path in paths ?? [] { try delete(path, by.zxid) }
        case .create(let path, let data, let acl, let owner, let parentCount):
            // A missing parent was deleted before the snapshot reached it. The log contains that deletion later.
            guard try tree.znode(at: path.parentPath) != nil else { return }
            if try tree.znode(at: path) == nil {
                try insert(path, ImportedStat(zxid: by.zxid, time: by.time, owner: owner), acl, data)
            } else {
                // The fuzzy snapshot already includes this znode, but may lack its ACL.
                try set(path, acl: acl) { _ in }
            }
            try set(path.parentPath) { stat in
                let count = parentCount ?? stat.createCount &+ 1
                if count > stat.createCount { (stat.createCount, stat.pzxid) = (count, by.zxid) }
            }
        case .delete(let path): try delete(path, by.zxid)
        case .setData(let path, let data, let version):
            guard try existed(path, at: by.zxid) else { return }
            try set(path, data: .some(data)) { ($0.version, $0.mzxid, $0.mtime) = (version, by.zxid, by.time) }
        case .setACL(let path, let acl, let version):
            guard try existed(path, at: by.zxid) else { return }
            try set(path, acl: acl) { $0.aversion = version }
        }
    }

    /// False if the fuzzy snapshot holds a later znode at this path.
    private func existed(_ path: [UInt8], at zxid: Zxid) throws(EngineError) -> Bool {
        try tree.znode(at: path).map { $0.czxid <= zxid } ?? false
    }

    /// Records that a child of this znode was deleted at `zxid`.
    func raiseChildZxid(of path: [UInt8], to zxid: Zxid) throws(EngineError) {
        try set(path) { $0.pzxid = max($0.pzxid, zxid) }
    }

    private func open(_ id: SessionID, timeoutMilliseconds: UInt32) {
        tree.tree.importSession(
            id, password: SessionPassword(derivedFrom: id), timeoutMilliseconds: timeoutMilliseconds)
    }

    private func close(_ id: SessionID, _ zxid: Zxid) throws(EngineError) {
        guard tree.tree.session(id) != nil else { return }
        for path in tree.tree.ephemeralPaths(of: id) { try delete(path, zxid) }
        try imported.changing { tree throws(TreeFailure) in try tree.endImportedSession(id, zxid: zxid) }
    }

    // MARK: Znodes

    private func insert(_ path: [UInt8], _ stat: ImportedStat, _ acl: [UInt8], _ data: [UInt8]?) throws(EngineError) {
        // ZooKeeper marks a TTL znode by 0xFF in the top byte of `ephemeralOwner`, where a session ID has its server's
        // ID. An ephemeral of server 255 therefore looks like a TTL znode. Detect it by bits 40 to 55, which are zero
        // for a real TTL.
        guard !stat.owner.isTTL || stat.owner.rawValue >> 40 & 0xFFFF == 0 else {
            throw EngineError(
                .directoryNotUsable,
                "\(path.pathText) is an ephemeral znode of server 255, whose session IDs cannot be distinguished from "
                    + "TTLs; close that server's sessions first")
        }
        if path.pathError != nil {
            // The store can hold a path of any length, provided that each name is valid.
            try Array(path[(path.lastIndex(of: UInt8(ascii: "/")) ?? 0)...]).validatePath()
            overlongPaths.insert(path)
        }
        if stat.owner.isEphemeral, tree.tree.session(stat.owner.session) == nil {
            open(stat.owner.session, timeoutMilliseconds: 0)
        }
        let data = QuotaTally.isUsage(path) ? [] : data
        guard try imported.put(path, stat, acl: acl, data: data, id: try ids?.take(for: path, czxid: stat.czxid)) else {
            throw EngineError(.damaged, "\(path.pathText): the znode has no parent")
        }
        count(path, stat, data, sign: 1)
    }

    /// Updates a znode if it still exists. Nil keeps the data or the ACL.
    private func set(
        _ path: [UInt8], data: [UInt8]?? = nil, acl: [UInt8]? = nil, _ change: (inout ImportedStat) -> Void
    ) throws(EngineError) {
        if path == Self.config, let data { quorum = ZooKeeperQuorum(configuration: data ?? []) }
        guard path != Self.config, let node = try tree.znode(at: path) else { return }
        let former = try tree.contents(of: path).data
        let data = QuotaTally.isUsage(path) ? .none : data
        var stat = ImportedStat(node)
        count(path, stat, former, sign: -1)
        change(&stat)
        count(path, stat, data ?? former, sign: 1)
        if data == nil, acl == nil { return try imported.change(path) { $0 = stat } }
        let list = if let acl { acl } else { ACL(try tree.acl(of: path)).stored }
        if acl != nil { unknownAccess.remove(path) }
        try imported.put(path, stat, acl: list, data: data ?? former)
    }

    private func delete(_ path: [UInt8], _ zxid: Zxid) throws(EngineError) {
        if try tree.znode(at: path) != nil {
            try countSubtree(path, sign: -1)
            try imported.delete(path)
        }
        // Update the parent's `pzxid` even if the child was already missing. The fuzzy snapshot may have recorded the
        // parent before the deletion, and its children afterwards.
        try raiseChildZxid(of: path.parentPath, to: zxid)
    }

    private func countSubtree(_ root: [UInt8], sign: Int64) throws(EngineError) {
        var walk = try ZnodeWalk(tree, from: root)
        while let place = try walk.next() {
            count(place.path, ImportedStat(place.node), try tree.contents(of: place.path).data, sign: sign)
            ids?.note(place.node.id, isUsed: sign > 0)
            unknownAccess.remove(place.path)
            guard place.path.pathError != nil else { continue }
            if sign > 0 { overlongPaths.insert(place.path) } else { overlongPaths.remove(place.path) }
        }
    }

    private func count(_ path: [UInt8], _ stat: ImportedStat, _ data: [UInt8]?, sign: Int64) {
        digest.count(path, stat, data, sign: sign)
        quotas.count(path, byteCount: data?.count ?? 0, sign: sign)
    }
}

extension Session {
    /// Whether the session is known only as the owner of an imported ephemeral. It ends with the import, unless the log
    /// opens it.
    var isPlaceholder: Bool { timeoutMilliseconds == 0 }
}
