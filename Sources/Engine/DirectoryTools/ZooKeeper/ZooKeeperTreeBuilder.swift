internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Builds a tree from ZooKeeper's snapshot and log, following the rules of its `DataTree`.
///
/// A snapshot is fuzzy: it may already include some transactions after the zxid in its name. Replay must therefore
/// tolerate each transaction's own effect: a created znode may exist, a deleted znode may be gone, and a counter may
/// already be updated.
struct ZooKeeperTreeBuilder {
    private let tree: StoppedTree
    /// The zxid of the newest write in the snapshot or the log.
    private(set) var lastZxid = Zxid.zero
    private var lastTime = WallClockTime.zero
    /// Sessions that own ephemeral znodes but are not in the snapshot. They are closed unless the log opens them.
    private var unconfirmed: Set<SessionID> = []
    /// Znodes whose ACL is missing from the snapshot. The log must supply it.
    private var unknownAccess: Set<[UInt8]> = []
    /// The highest `mzxid` in the snapshot.
    private var newestWrite = Zxid.zero
    /// The digest that ZooKeeper recorded for the tree as of the last snapshot or transaction added. Nil if ZooKeeper
    /// recorded none for that state.
    private(set) var digest: UInt64?

    private static let config = Array("/zookeeper/config".utf8)
    private static let root = [UInt8(ascii: "/")]

    init(_ tree: StoppedTree) { self.tree = tree }

    /// - Parameter zxid: the last transaction that the snapshot is certain to include.
    mutating func add(_ snapshot: ZooKeeperSnapshot, lastZxid zxid: Zxid) throws(EngineError) {
        lastZxid = zxid
        var found = self
        let digest = try snapshot.read { id, timeout throws(EngineError) in
            found.open(id, timeoutMilliseconds: timeout)
        } onNode: { node throws(EngineError) in
            // Track the `mtime` of the znode with the highest `mzxid`, not the highest `mtime`. The new cluster's time
            // never goes back, so one timestamp far in the future would freeze its clock.
            if node.stat.mzxid >= found.newestWrite {
                (found.newestWrite, found.lastTime) = (node.stat.mzxid, node.stat.mtime)
            }
            // Take the zxids in the snapshot into account too, because they can be newer than the log: a ZooKeeper
            // follower may have applied a write that had not reached its log when it stopped.
            if node.path != Self.config {
                found.lastZxid = min(max(found.lastZxid, node.stat.mzxid, node.stat.pzxid), ZooKeeperImport.zxidMax)
            }
            if node.stat.owner.isEphemeral { found.expect(node.stat.owner.session) }
            try found.put(node.path, node.stat, node.acl ?? [], node.data)
            if node.acl == nil { found.unknownAccess.insert(node.path) }
        }
        self = found
        if let digest, digest.zxid == zxid, zxid > .zero { self.digest = digest.value }
    }

    mutating func add(_ transaction: ZooKeeperLog.Transaction) throws(EngineError) {
        lastZxid = max(lastZxid, transaction.zxid)
        lastTime = transaction.time
        digest = transaction.digest
        for change in transaction.changes { try apply(change, transaction) }
    }

    /// Finishes the import.
    ///
    /// - Parameter zxid: the zxid after which the new directory continues.
    mutating func end(lastZxid zxid: Zxid) throws(EngineError) {
        if let path = unknownAccess.first {
            throw EngineError(
                .damaged,
                "\(String(decoding: path, as: UTF8.self)): the znode's ACL is in neither the snapshot nor the log")
        }
        for session in unconfirmed.sorted() { try close(session, lastZxid) }
        // The imported tree becomes the state at slot 1, from which the new log starts. Slot 0 cannot be used, because
        // it means that a log has no base.
        tree.tree.endImport(slot: Slot(rawValue: 1), lastZxid: zxid, lastTime: lastTime)
    }

    // MARK: Changes

    private mutating func apply(_ change: ZooKeeperLog.Change, _ by: ZooKeeperLog.Transaction) throws(EngineError) {
        switch change {
        case .openSession(let timeout):
            open(by.session, timeoutMilliseconds: timeout)
            unconfirmed.remove(by.session)
        case .closeSession(let paths):
            unconfirmed.remove(by.session)
            try close(by.session, by.zxid)
            // Also delete the listed ephemerals by path, regardless of their current owner. The fuzzy snapshot may
            // already hold a later znode at such a path, which replaying the earlier transactions has overwritten. A
            // later transaction creates that znode again.
            for path in paths { try delete(path, by.zxid) }
        case .create(let path, let data, let acl, let owner, let parentCount):
            try create(path, data, acl, owner, parentCount, by)
        case .delete(let path):
            try delete(path, by.zxid)
        case .setData(let path, let data, let version):
            try set(path, data: .some(data), acl: nil) { stat in
                stat.version = version
                stat.mzxid = by.zxid
                stat.mtime = by.time
            }
        case .setAccess(let path, let acl, let version):
            try set(path, data: nil, acl: acl) { $0.aversion = version }
        }
    }

    private mutating func create(
        _ path: [UInt8], _ data: [UInt8]?, _ acl: [UInt8], _ owner: ZnodeOwner, _ parentCount: Int32?,
        _ by: ZooKeeperLog.Transaction
    ) throws(EngineError) {
        let parent = Self.parent(of: path)
        // Skip the create if the parent is missing. ZooKeeper writes snapshots while it serves writes, so the parent
        // was deleted before the snapshot reached it. The log contains that deletion later.
        guard try tree.znode(at: parent) != nil else { return }
        if try tree.znode(at: path) == nil {
            if owner.isEphemeral { expect(owner.session) }
            let stat = ImportedStat(
                czxid: by.zxid, mzxid: by.zxid, pzxid: by.zxid, ctime: by.time, mtime: by.time, version: 0,
                createCount: 0, aversion: 0, owner: owner)
            try put(path, stat, acl, data)
        } else {
            // The fuzzy snapshot already includes this znode, but may lack its ACL, so set the ACL from the
            // transaction.
            try set(path, data: nil, acl: acl) { _ in }
        }
        try change(parent) { stat in
            let count = parentCount ?? stat.createCount &+ 1
            guard count > stat.createCount else { return }
            stat.createCount = count
            stat.pzxid = by.zxid
        }
    }

    private func delete(_ path: [UInt8], _ zxid: Zxid) throws(EngineError) {
        try tree.changing { () throws(TreeFailure) in
            _ = unsafe try tree.tree.deleteImported(path.span.bytes, zxid: zxid)
        }
        // Update the parent's `pzxid` even if the child was already missing. The fuzzy snapshot may have recorded the
        // parent before the deletion, and its children afterwards.
        try change(Self.parent(of: path)) { $0.pzxid = max($0.pzxid, zxid) }
    }

    private func change(_ path: [UInt8], _ body: (inout ImportedStat) -> Void) throws(EngineError) {
        try tree.changing { () throws(TreeFailure) in
            _ = unsafe try tree.tree.changeImported(path.span.bytes, body)
        }
    }

    private static func parent(of path: [UInt8]) -> [UInt8] {
        path.lastIndex(of: UInt8(ascii: "/")).map { $0 == 0 ? root : Array(path[..<$0]) } ?? root
    }

    /// Updates a znode if it still exists.
    ///
    /// - Parameter data: the new data, or nil to keep the current data.
    private mutating func set(
        _ path: [UInt8], data: [UInt8]??, acl: [UInt8]?, _ change: (inout ImportedStat) -> Void
    ) throws(EngineError) {
        guard path != Self.config, let node = try tree.znode(at: path) else { return }
        var stat = ImportedStat(
            czxid: node.czxid, mzxid: node.mzxid, pzxid: node.pzxid, ctime: node.ctime, mtime: node.mtime,
            version: node.version, createCount: node.createCount, aversion: node.aversion, owner: node.owner)
        change(&stat)
        let (former, list) = (try tree.contents(of: path).data, try tree.acl(of: path))
        try put(path, stat, acl ?? ACL(list).stored, data ?? former)
    }

    private mutating func put(
        _ path: [UInt8], _ stat: ImportedStat, _ acl: [UInt8], _ data: [UInt8]?
    ) throws(EngineError) {
        // Do not import `/zookeeper/config`, because it lists the old ZooKeeper servers.
        if path == Self.config { return }
        unknownAccess.remove(path)
        // ZooKeeper marks a TTL znode by 0xFF in the top byte of `ephemeralOwner`, where a session ID has its server's
        // ID. An ephemeral of server 255 therefore looks like a TTL znode. Detect it by bits 40 to 55, which are zero
        // for a real TTL.
        guard !stat.owner.isTTL || stat.owner.rawValue >> 40 & 0xFFFF == 0 else {
            throw EngineError(
                .directoryNotUsable,
                """
                \(String(decoding: path, as: UTF8.self)) is an ephemeral znode of server 255, whose session IDs \
                cannot be distinguished from 
                """
                    + "TTLs; close that server's sessions first")
        }
        let isPut = try tree.changing { () throws(TreeFailure) in
            unsafe try tree.tree.importZnode(path.span.bytes, stat, acl: acl.span.bytes, data: data)
        }
        guard isPut else {
            throw EngineError(
                .damaged, "\(String(decoding: path, as: UTF8.self)): the znode has no parent, or its path is invalid")
        }
        try tree.writeCheckpointIfLarge()
    }

    // MARK: Sessions

    private func open(_ id: SessionID, timeoutMilliseconds: UInt32) {
        tree.tree.importSession(id, password: Self.password(of: id), timeoutMilliseconds: timeoutMilliseconds)
    }

    private mutating func expect(_ id: SessionID) {
        guard tree.tree.session(id) == nil else { return }
        unconfirmed.insert(id)
        open(id, timeoutMilliseconds: 0)
    }

    private func close(_ id: SessionID, _ zxid: Zxid) throws(EngineError) {
        try tree.changing { () throws(TreeFailure) in try tree.tree.endImportedSession(id, zxid: zxid) }
    }

    /// Computes a session's password. ZooKeeper does not store it, but derives it from the session ID with
    /// `java.util.Random`.
    static func password(of id: SessionID) -> SessionPassword {
        let (multiplier, mask) = (0x5_DEEC_E66D as UInt64, (1 as UInt64) << 48 - 1)
        var seed = (id.rawValue ^ 0xB341_5C00 ^ multiplier) & mask
        let words = (0..<4).map { _ in
            seed = (seed &* multiplier &+ 0xB) & mask
            // `Random.nextBytes` emits the low byte first.
            return UInt64(UInt32(truncatingIfNeeded: seed >> 16).byteSwapped)
        }
        return SessionPassword(high: words[0] << 32 | words[1], low: words[2] << 32 | words[3])
    }
}
