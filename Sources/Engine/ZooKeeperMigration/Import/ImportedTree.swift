internal import CoreTypes
internal import DirectoryTools
internal import ReplicaDirectory
internal import SystemPackage
internal import ZnodeTree
internal import ZooKeeperWire

/// A tree that is built from outside data. Every import writes through this type, which decides the zxid and the time
/// from which the new cluster continues.
final class ImportedTree {
    /// Which zxids the source's clients may have seen beyond the imported ones.
    enum Unseen {
        /// None: the source was a standalone server, and its log is complete.
        case nothing
        /// Those of elections without a write. `offset` is added to the first zxid of the new epoch.
        case elections(acceptedEpoch: UInt64, offset: UInt32 = 0)
        /// Any, as after a restore: the source may have continued.
        case writes
    }

    /// The highest zxid that can be imported. Clients treat a zxid as a signed 64-bit number, so this limit leaves room
    /// for later writes.
    static let zxidMax = Zxid(rawValue: 1 << 62)

    let stored: StoppedTree
    private(set) var lastZxid = Zxid.zero
    /// The time of the newest write, which is not the highest time. The new cluster's time never goes back, so one
    /// timestamp from a wrong clock would freeze it.
    var lastTime = WallClockTime.zero
    private var newestWrite = Zxid.zero

    /// Opens or creates the store in a directory.
    init(in path: FilePath, keeping scratch: ScratchDirectory? = nil) throws(EngineError) {
        stored = try StoppedTree(
            nil, try StoppedTree.openStore(in: path, isReadOnly: false), isScratch: true, in: scratch)
    }

    func note(_ zxid: Zxid) { lastZxid = min(max(lastZxid, zxid), Self.zxidMax) }

    /// Creates or replaces a znode. The caller validates the path.
    ///
    /// - Returns: false if the parent is missing.
    @discardableResult
    func put(_ path: [UInt8], _ stat: ImportedStat, acl: [UInt8], data: [UInt8]?, id: NodeID? = nil) throws(EngineError)
        -> Bool
    {
        note(max(stat.czxid, stat.mzxid, stat.pzxid))
        if stat.mzxid >= newestWrite { (newestWrite, lastTime) = (stat.mzxid, stat.mtime) }
        return try changing { tree throws(TreeFailure) in
            unsafe try tree.importZnode(path.span.bytes, stat, acl: acl.span.bytes, data: data, id: id)
        }
    }

    /// Updates the Stat of a znode, if it exists.
    func change(_ path: [UInt8], _ body: (inout ImportedStat) -> Void) throws(EngineError) {
        _ = try changing { tree throws(TreeFailure) in unsafe try tree.changeImported(path.span.bytes, body) }
    }

    /// Deletes a znode and its descendants, and leaves the parent's `pzxid` to the caller.
    func delete(_ path: [UInt8]) throws(EngineError) {
        _ = try changing { tree throws(TreeFailure) in unsafe try tree.deleteImported(path.span.bytes, zxid: .zero) }
    }

    /// Turns a persistent znode into a container or a TTL znode.
    func makeReapable(_ path: [UInt8], owner: ZnodeOwner) throws(EngineError) {
        try changing { tree throws(TreeFailure) in unsafe try tree.makeImportedReapable(path.span.bytes, owner: owner) }
    }

    func changing<Value>(_ body: (inout ZnodeTree) throws(TreeFailure) -> Value) throws(EngineError) -> Value {
        do throws(TreeFailure) {
            return try body(&stored.tree)
        } catch {
            throw EngineError(.damagedStore, "the new store cannot be read: \(error)")
        }
    }

    /// Makes the tree the initial state of a cluster whose zxids no client has seen. Durable on return.
    func finish(_ unseen: Unseen) throws(EngineError) -> RestoredBase {
        let zxid: UInt64 =
            switch unseen {
            case .nothing: lastZxid.rawValue
            case .elections(let accepted, let offset):
                lastZxid.beyondElections(acceptedEpoch: min(accepted, Self.zxidMax.epoch)).rawValue + UInt64(offset)
            case .writes: max(lastZxid, RestoreEpoch.baseZxid(lastWrittenAt: lastTime)).rawValue
            }
        try changing { tree throws(TreeFailure) in try tree.forgetServers() }
        stored.tree.endImport(lastZxid: Zxid(rawValue: zxid), lastTime: lastTime)
        try stored.writeCheckpoint()
        return RestoredBase(of: &stored.tree)
    }
}

/// Paths as bytes.
extension [UInt8] {
    static let rootPath = [UInt8(ascii: "/")]

    package var parentPath: [UInt8] {
        lastIndex(of: UInt8(ascii: "/")).map { Array(self[..<Swift.max($0, 1)]) } ?? .rootPath
    }

    /// The path for a message.
    var pathText: String { String(decoding: prefix(200), as: UTF8.self).printable() + (count > 200 ? "..." : "") }

    /// Why no client could use this path; nil if it is valid.
    var pathError: PathError? {
        do throws(PathError) {
            unsafe try PathRules.validate(span.bytes)
            return nil
        } catch {
            return error
        }
    }

    func validatePath() throws(EngineError) {
        guard let pathError else { return }
        throw EngineError(
            .damaged, "\(pathText): invalid znode path: \(pathError); correct it, or remove the znode from the source")
    }
}
