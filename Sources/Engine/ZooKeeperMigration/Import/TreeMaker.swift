package import CoreTypes
internal import DirectoryTools
package import ReplicaDirectory
package import ZnodeTree
package import ZooKeeperWire

/// Builds a new directory from a list of znodes in any order, and supplies what the list leaves out.
package struct TreeMaker {
    private let tree: ImportedTree
    private let now: WallClockTime
    /// The znodes whose sequence counter the list gives. Only children without a Stat can change it.
    private var counted: Set<NodeID> = []
    /// The paths that exist although the list has not had them: missing ancestors, and the znodes of an empty tree.
    private var unlisted = Set(["/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"].map { Array($0.utf8) })

    /// - Parameters:
    ///   - now: the creation time of znodes that have no Stat.
    ///   - fill: adds the znodes.
    package static func make(
        _ directory: NewDirectory, now: WallClockTime, _ fill: (inout TreeMaker) throws(EngineError) -> Void
    ) throws(EngineError) -> RestoredBase {
        try directory.make { path throws(EngineError) in
            var maker = TreeMaker(tree: try ImportedTree(in: path), now: now)
            try fill(&maker)
            return try maker.tree.finish(.writes)
        }
    }

    private init(tree: ImportedTree, now: WallClockTime) {
        self.tree = tree
        self.now = now
    }

    /// Adds a znode and its missing ancestors. Refuses a path that was added before with other contents.
    ///
    /// - Parameters:
    ///   - given: the imported Stat, or nil to generate one.
    ///   - counter: the sequence counter, or nil to derive it from the children.
    ///   - amend: sets the given fields of a generated Stat.
    package mutating func add(
        _ path: [UInt8], _ data: [UInt8]?, _ acl: [ACLEntry], owner: ZnodeOwner, _ given: ImportedStat?,
        counter: Int32?,
        amend: (inout ImportedStat) -> Void = { _ in }
    ) throws(EngineError) {
        try path.validatePath()
        var (missing, ancestor) = ([[UInt8]](), path.parentPath)
        while try tree.stored.znode(at: ancestor) == nil {
            missing.append(ancestor)
            ancestor = ancestor.parentPath
        }
        for ancestor in missing.reversed() { try add(ancestor, [], [], owner: .none, nil, counter: nil) }
        unlisted.formUnion(missing)
        var stat = given ?? ImportedStat(zxid: tree.lastZxid.next, time: now, owner: owner)
        amend(&stat)
        guard max(stat.czxid, stat.mzxid, stat.pzxid) <= ImportedTree.zxidMax else {
            throw EngineError(.damaged, "\(path.pathText): a zxid is above 2^62; correct or remove the znode's zxids")
        }
        let former = try tree.stored.znode(at: path)
        if let former, unlisted.remove(path) == nil {
            var repeated = given ?? ImportedStat(former)
            amend(&repeated)
            repeated.owner = owner
            repeated.createCount = counter ?? former.createCount
            if repeated == ImportedStat(former), try tree.stored.contents(of: path).data == data,
                try ACL(tree.stored.acl(of: path)).stored == ACL(acl).stored
            {
                return
            }
            throw EngineError(.damaged, "\(path.pathText): two different lines have this path; remove one of them")
        }
        if let former, former.owner != owner {
            guard former.owner == .none, former.czxid > .zero else {
                throw EngineError(.damaged, "\(path.pathText): the znode exists with another type; remove this line")
            }
            try tree.makeReapable(path, owner: owner)
        }
        stat.createCount = counter ?? former?.createCount ?? 0
        try tree.put(path, stat, acl: ACL(acl).stored, data: data)
        // A znode that never had a child needs no entry, which keeps the set small.
        if let counter, counter > 0, let node = try tree.stored.znode(at: path) { counted.insert(node.id) }
        if former == nil, let parent = try tree.stored.znode(at: path.parentPath) {
            let (isCounted, isNew) = (counted.contains(parent.id), given == nil && counter == nil)
            try tree.change(path.parentPath) { parent in
                if isNew || !isCounted, parent.createCount < .max { parent.createCount += 1 }
                let next = SequenceCounter.after(path)
                if !isCounted || isNew && next - parent.createCount <= SequenceCounter.gapMax {
                    parent.createCount = max(parent.createCount, next)
                }
                if given == nil { parent.pzxid = max(parent.pzxid, stat.czxid) }
            }
        }
        try tree.stored.writeCheckpointIfLarge()
    }
}
