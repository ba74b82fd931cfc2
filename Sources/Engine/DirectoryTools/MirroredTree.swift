package import CoreTypes
internal import PosixIO
package import ReplicaEngine
internal import ZnodeStore
package import ZnodeTree
package import ZooKeeperWire

/// A copy of a running system's znodes. It is updated one znode at a time, and finally becomes a data directory.
package final class MirroredTree {
    package typealias Node = Znode

    private let tree: StoppedTree
    private let scratch: ScratchDirectory

    /// - Parameter scratch: the temporary directory that holds the copied znodes until `finish` turns them into a data
    ///   directory.
    package init(in scratch: ScratchDirectory) throws(EngineError) {
        self.scratch = scratch
        let store = try StoppedTree.openStore(in: scratch.path, isReadOnly: false)
        tree = try StoppedTree(nil, store, isScratch: true)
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
        let list = ACL(access).stored
        let isPut = try tree.changing { () throws(TreeFailure) in
            unsafe try tree.tree.importZnode(path.span.bytes, stat, acl: list.span.bytes, data: data)
        }
        guard isPut else {
            // If the parent is missing from the copy, it was deleted in the source system in the meantime. This znode
            // was then deleted too, so it can be skipped. Any other failure means that the path is invalid.
            let parent = path.lastIndex(of: UInt8(ascii: "/")).map { Array(path[..<max($0, 1)]) } ?? []
            if try tree.znode(at: parent) == nil { return }
            throw EngineError(.damaged, "\(String(decoding: path, as: UTF8.self)): invalid znode path")
        }
        try tree.writeCheckpointIfLarge()
    }

    /// Updates a znode's Stat, and keeps its data and ACL.
    package func change(_ path: [UInt8], _ stat: ImportedStat) throws(EngineError) {
        _ = try tree.changing { () throws(TreeFailure) in
            unsafe try tree.tree.changeImported(path.span.bytes) { $0 = stat }
        }
        try tree.writeCheckpointIfLarge()
    }

    /// Deletes a znode and its descendants.
    package func delete(_ path: [UInt8]) throws(EngineError) {
        _ = try tree.changing { () throws(TreeFailure) in
            unsafe try tree.tree.deleteImported(path.span.bytes, zxid: .zero)
        }
        try tree.writeCheckpointIfLarge()
    }

    /// Returns the copy's data and ACL for a znode.
    package func contents(of path: [UInt8]) throws(EngineError) -> (data: [UInt8]?, access: [ACLEntry]) {
        (try tree.contents(of: path).data, try tree.acl(of: path))
    }

    /// Converts the copied znodes that `types` identifies as containers or TTL znodes to those types. Call it after the
    /// last change to the copy.
    package func restore(_ types: ZnodeTypes) throws(EngineError) -> ZnodeTypes.Report {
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
        for (path, owner) in reapables {
            try tree.changing { () throws(TreeFailure) in
                unsafe try tree.tree.makeImportedReapable(path.span.bytes, owner: owner)
            }
            try tree.writeCheckpointIfLarge()
            if owner.isContainer { report.containerCount += 1 } else { report.ttlCount += 1 }
        }
        return report
    }

    /// Creates a data directory from the copy, and syncs it. Do not use this object afterwards.
    ///
    /// - Parameter lastZxid: the zxid after which the new directory continues.
    package func finish(
        _ directory: NewDirectory, lastZxid: Zxid, lastTime: WallClockTime
    ) throws(EngineError) -> RestoredBase {
        try tree.writeCheckpoint()
        return try directory.make { path throws(EngineError) in
            try EngineError.ofStore { () throws(StoreError) in try tree.store.copy(to: path) { _ in true } }
            try EngineError.ofFiles("cannot sync the new store") { () throws(FileError) in
                try RealFileSystem().syncDirectory(path)
            }
            let made = try StoppedTree(nil, try StoppedTree.openStore(in: path, isReadOnly: false), isScratch: true)
            made.tree.endImport(slot: Slot(rawValue: 1), lastZxid: lastZxid, lastTime: lastTime)
            // Writing a checkpoint syncs the store's whole file, so it also makes the contents that were just copied
            // durable.
            try made.writeCheckpoint()
            return RestoredBase(of: &made.tree)
        }
    }
}
