package import CoreTypes
package import ZooKeeperWire

/// The Stat of a znode imported from another system. It holds the number of child creations, as ZooKeeper stores it,
/// instead of the cversion that clients see.
package struct ImportedStat: Equatable, Sendable {
    package var czxid: Zxid
    package var mzxid: Zxid
    package var pzxid: Zxid
    package var ctime: WallClockTime
    package var mtime: WallClockTime
    package var version: Int32
    /// How many children were ever created.
    package var createCount: Int32
    package var aversion: Int32
    package var owner: ZnodeOwner

    package init(
        czxid: Zxid, mzxid: Zxid, pzxid: Zxid, ctime: WallClockTime, mtime: WallClockTime, version: Int32,
        createCount: Int32, aversion: Int32, owner: ZnodeOwner
    ) {
        self.czxid = czxid
        self.mzxid = mzxid
        self.pzxid = pzxid
        self.ctime = ctime
        self.mtime = mtime
        self.version = version
        self.createCount = createCount
        self.aversion = aversion
        self.owner = owner
    }

    package init(_ node: Znode) {
        self.init(
            czxid: node.czxid, mzxid: node.mzxid, pzxid: node.pzxid, ctime: node.ctime, mtime: node.mtime,
            version: node.version, createCount: node.createCount, aversion: node.aversion, owner: node.owner)
    }

    /// The Stat of a new znode.
    package init(zxid: Zxid, time: WallClockTime, owner: ZnodeOwner) {
        self.init(Znode(id: .none, zxid: zxid, time: time, owner: owner, dataByteCount: 0))
    }
}

/// Lets offline tools build a tree, znode by znode, from another system's data. These methods are not replicated
/// commands, and a running replica never calls them. A new cluster starts from the resulting state.
extension ZnodeTree {
    /// Creates or replaces a znode. Its path must be well formed, and the session of an ephemeral must be open.
    ///
    /// - Parameters:
    ///   - acl: the encoded ACL, or empty for the open ACL.
    ///   - data: nil for null data.
    ///   - id: for a new znode, an unused ID from `reserveImportedIDs`; nil to assign the next one.
    /// - Returns: false if the parent does not exist.
    package mutating func importZnode(
        _ path: RawSpan, _ stat: ImportedStat, acl: RawSpan, data: [UInt8]?, id: NodeID?
    ) throws(TreeFailure) -> Bool {
        var index = try node(at: path)
        if !index.isNone, active[index].node.owner != stat.owner {
            // The indexes of ephemeral, container and TTL znodes refer to the znode by its ID. To change its owner,
            // delete the znode and create it again.
            guard try deleteImported(path, zxid: stat.mzxid) else { return false }
            index = .none
        }
        let byteCount = data.map { Int32(truncatingIfNeeded: $0.count) } ?? -1
        let bytes = data ?? []
        if index.isNone {
            guard let parts = PathParts(path), let parent = try existing(parts.parent) else { return false }
            let node = Znode(
                id: id ?? meta.nextNodeID, zxid: stat.czxid, time: stat.ctime, owner: stat.owner,
                dataByteCount: byteCount)
            let (createCount, pzxid) = (active[parent].node.createCount, active[parent].node.pzxid)
            index = unsafe add(
                node, nameKey(parts.name), to: parent, acl: acl, data: bytes.span.bytes, path: path)
            // `add` changed the parent's creation count and pzxid. Restore them, because the parent's own imported Stat
            // determines them.
            active[parent].node.createCount = createCount
            active[parent].node.pzxid = pzxid
            if id == nil { meta.nextNodeID = NodeID(rawValue: meta.nextNodeID.rawValue + 1) }
            settleOwners()
        } else {
            willChange(index)
            meta.approximateByteCount &-= UInt64(max(active[index].node.dataByteCount, 0))
            meta.approximateByteCount &+= UInt64(bytes.count)
            unsafe active.setData(index, bytes.span.bytes, isInPlaceAllowed: false)
            active.setACL(index, acl)
            active[index].node.dataByteCount = byteCount
        }
        active[index].node.czxid = stat.czxid
        active[index].node.mzxid = stat.mzxid
        active[index].node.pzxid = stat.pzxid
        active[index].node.ctime = stat.ctime
        active[index].node.mtime = stat.mtime
        active[index].node.version = stat.version
        active[index].node.createCount = stat.createCount
        active[index].node.aversion = stat.aversion
        return true
    }

    /// In a tree that has followed ZooKeeper, the importer chose the node IDs below this one.
    package static let importedIDsEnd = NodeID(rawValue: 1 << 62)
    /// The slot of an unfinished import's checkpoint that `markImport` has marked.
    package static let resumableSlot = Slot(rawValue: 2)

    var hasImportedIDs: Bool { meta.nextNodeID >= Self.importedIDsEnd }

    /// Leaves the unused node IDs below `importedIDsEnd` to the caller of `importZnode`, who may use them in any order.
    package mutating func reserveImportedIDs() {
        meta.nextNodeID = max(meta.nextNodeID, Self.importedIDsEnd)
        firstNodeNotInBase = meta.nextNodeID
    }

    /// Whether a client could store this ACL entry.
    package static func accepts(_ entry: ACLEntry) -> Bool {
        ACLFixup.isValid(entry, CommandVersion.newest)
    }

    /// Sets the usage in a quota's `zookeeper_stats` znode. Call it for every quota or for none, because the first
    /// start of a tree with imported IDs then counts no subtree.
    package mutating func importUsage(_ path: RawSpan, nodeCount: Int64, byteCount: Int64) throws(TreeFailure) {
        guard let index = try existing(path) else { return }
        setUsage(QuotaUsage(nodeCount: nodeCount, byteCount: byteCount), in: index)
        if hasImportedIDs { meta.commandVersion = CommandVersion.quotas }
    }

    /// Changes the Stat of an existing znode.
    ///
    /// - Returns: false if the znode does not exist.
    package mutating func changeImported(
        _ path: RawSpan, _ change: (inout ImportedStat) -> Void
    ) throws(TreeFailure) -> Bool {
        guard let index = try existing(path) else { return false }
        var stat = ImportedStat(active[index].node)
        change(&stat)
        willChange(index)
        active[index].node.mzxid = stat.mzxid
        active[index].node.pzxid = stat.pzxid
        active[index].node.mtime = stat.mtime
        active[index].node.version = stat.version
        active[index].node.createCount = stat.createCount
        active[index].node.aversion = stat.aversion
        return true
    }

    /// Turns a persistent znode into a container or a TTL znode. Does nothing if there is no such znode.
    package mutating func makeImportedReapable(_ path: RawSpan, owner: ZnodeOwner) throws(TreeFailure) {
        guard owner.isReapable, let index = try existing(path), active[index].node.owner == .none else { return }
        willChange(index)
        active[index].node.owner = owner
        let node = active[index].node.id
        ownerChanges.append(OwnerChange(node: node, owner: owner, path: [UInt8](copying: path), isAdded: true))
        settleOwners()
    }

    /// Deletes a znode and all its descendants.
    ///
    /// - Returns: false if the znode does not exist.
    package mutating func deleteImported(_ path: RawSpan, zxid: Zxid) throws(TreeFailure) -> Bool {
        guard !path.isRootPath, let found = try existing(path), let parts = PathParts(path) else { return false }
        if active[found].node.childCount > 0 {
            var names: [[UInt8]] = []
            try forEachChild(of: active[found].node.id) { names.append([UInt8](copying: $0.name)) }
            let prefix = [UInt8](copying: path) + [UInt8(ascii: "/")]
            for name in names {
                let child = prefix + name
                _ = unsafe try deleteImported(child.span.bytes, zxid: zxid)
            }
        }
        guard let parent = try existing(parts.parent), let index = try existing(path) else { return false }
        let pzxid = max(active[parent].node.pzxid, zxid)
        delete(index, from: parent, path: path, zxid: pzxid, [])
        settleOwners()
        return true
    }

    /// Opens an imported session so that its client can reconnect to it. If the session is already open, updates its
    /// timeout.
    package mutating func importSession(_ id: SessionID, password: SessionPassword, timeoutMilliseconds: UInt32) {
        if let index = sessions.index(of: id) {
            markDirty(index)
            sessions[index].session.timeoutMilliseconds = timeoutMilliseconds
            return
        }
        guard ZnodeOwner.allows(id) else { return }
        let session = Session(
            id: id, password: password, timeoutMilliseconds: timeoutMilliseconds, replica: .none, attachment: .none)
        sessions.insert(SessionTable.Record(session: session))
        dirtySessions.append(id)
    }

    /// Opens the session of a command whose `openSession` was in a lost part of the log. The session ID must be higher
    /// than every ID that the same replica has assigned so far; otherwise the session may already have ended.
    ///
    /// - Returns: the index of the session's record. Always nil unless `allowsSequenceGaps` is set.
    mutating func adopt(_ header: CommandHeader) -> Int? {
        guard allowsSequenceGaps, ZnodeOwner.allows(header.session), meta.highestSessions.allows(header.session) else {
            return nil
        }
        let session = Session(
            id: header.session, password: .zero, timeoutMilliseconds: 0, replica: .none, attachment: header.attachment,
            nextSequence: header.sequence)
        sessions.insert(SessionTable.Record(session: session))
        dirtySessions.append(session.id)
        meta.highestSessions.note(session.id)
        return sessions.index(of: session.id)
    }

    /// Ends a session and deletes its remaining ephemerals.
    package mutating func endImportedSession(_ id: SessionID, zxid: Zxid) throws(TreeFailure) {
        guard let index = sessions.index(of: id) else { return }
        for (_, path) in sessions.ephemerals(of: id) { _ = unsafe try deleteImported(path.span.bytes, zxid: zxid) }
        forget(sessions[index].session)
    }

    /// Records that the tree is the source's exact state at `zxid`, so that an import can resume from the next
    /// checkpoint.
    package mutating func markImport(at zxid: Zxid, time: WallClockTime) {
        (meta.appliedSlot, meta.lastZxid, meta.lastTime) = (Self.resumableSlot, zxid, time)
    }

    /// Finishes the import at slot 1, and sets the zxid and time from which the tree continues.
    package mutating func endImport(lastZxid: Zxid, lastTime: WallClockTime) {
        (meta.appliedSlot, meta.lastZxid, meta.lastTime) = (Slot.none.next, lastZxid, lastTime)
        // Closed sessions are left out, because two imports of one state may have seen different ones.
        for session in sessions.open { meta.highestSessions.note(session.id) }
    }
}
