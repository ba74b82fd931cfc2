internal import CoreTypes
internal import ZooKeeperWire

/// Lookups for reads. They never copy entries into the delta, because only writes may grow it.
extension ZnodeTree {
    /// Returns the znode at a path, or nil if it does not exist. The path is resolved component by component, without
    /// validation.
    @inline(__always)
    mutating func find(_ path: RawSpan, wantsData: Bool = false) throws(TreeFailure) -> FoundNode? {
        try completeQuotaCount(ifReachedThrough: path)
        return try locate(path, wantsData: wantsData)
    }

    /// Like `find`, but never completes a quota count. The result's data and data size may therefore be preliminary.
    @inline(__always)
    mutating func locate(_ path: RawSpan, wantsData: Bool = false) throws(TreeFailure) -> FoundNode? {
        guard let parts = PathParts(path), parts.isReachable,
            let parent = path.isRootPath ? NodeID.none : try findDirectory(parts.parent)
        else { return nil }
        do throws(StorageFault) {
            return try look(parent, parts.name, wantsData: wantsData)
        } catch {
            throw .fault(error)
        }
    }

    /// Whether a row is that of an ephemeral whose session has ended; see `EphemeralCleanup`.
    @inline(__always)
    func isHidden(_ node: Znode) -> Bool { large.cleanup.hidden.contains(node.owner) }

    /// Whether an entry is a tombstone or hidden.
    @inline(__always)
    func isDeleted(_ entry: DeltaEntry) -> Bool { entry.isRemoved || isHidden(entry.node) }

    /// Returns the ID of the parent znode at `path`, or nil if it does not exist.
    @inline(__always)
    mutating func findDirectory(_ path: RawSpan) throws(TreeFailure) -> NodeID? {
        if path.isRootPath { return .root }
        let hash = hash64(path)
        if let node = paths.node(at: path, hash: hash) { return node }
        do throws(StorageFault) {
            return try search(path, hash: hash)
        } catch {
            throw .fault(error)
        }
    }

    /// Resolves a path from the root and caches the result.
    @inline(never)
    private mutating func search(_ path: RawSpan, hash: UInt64) throws(StorageFault) -> NodeID? {
        guard path.byteCount > 1, path.byte(at: 0) == UInt8(ascii: "/") else {
            return nil
        }
        var parent = NodeID.root
        var start = 1
        while start <= path.byteCount {
            let end = path.endOfComponent(at: start)
            guard let found = try look(parent, path.extracting(start..<end), wantsData: false) else { return nil }
            parent = found.node.id
            start = end + 1
        }
        paths.insert(path, hash: hash, node: parent)
        return parent
    }

    /// Looks up a child by its full name.
    @inline(__always)
    func look(_ parent: NodeID, _ name: RawSpan, wantsData: Bool) throws(StorageFault) -> FoundNode? {
        if !ZnodeKey.isHashed(nameByteCount: name.byteCount) {
            return try look(parent, keyName: name, nameHash: hash64(name), wantsData)
        }
        let key = longName
        key.removeAll()
        KeyName.appendHashedForm(of: name, to: key)
        let found = try look(parent, keyName: key.bytes, nameHash: hash64(key.bytes), wantsData)
        guard let found, name.equals(found.name) else { return nil }
        return found
    }

    @inline(__always)
    func look(
        _ parent: NodeID, keyName: RawSpan, nameHash: UInt64, _ wantsData: Bool
    ) throws(StorageFault) -> FoundNode? {
        let index = active.find(parent: parent, keyName: keyName, nameHash: nameHash)
        return try look(from: index, parent, keyName: keyName, nameHash: nameHash, wantsData)
    }

    /// - Parameter index: the active delta's entry for the key, or `none`.
    @inline(__always)
    func look(
        from index: DeltaIndex, _ parent: NodeID, keyName: RawSpan, nameHash: UInt64, _ wantsData: Bool
    ) throws(StorageFault) -> FoundNode? {
        if !index.isNone {
            if isDeleted(active[index]) { return nil }
            if !wantsData || !active[index].flags.contains(.dataBelow) { return ZnodeTree.found(active[index]) }
        }
        return try lookBelow(index, parent, keyName: keyName, nameHash: nameHash, wantsData)
    }

    /// Continues a lookup in the frozen delta and the store.
    ///
    /// - Parameter index: the active delta's entry for the key if that entry lacks the znode's large data; `none` if
    ///   the active delta has no entry.
    @inline(never)
    private func lookBelow(
        _ index: DeltaIndex, _ parent: NodeID, keyName: RawSpan, nameHash: UInt64, _ wantsData: Bool
    ) throws(StorageFault) -> FoundNode? {
        var found: FoundNode?
        switch lookInDeltas(from: index, parent, keyName: keyName, nameHash: nameHash, wantsData) {
        case .settled(let settled): found = settled
        case .inStore(let above):
            if let above, isHidden(above.node) { return nil }
            found = try FoundNode.read(parent, keyName: keyName, above: above, wantsData, from: reader, into: buffer)
        }
        guard let found, !isHidden(found.node) else { return nil }
        return found
    }

    /// The result may be a hidden row.
    ///
    /// - Parameter index: the active delta's entry for the key, or `none`.
    @inline(__always)
    func lookInDeltas(from index: DeltaIndex, _ parent: NodeID, keyName: RawSpan, nameHash: UInt64, _ wantsData: Bool)
        -> MemoryLookup
    {
        if !index.isNone, active[index].isRemoved { return .settled(nil) }
        var found = index.isNone ? nil : ZnodeTree.found(active[index])
        if found == nil || found?.isDataBelow == true && wantsData, let frozen {
            let index = frozen.table.find(parent: parent, keyName: keyName, nameHash: nameHash)
            if !index.isNone {
                let below = ZnodeTree.found(frozen.table[index])
                if found == nil {
                    if frozen.table[index].isRemoved { return .settled(nil) }
                    found = below
                } else if !below.isDataBelow {
                    found?.data = below.data
                    found?.isDataBelow = false
                }
            }
        }
        guard let found else { return parent < firstNodeNotInBase ? .inStore(above: nil) : .settled(nil) }
        return found.isDataBelow && wantsData ? .inStore(above: found) : .settled(found)
    }

    static func found(_ entry: DeltaEntry) -> FoundNode {
        FoundNode(
            node: entry.node, acl: entry.acl, data: entry.data,
            isDataBelow: entry.flags.contains(.dataBelow), keyName: entry.keyName, name: entry.fullName)
    }
}

/// A znode name prepared for lookups in the deltas and the store.
struct NameKey: ~Escapable {
    /// The name as it appears in a key: the name itself, or a prefix and a hash if the name is too long.
    let keyName: RawSpan
    /// `hash64` of `keyName`.
    let hash: UInt64
    /// The full name if it is too long for a key, otherwise empty.
    let longName: RawSpan
    /// `hash64` of the full name, which is its contribution to the parent's digest of child names.
    let fullHash: UInt64

    var isHashed: Bool { longName.byteCount > 0 }

    @_lifetime(copy keyName, copy longName)
    init(keyName: RawSpan, hash: UInt64, longName: RawSpan, fullHash: UInt64) {
        self.keyName = keyName
        self.hash = hash
        self.longName = longName
        self.fullHash = fullHash
    }
}

/// Lookups for writes. They copy the znode that they find into the active delta.
extension ZnodeTree {
    /// Prepares a name for lookups. The result is valid until the next name is prepared.
    @_lifetime(copy name)
    func nameKey(_ name: RawSpan) -> NameKey {
        let hash = hash64(name)
        if !ZnodeKey.isHashed(nameByteCount: name.byteCount) {
            return NameKey(keyName: name, hash: hash, longName: RawSpan(), fullHash: hash)
        }
        longName.removeAll()
        KeyName.appendHashedForm(of: name, to: longName)
        let keyName = unsafe _overrideLifetime(longName.bytes, copying: name)
        return NameKey(keyName: keyName, hash: hash64(keyName), longName: name, fullHash: hash)
    }

    /// Whether the entry found under a key has this name, rather than a different long name with the same hashes.
    func isNamed(_ index: DeltaIndex, _ name: borrowing NameKey) -> Bool {
        !name.isHashed || name.longName.equals(active[index].longName)
    }

    /// The entry of a child, or `none`.
    mutating func child(_ name: RawSpan, of parent: NodeID) throws(TreeFailure) -> DeltaIndex {
        let key = nameKey(name)
        let index = try load(parent, key)
        return index.isNone || !isNamed(index, key) ? .none : index
    }

    /// Like `child`. If there is none, this leaves a placeholder, so that the next lookup does not reach the store.
    mutating func childRememberingAbsence(_ name: RawSpan, of parent: NodeID) throws(TreeFailure) -> DeltaIndex {
        let key = nameKey(name)
        let index = try load(parent, key)
        guard index.isNone else { return isNamed(index, key) ? index : .none }
        if active.find(parent: parent, keyName: key.keyName, nameHash: key.hash).isNone {
            _ = active.insert(
                Znode(id: .none, zxid: .zero, time: .zero, dataByteCount: 0), parent: parent, keyName: key.keyName,
                nameHash: key.hash, longName: key.longName, flags: .removed)
        }
        return .none
    }

    /// Returns the entry of the znode at a path, or `none`. The path is resolved component by component without
    /// validation, so a malformed path is simply not found.
    mutating func node(at path: RawSpan) throws(TreeFailure) -> DeltaIndex {
        try completeQuotaCount(ifReachedThrough: path)
        if path.isRootPath { return try load(.none, nameKey(RawSpan())) }
        guard let parts = PathParts(path), parts.isReachable else { return .none }
        guard let parent = try directory(at: parts.parent) else { return .none }
        return try child(parts.name, of: parent)
    }

    /// Returns the ID of the parent znode at `path`, or nil if it does not exist.
    mutating func directory(at path: RawSpan) throws(TreeFailure) -> NodeID? {
        if path.isRootPath { return .root }
        let hash = hash64(path)
        if let node = paths.node(at: path, hash: hash) { return node }
        guard let index = try walk(path) else { return nil }
        paths.insert(path, hash: hash, node: active[index].node.id)
        return active[index].node.id
    }

    /// Resolves a path from the root.
    private mutating func walk(_ path: RawSpan) throws(TreeFailure) -> DeltaIndex? {
        guard path.byteCount > 1, path.byte(at: 0) == UInt8(ascii: "/") else {
            return nil
        }
        var parent = NodeID.root
        var start = 1
        while true {
            let end = path.endOfComponent(at: start)
            let index = try child(path.extracting(start..<end), of: parent)
            if index.isNone { return nil }
            if end == path.byteCount { return index }
            parent = active[index].node.id
            start = end + 1
        }
    }

    /// Returns the active delta's entry for a key, first copying it from a lower layer if necessary.
    ///
    /// The entry may belong to a different long name with the same hashes. Use `isNamed` to check.
    mutating func load(_ parent: NodeID, _ name: borrowing NameKey) throws(TreeFailure) -> DeltaIndex {
        let index = try loadRow(parent, name)
        guard !index.isNone, isHidden(active[index].node) else { return index }
        removeHidden(index)
        return .none
    }

    @inline(__always)
    private mutating func loadRow(_ parent: NodeID, _ name: borrowing NameKey) throws(TreeFailure) -> DeltaIndex {
        let found = active.find(parent: parent, keyName: name.keyName, nameHash: name.hash)
        if !found.isNone { return active[found].isRemoved ? .none : found }
        if let frozen {
            let index = frozen.table.find(parent: parent, keyName: name.keyName, nameHash: name.hash)
            if !index.isNone { return frozen.table[index].isRemoved ? .none : adopt(frozen.table[index]) }
        }
        if parent >= firstNodeNotInBase { return .none }
        do throws(StorageFault) {
            guard try reader.read(parent: parent, keyName: name.keyName, includingLargeData: false, into: buffer) else {
                return .none
            }
        } catch {
            throw .fault(error)
        }
        return adoptBuffer(parent, keyName: name.keyName, nameHash: name.hash)
    }

    /// Copies an entry from the frozen delta into the active delta. The copy is flagged `existsBelow`, because the
    /// store either has the znode's row already or will have it after the checkpoint.
    private mutating func adopt(_ entry: DeltaEntry) -> DeltaIndex {
        let index = unsafe active.insert(
            entry.node, parent: entry.parent, keyName: RawSpan(entry.keyName), nameHash: entry.nameHash,
            longName: RawSpan(entry.longName), flags: [.existsBelow])
        unsafe active.setACL(index, RawSpan(entry.acl))
        if ZnodeRow.isLarge(dataByteCount: Int(entry.node.dataByteCount)) {
            active[index].flags.formUnion([.dataBelow, .largeBelow])
        } else {
            unsafe active.setData(index, RawSpan(entry.data), isInPlaceAllowed: false)
        }
        active[index].checksum = entry.checksum
        active[index].dataHash = entry.dataHash
        return index
    }

    private mutating func adoptBuffer(_ parent: NodeID, keyName: RawSpan, nameHash: UInt64) -> DeltaIndex {
        let buffer = buffer
        loadedRowCount += 1
        let index = active.insert(
            buffer.node, parent: parent, keyName: keyName, nameHash: nameHash, longName: buffer.longName,
            flags: [.existsBelow])
        active.setACL(index, buffer.acl)
        active.setData(index, buffer.data, isInPlaceAllowed: false)
        if buffer.isDataLeftOut { active[index].flags.formUnion([.dataBelow, .largeBelow]) }
        active[index].checksum = buffer.rowChecksum
        active[index].dataHash = buffer.dataHash
        return index
    }
}
