internal import CoreTypes
internal import ZooKeeperWire

/// The low-level operations that add, change and delete entries in the active delta. They keep the undo log, the tree
/// digest, the indexes of ephemeral, container and TTL znodes, and the counters up to date.
extension ZnodeTree {
    /// Call this before changing an entry. It saves the entry for a multi's rollback, and marks its row checksum as out
    /// of date.
    mutating func willChange(_ index: DeltaIndex) {
        if views.isRecording { saveForViews(index) }
        keep(index)
        markStale(index)
    }

    /// Replaces a znode's data. The caller updates its versions and times.
    @inline(__always)
    mutating func replaceData(of index: DeltaIndex, with data: RawSpan, isNull: Bool = false) {
        willChange(index)
        meta.approximateByteCount &-= UInt64(max(active[index].node.dataByteCount, 0))
        meta.approximateByteCount &+= UInt64(data.byteCount)
        active.setData(index, data, isInPlaceAllowed: undo == nil)
        active[index].node.dataByteCount = isNull ? -1 : Int32(data.byteCount)
    }

    /// Saves an entry in the undo log if a multi is in progress.
    private mutating func keep(_ index: DeltaIndex) {
        // Only the oldest value matters, and consecutive operations often change the same parent.
        guard undo != nil, undo?.changed.last?.index != index else { return }
        let entry = active[index]
        undo?.changed.append((index, entry))
    }

    /// Adds a znode whose key is unused or has a tombstone.
    ///
    /// - Returns: the znode's entry.
    mutating func add(
        _ node: Znode, _ name: borrowing NameKey, to parent: DeltaIndex, acl: RawSpan, data: RawSpan,
        path: RawSpan
    ) -> DeltaIndex {
        let index = place(node, name, parent: active[parent].node.id)
        if views.isRecording { saveForViews(index, isNew: true) }
        active.setACL(index, acl)
        active.setData(index, data, isInPlaceAllowed: false)
        willChange(parent)
        lists.note(name.isHashed ? name.longName : name.keyName, isCreation: true, below: active[parent].node)
        if name.keyName.byteCount > ZnodeKey.hashedPrefixByteCount {
            tiedNames.noteCreation(of: name.isHashed ? name.longName : name.keyName, below: active[parent].node.id)
        }
        active[parent].node.createCount &+= 1
        active[parent].node.pzxid = node.czxid
        active[parent].node.childCount &+= 1
        active[parent].node.childNamesDigest &+= name.fullHash
        meta.nodeCount &+= 1
        meta.approximateByteCount &+= UInt64(path.byteCount + data.byteCount)
        if active[parent].node.id == Self.quotasNode { mayHaveQuotas = true }
        if node.owner != .none { noteOwner(node.id, node.owner, path: path, isAdded: true) }
        return index
    }

    /// Creates the active delta's entry for a new znode, reusing a tombstone with the same key if there is one.
    ///
    /// A newly inserted entry does not get the `existsBelow` flag. The caller's lookup found either no row with this
    /// key in the frozen delta and the store, or a tombstone in the frozen delta, which stays in effect for the
    /// lifetime of the active delta. So if the znode is deleted again, it needs no tombstone.
    private mutating func place(_ node: Znode, _ name: borrowing NameKey, parent: NodeID) -> DeltaIndex {
        heads.childAppeared(name.keyName, of: parent)
        let former = active.find(parent: parent, keyName: name.keyName, nameHash: name.hash)
        guard former.isNone else {
            // Reuse the tombstone's entry for the new znode.
            if active[former].isPlaceholder { undo?.placeholders.append(former) } else { keep(former) }
            if name.isHashed { active.setName(former, keyName: name.keyName, longName: name.longName) }
            active[former].node = node
            active[former].flags.remove(.removed)
            active[former].flags.remove(.stale)
            active[former].checksum = 0
            active[former].dataHash = 0
            markStale(former)
            return former
        }
        let index = active.insert(
            node, parent: parent, keyName: name.keyName, nameHash: name.hash, longName: name.longName, flags: [])
        if undo != nil { undo?.inserted.append(index) }
        markStale(index)
        return index
    }

    /// Deletes a znode that has no children.
    ///
    /// - Parameter quotas: the quotas that cover `path`.
    mutating func delete(_ index: DeltaIndex, from parent: DeltaIndex, path: RawSpan, zxid: Zxid, _ quotas: [Quota]) {
        willChange(parent)
        let entry = active[index]
        count(QuotaUsage(nodeCount: -1, byteCount: -Int64(max(entry.node.dataByteCount, 0))), at: path, for: quotas)
        unsafe lists.note(RawSpan(entry.fullName), isCreation: false, below: active[parent].node)
        if entry.node.createCount != 0 { lists.remove(entry.node.id) }
        active[parent].node.pzxid = zxid
        active[parent].node.childCount &-= 1
        active[parent].node.childNamesDigest &-= unsafe hash64(RawSpan(entry.fullName))
        removeRow(index)
        let pathHash = hash64(path)
        paths.remove(hash: pathHash)
        removals.note(hash: pathHash)
        meta.nodeCount &-= 1
        meta.approximateByteCount &-= UInt64(path.byteCount + Int(max(entry.node.dataByteCount, 0)))
        if entry.node.owner != .none { noteOwner(entry.node.id, entry.node.owner, path: path, isAdded: false) }
    }

    /// Replaces the row of a hidden ephemeral with a tombstone. Its parent and its quotas are already up to date.
    mutating func removeHidden(_ index: DeltaIndex) {
        meta.approximateByteCount &-= UInt64(max(active[index].node.dataByteCount, 0))
        large.cleanup.rowCount -= 1
        // A tombstone has no checksum to recompute.
        let staleCount = staleEntries.count
        removeRow(index)
        staleEntries.removeLast(staleEntries.count - staleCount)
    }

    private mutating func removeRow(_ index: DeltaIndex) {
        undo?.recentParent = nil
        willChange(index)
        active[index].checksum = 0
        active[index].flags.remove(.stale)
        active[index].flags.insert(.removed)
        if !active[index].flags.contains(.existsBelow) {
            if undo != nil { undo?.removed.append(index) } else { active.remove(index) }
        }
    }

    // MARK: Multi

    mutating func beginUndo(_ output: ApplyOutput) {
        undo = UndoLog(
            meta: meta, eventCount: output.events.count, byteCount: output.bytes.count,
            hiddenRowCount: large.cleanup.rowCount, quotaCount: large.count)
    }

    /// Called when the multi has succeeded.
    mutating func commitUndo() {
        guard let log = undo else { return }
        undo = nil
        for index in log.removed where active[index].flags.contains(.removed) && !active[index].flags.contains(.free) {
            active.remove(index)
        }
    }

    /// Restores the state from before the failed multi.
    mutating func rollBack(_ output: ApplyOutput) {
        guard let log = undo else { return }
        undo = nil
        for (index, entry) in log.changed.reversed() {
            // Keep the current `next` and `previous` links of the sibling list. The table maintains those links, and the
            // saved ones may be out of date.
            let (next, previous) = (active[index].next, active[index].previous)
            active[index] = entry
            active[index].next = next
            active[index].previous = previous
            if entry.flags.contains(.stale) { staleEntries.append(index) }
        }
        for index in log.placeholders { (active[index].flags, active[index].checksum) = (.removed, 0) }
        for index in log.inserted.reversed() { active.remove(index) }
        meta = log.meta
        (large.cleanup.rowCount, large.count) = (log.hiddenRowCount, log.quotaCount)
        mayHaveQuotas = true
        ownerChanges.removeAll(keepingCapacity: true)
        paths.removeAll()
        heads.removeAll()
        output.events.removeLast(output.events.count - log.eventCount)
        output.truncate(to: log.byteCount)
        output.changes?.discard(after: meta.lastZxid)
    }

    // MARK: Owners

    /// - Parameter isAdded: true also for a write to a TTL znode, which restarts its TTL.
    mutating func noteOwner(_ node: NodeID, _ owner: ZnodeOwner, path: RawSpan, isAdded: Bool) {
        let path = isAdded ? [UInt8](copying: path) : []
        ownerChanges.append(OwnerChange(node: node, owner: owner, path: path, isAdded: isAdded))
    }

    /// Updates the indexes of ephemeral, container and TTL znodes after a command has succeeded.
    mutating func settleOwners() {
        guard !ownerChanges.isEmpty else { return }
        for change in ownerChanges { settle(change) }
        ownerChanges.removeAll(keepingCapacity: true)
    }

    private mutating func settle(_ change: OwnerChange) {
        let key = scratch
        key.removeAll()
        var payload = change.path
        if change.owner.isReapable {
            SystemKey.append(reapable: change.node, to: key)
            if change.isAdded {
                payload = ReapableRow(path: payload, writtenAt: change.owner.isTTL ? meta.ttlClock?.time : nil).payload
                if !reapables.replace(change.node, path: payload) {
                    reapables.append(change.node, path: payload, to: &reapableList)
                }
            } else {
                reapables.remove(change.node, from: &reapableList)
            }
        } else {
            SystemKey.append(ephemeral: change.node, of: change.owner.session, to: key)
            if change.isAdded {
                let isOpen = sessions.addEphemeral(change.node, path: change.path, of: change.owner.session)
                invariant(isOpen, "ephemeral \(change.node.rawValue) of a session that is not open")
            } else {
                sessions.removeEphemeral(change.node, of: change.owner.session)
            }
        }
        if change.isAdded {
            unsafe putSystemRow(key.bytes, payload: payload.span.bytes)
        } else {
            active.systemRows.remove(key.bytes)
        }
    }
}
