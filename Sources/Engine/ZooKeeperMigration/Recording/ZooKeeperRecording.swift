internal import CoreTypes
internal import DirectoryTools
internal import ReplicaDirectory
internal import SystemPackage
internal import ZnodeTree

/// The history in ZooKeeper's snapshots and transaction logs.
///
/// A snapshot is fuzzy. The starting tree therefore also includes the log up to the newest write in the snapshot. It
/// may still lack znodes that are deleted later, so writes to those are omitted.
final class ZooKeeperRecording: Recording {
    let tree: StoppedTree
    private let builder: ZooKeeperTreeBuilder
    private let logs: [(path: FilePath, zxid: UInt64)]
    /// The last transaction that was applied.
    private var last = Zxid.zero
    /// Each session's ephemeral znodes. Logs from before ZooKeeper 3.6 do not list them when the session ends.
    private var ephemerals: [SessionID: Set<[UInt8]>] = [:]

    init(_ source: ZooKeeperDirectory, from base: FilePath?, in scratch: ScratchDirectory) throws(EngineError) {
        logs = try source.files("log.", in: source.logs)
        builder = try ZooKeeperTreeBuilder(try ImportedTree(in: scratch.path, keeping: scratch))
        tree = builder.imported.stored
        guard let first = logs.first.map({ Zxid(rawValue: $0.zxid) }) else {
            throw EngineError(
                .directoryNotUsable,
                "\(source.logs): no transaction log found; specify an Aviary archive or data directory, or ZooKeeper's "
                    + "dataDir and any --log-dir")
        }
        let folder = base.map { $0.components.count == 1 && $0.isRelative ? "." : $0.removingLastComponent() }
        let snapshot = try source.files("snapshot.", in: folder ?? source.snapshots).first { file in
            base.map { $0.lastComponent == file.path.lastComponent }
                ?? first.continues(after: Zxid(rawValue: file.zxid))
        }
        guard let snapshot else {
            guard let base else { return }
            throw EngineError(.directoryNotUsable, "\(base): not a ZooKeeper snapshot; its name must be snapshot.ZXID")
        }
        last = Zxid(rawValue: snapshot.zxid)
        let path = try CompressedSnapshot(path: snapshot.path).unpack(into: scratch) ?? snapshot.path
        try builder.add(ZooKeeperSnapshot(path: path), lastZxid: last)
        try apply(through: builder.imported.lastZxid) { _, _ in }
    }

    func applyLog(_ body: (Int64, [RecordedHistory.Write]) -> Void) throws(EngineError) {
        var walk = try ZnodeWalk(tree, from: [UInt8(ascii: "/")])
        ephemerals = [:]
        while let place = try walk.next() {
            if place.node.owner.isEphemeral { ephemerals[place.node.owner.session, default: []].insert(place.path) }
        }
        try apply(through: ImportedTree.zxidMax, body)
    }

    private func apply(through end: Zxid, _ body: (Int64, [RecordedHistory.Write]) -> Void) throws(EngineError) {
        let first = logs.lastIndex { $0.zxid <= last.rawValue } ?? 0
        for file in logs[first...] where file.zxid <= end.rawValue {
            try ZooKeeperLog(path: file.path).read { transaction throws(EngineError) in
                guard transaction.zxid > last, transaction.zxid <= end else { return }
                guard transaction.zxid.continues(after: last) else {
                    throw EngineError(
                        .damaged,
                        "\(file.path): the transaction log has a gap after zxid 0x\(String(last.rawValue, radix: 16)); "
                            + "specify a later snapshot with --from")
                }
                last = transaction.zxid
                var writes: [RecordedHistory.Write] = []
                for change in transaction.changes { writes += try apply(change, of: transaction) }
                body(transaction.time.rawValue, writes)
            }
        }
    }

    /// Applies one change, and returns its effects.
    private func apply(_ change: ZooKeeperLog.Change, of transaction: ZooKeeperLog.Transaction) throws(EngineError)
        -> [RecordedHistory.Write]
    {
        var candidates: [RecordedHistory.Write] = []
        switch change {
        case .create(let path, let data, _, _, _): candidates = [.init(kind: .create, path: path, data: data)]
        case .setData(let path, let data, _): candidates = [.init(kind: .set, path: path, data: data)]
        case .delete(let path): candidates = [.init(kind: .delete, path: path)]
        case .closeSession(let paths):
            let owned = (ephemerals.removeValue(forKey: transaction.session) ?? []).union(paths ?? [])
            candidates = owned.sorted { $0.lexicographicallyPrecedes($1) }.map { .init(kind: .delete, path: $0) }
        case .openSession, .setACL: break
        }
        var writes: [RecordedHistory.Write] = []
        for write in candidates {
            let node = try tree.znode(at: write.path)
            if (node == nil) == (write.kind == .create) { writes.append(write) }
            if let node, write.kind == .delete { ephemerals[node.owner.session]?.remove(write.path) }
        }
        var single = transaction
        single.changes = [change]
        try builder.add(single)
        try tree.writeCheckpointIfLarge()
        guard let created = writes.first, created.kind == .create else { return writes }
        guard let owner = try tree.znode(at: created.path)?.owner else { return [] }
        if owner.isEphemeral { ephemerals[owner.session, default: []].insert(created.path) }
        return writes
    }
}
