package import CoreTypes
package import DirectoryTools
package import ReplicaDirectory
internal import ZnodeStore
package import ZnodeTree
package import ZooKeeperWire

/// A copy of a running system's znodes. It is updated one znode at a time, and finally becomes a data directory.
package final class MirroredTree {
    package typealias Node = Znode

    private let imported: ImportedTree
    private var tree: StoppedTree { imported.stored }

    /// - Parameter scratch: the temporary directory that holds the copied znodes until `finish` turns them into a data
    ///   directory.
    package init(in scratch: ScratchDirectory) throws(EngineError) {
        imported = try ImportedTree(in: scratch.path, keeping: scratch)
    }

    package var znodeCount: UInt64 { tree.tree.nodeCount }

    /// Returns the copy's metadata for a znode, or nil if the copy lacks it.
    package func znode(at path: [UInt8]) throws(EngineError) -> Znode? { try tree.znode(at: path) }

    /// Returns the names of a znode's children.
    package func childNames(of path: [UInt8]) throws(EngineError) -> [[UInt8]] { try tree.childNames(of: path) }

    /// Creates or replaces a znode with the given Stat. Does nothing if its parent is missing.
    package func put(
        _ path: [UInt8], _ data: [UInt8]?, _ access: [ACLEntry], _ stat: ImportedStat
    ) throws(EngineError) {
        try path.validatePath()
        try imported.put(path, stat, acl: ACL(access).stored, data: data)
        try tree.writeCheckpointIfLarge()
    }

    /// Updates a znode's Stat, and keeps its data and ACL.
    package func change(_ path: [UInt8], _ stat: ImportedStat) throws(EngineError) {
        try imported.change(path) { $0 = stat }
        try tree.writeCheckpointIfLarge()
    }

    /// Deletes a znode and its descendants.
    package func delete(_ path: [UInt8]) throws(EngineError) {
        try imported.delete(path)
        try tree.writeCheckpointIfLarge()
    }

    /// Returns the copy's data and ACL for a znode.
    package func contents(of path: [UInt8]) throws(EngineError) -> (data: [UInt8]?, access: [ACLEntry]) {
        (try tree.contents(of: path).data, try tree.acl(of: path))
    }

    /// Converts the copied znodes that `types` identifies as containers or TTL znodes to those types. Call it after the
    /// last change to the copy.
    ///
    /// - Parameter isLossy: whether znodes of an unknown type may stay persistent. Otherwise they make it throw, without a change.
    package func restore(_ types: ZnodeTypes, isLossy: Bool) throws(EngineError) -> ZnodeTypes.Report {
        var report = ZnodeTypes.Report()
        var reapables: [(path: [UInt8], owner: ZnodeOwner)] = []
        var walk = try ZnodeWalk(tree, from: [UInt8(ascii: "/")])
        while let place = try walk.next() {
            // Skip the root and ZooKeeper's system znodes, which are the znodes without a creation zxid.
            guard place.node.czxid > .zero else { continue }
            if let owner = types.owner(of: .init(place.path, place.node.czxid, place.node.ctime)) {
                if owner.isReapable { reapables.append((place.path, owner)) }
            } else {
                report.unknownCount += 1
                if report.unknownExamples.count < 3 { report.unknownExamples.append(place.path) }
            }
        }
        try report.omissions.require(accepted: isLossy)
        for (path, owner) in reapables {
            try imported.makeReapable(path, owner: owner)
            try tree.writeCheckpointIfLarge()
            if owner.isContainer { report.containerCount += 1 } else { report.ttlCount += 1 }
        }
        return report
    }

    /// Creates a data directory from the copy, and syncs it. Do not use this object afterwards.
    ///
    /// - Parameter lastZxid: the last zxid that the source has reported.
    package func finish(_ directory: NewDirectory, lastZxid: Zxid) throws(EngineError) -> RestoredBase {
        imported.note(lastZxid)
        let base = try imported.finish(.elections(acceptedEpoch: 0))
        return try directory.make { path throws(EngineError) in
            try EngineError.ofStore { () throws(StoreError) in try tree.store.copy(to: path) { _ in true } }
            return base
        }
    }
}
