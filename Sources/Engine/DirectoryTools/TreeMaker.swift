package import CoreTypes
package import ReplicaEngine
package import ZnodeTree
package import ZooKeeperWire

/// Builds the store of a new directory, one znode at a time.
package struct TreeMaker {
    private let tree: StoppedTree
    private var lastZxid = Zxid.zero
    private var lastTime = WallClockTime.zero
    private let now: WallClockTime

    /// - Parameters:
    ///   - now: the creation time of znodes that have no Stat.
    ///   - fill: adds the znodes.
    package static func make(
        _ directory: NewDirectory, now: WallClockTime, _ fill: (inout TreeMaker) throws(EngineError) -> Void
    ) throws(EngineError) -> RestoredBase {
        try directory.make { path throws(EngineError) in
            let store = try StoppedTree.openStore(in: path, isReadOnly: false)
            var maker = TreeMaker(tree: try StoppedTree(nil, store, isScratch: true), now: now)
            try fill(&maker)
            let tree = maker.tree
            try tree.changing { () throws(TreeFailure) in try tree.tree.forgetServers() }
            tree.tree.endImport(slot: Slot(rawValue: 1), lastZxid: maker.lastZxid, lastTime: maker.lastTime)
            try tree.writeCheckpoint()
            return RestoredBase(of: &tree.tree)
        }
    }

    private init(tree: StoppedTree, now: WallClockTime) {
        self.tree = tree
        self.now = now
    }

    /// Adds a znode and its missing ancestors, or replaces an existing znode.
    ///
    /// - Parameters:
    ///   - owner: the owner to use if `stat` is nil.
    ///   - stat: the imported Stat, or nil to generate one.
    package mutating func add(
        _ path: [UInt8], _ data: [UInt8]?, _ acl: [ACLEntry], owner: ZnodeOwner = .none, _ stat: ImportedStat?
    ) throws(EngineError) {
        let slash = UInt8(ascii: "/")
        if let end = path.lastIndex(of: slash), end > 0, try tree.znode(at: Array(path[..<end])) == nil {
            try add(Array(path[..<end]), [], ACL.worldAnyoneAll.entries, nil)
        }
        let isNew = stat == nil
        var stat = stat ?? newStat(owner)
        // The znode may already exist as an implicitly created ancestor of znodes that were added before it. Keep its
        // count of created children, from which sequential names are derived.
        if let former = try tree.znode(at: path) { stat.createCount = max(stat.createCount, former.createCount) }
        lastZxid = max(lastZxid, stat.czxid, stat.mzxid, stat.pzxid)
        if stat.mzxid >= lastZxid { lastTime = stat.mtime }
        let list = ACL(acl).stored
        let isPut = try tree.changing { () throws(TreeFailure) in
            unsafe try tree.tree.importZnode(path.span.bytes, stat, acl: list.span.bytes, data: data)
        }
        guard isPut else {
            throw EngineError(.damaged, "\(String(decoding: path, as: UTF8.self)): invalid znode path")
        }
        if let end = path.lastIndex(of: slash), path.count > 1 {
            let parent = end == 0 ? [slash] : Array(path[..<end])
            let (name, zxid) = (path[(end + 1)...], stat.czxid)
            try tree.changing { () throws(TreeFailure) in
                _ = unsafe try tree.tree.changeImported(parent.span.bytes) { parent in
                    if isNew { parent.createCount &+= 1 }
                    // `createCount` is the suffix of the parent's next sequential child. Raise it above any sequence
                    // number in the added znode's name, so that later sequential names do not collide with it.
                    parent.createCount = max(parent.createCount, Self.nextSequenceNumber(name))
                    if isNew { parent.pzxid = max(parent.pzxid, zxid) }
                }
            }
        }
        try tree.writeCheckpointIfLarge()
    }

    /// If the znode name ends in a ten-digit sequence number, returns that number plus one. Otherwise returns 0.
    private static func nextSequenceNumber(_ name: ArraySlice<UInt8>) -> Int32 {
        let digits = name.suffix(10)
        guard digits.count == 10, let number = Int32(String(decoding: digits, as: UTF8.self)), number >= 0 else {
            return 0
        }
        return number &+ 1
    }

    private func newStat(_ owner: ZnodeOwner) -> ImportedStat {
        let zxid = lastZxid.next
        return ImportedStat(
            czxid: zxid, mzxid: zxid, pzxid: zxid, ctime: now, mtime: now, version: 0, createCount: 0, aversion: 0,
            owner: owner)
    }
}

extension StoppedTree {
    /// Runs a change to a tree under construction, and converts its error.
    func changing<Value>(_ body: () throws(TreeFailure) -> Value) throws(EngineError) -> Value {
        do throws(TreeFailure) {
            return try body()
        } catch {
            throw EngineError(.damagedStore, "the new store cannot be read: \(error)")
        }
    }
}
