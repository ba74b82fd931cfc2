internal import CoreTypes
internal import ZooKeeperWire

/// Finding znodes for a read: nothing is brought into the delta, which only changes may grow.
extension ZnodeTree {
    /// The znode at a path, as it is taken component by component; nil if it is not there.
    @inline(__always)
    mutating func find(_ path: RawSpan, wantsData: Bool = false) throws(TreeFailure) -> FoundNode? {
        guard let parts = PathParts(path), parts.isReachable,
            let parent = path.isRootPath ? NodeID.none : try findDirectory(parts.parent)
        else { return nil }
        do throws(StorageFault) {
            return try look(parent, parts.name, wantsData: wantsData)
        } catch {
            throw .fault(error)
        }
    }

    /// The id of a znode whose children are asked for; nil if it is not there.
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

    /// Goes down from the root, and remembers what it found.
    @inline(never)
    private mutating func search(_ path: RawSpan, hash: UInt64) throws(StorageFault) -> NodeID? {
        guard path.byteCount > 1, path.byte(at: 0) == UInt8(ascii: "/") else {
            return nil
        }
        var parent = NodeID.root
        var start = 1
        while start <= path.byteCount {
            var end = start
            while end < path.byteCount,
                unsafe path.unsafeLoad(fromUncheckedByteOffset: end, as: UInt8.self) != UInt8(ascii: "/")
            {
                end += 1
            }
            guard let found = try look(parent, path.extracting(start..<end), wantsData: false) else { return nil }
            parent = found.node.id
            start = end + 1
        }
        paths.insert(path, hash: hash, node: parent)
        return parent
    }

    /// The child of a znode by its name in full.
    @inline(__always)
    private func look(_ parent: NodeID, _ name: RawSpan, wantsData: Bool) throws(StorageFault) -> FoundNode? {
        if !ZnodeKey.isHashed(nameByteCount: name.byteCount) {
            return try look(parent, keyName: name, nameHash: hash64(name), wantsData)
        }
        let key = longName
        key.removeAll()
        ZnodeKey.appendHashedForm(of: name, to: key)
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

    /// - Parameter index: what the active delta has under that key, or none.
    @inline(__always)
    func look(
        from index: DeltaIndex, _ parent: NodeID, keyName: RawSpan, nameHash: UInt64, _ wantsData: Bool
    ) throws(StorageFault) -> FoundNode? {
        if !index.isNone {
            if active[index].isRemoved { return nil }
            if !wantsData || !active[index].flags.contains(.dataBelow) { return ZnodeTree.found(active[index]) }
        }
        return try lookBelow(index, parent, keyName: keyName, nameHash: nameHash, wantsData)
    }

    /// - Parameter index: what the active delta has of it, which lacks the data; or none.
    @inline(never)
    private func lookBelow(
        _ index: DeltaIndex, _ parent: NodeID, keyName: RawSpan, nameHash: UInt64, _ wantsData: Bool
    ) throws(StorageFault) -> FoundNode? {
        var found = index.isNone ? nil : ZnodeTree.found(active[index])
        if found == nil || found?.isDataBelow == true && wantsData, let frozen {
            let index = frozen.table.find(parent: parent, keyName: keyName, nameHash: nameHash)
            if !index.isNone {
                let below = ZnodeTree.found(frozen.table[index])
                if found == nil {
                    if frozen.table[index].isRemoved { return nil }
                    found = below
                } else if !below.isDataBelow {
                    found?.data = below.data
                    found?.isDataBelow = false
                }
            }
        }
        if let found, !(found.isDataBelow && wantsData) { return found }
        return try lookInBase(parent, keyName: keyName, above: found, wantsData)
    }

    private func lookInBase(
        _ parent: NodeID, keyName: RawSpan, above: FoundNode?, _ wantsData: Bool
    ) throws(StorageFault) -> FoundNode? {
        if above == nil, parent >= firstNodeNotInBase { return nil }
        let buffer = buffer
        guard try reader.read(parent: parent, keyName: keyName, includingLargeData: wantsData, into: buffer) else {
            if above == nil { return nil }
            throw StorageFault(
                "large data is missing", at: "the store's row of a child of \(parent.rawValue)",
                remedy: "rebuild the store from the newest snapshot and the log: aviaryctl rebuild")
        }
        let data = unsafe ByteRun(buffer.data)
        if var above {
            above.data = data
            above.isDataBelow = false
            return above
        }
        let name = unsafe buffer.longName.byteCount > 0 ? ByteRun(buffer.longName) : ByteRun(keyName)
        return unsafe FoundNode(
            node: buffer.node, accessList: ByteRun(buffer.accessList), data: data, isDataBelow: buffer.isDataLeftOut,
            keyName: ByteRun(keyName), name: name)
    }

    static func found(_ entry: DeltaEntry) -> FoundNode {
        FoundNode(
            node: entry.node, accessList: entry.accessList, data: entry.data,
            isDataBelow: entry.flags.contains(.dataBelow), keyName: entry.keyName, name: entry.fullName)
    }
}

extension ByteRun {
    /// The bytes of a span, for as long as whoever owns them keeps them.
    @unsafe
    init(_ span: RawSpan) {
        let start = unsafe span.withUnsafeBytes { $0.baseAddress }
        unsafe self.init(start: UnsafeMutableRawPointer(mutating: start), count: span.byteCount)
    }
}

/// A znode as a read found it, in a delta or in the buffer of the last read from the base. Trivial; its bytes are good
/// until the tree is changed or asked again.
struct FoundNode {
    var node: Znode
    var accessList: ByteRun
    var data: ByteRun
    /// The data is large, and lies further below than the rest.
    var isDataBelow: Bool
    /// The name as it stands in the key: what siblings are sorted by.
    var keyName: ByteRun
    /// The name in full.
    var name: ByteRun
}

/// What a read of one child gives.
package struct ChildView: ~Escapable {
    package let name: RawSpan
    package let node: Znode
    package let data: RawSpan
    /// The data is large and was not read: ask for the znode itself.
    package let isDataLeftOut: Bool

    @_lifetime(copy name, copy data)
    init(name: RawSpan, node: Znode, data: RawSpan, isDataLeftOut: Bool) {
        self.name = name
        self.node = node
        self.data = data
        self.isDataLeftOut = isDataLeftOut
    }
}

extension FoundNode {
    /// For as long as the tree is neither changed nor asked again.
    var view: ChildView {
        @_lifetime(immortal)
        get {
            unsafe ChildView(
                name: RawSpan(name), node: node, data: RawSpan(data), isDataLeftOut: isDataBelow)
        }
    }
}

/// One name, as deltas and base are asked for it.
struct NameKey: ~Escapable {
    /// As it stands in the key: the name itself, or the hashed form of a long one.
    let keyName: RawSpan
    /// `hash64` of `keyName`.
    let hash: UInt64
    /// The name in full if it is too long for a key, else empty.
    let longName: RawSpan
    /// `hash64` of the name in full: its summand in the parent's digest of names.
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

/// Finding znodes for a change: what is found lies in the active delta afterwards.
extension ZnodeTree {
    /// A name, as the deltas are asked for it. Good until the next name is.
    @_lifetime(copy name)
    func nameKey(_ name: RawSpan) -> NameKey {
        let hash = hash64(name)
        if !ZnodeKey.isHashed(nameByteCount: name.byteCount) {
            return NameKey(keyName: name, hash: hash, longName: RawSpan(), fullHash: hash)
        }
        longName.removeAll()
        ZnodeKey.appendHashedForm(of: name, to: longName)
        let keyName = unsafe _overrideLifetime(longName.bytes, copying: name)
        return NameKey(keyName: keyName, hash: hash64(keyName), longName: name, fullHash: hash)
    }

    /// Whether an entry that was found under a key is of this name, and not of another long one with the same hashes.
    func isNamed(_ index: DeltaIndex, _ name: borrowing NameKey) -> Bool {
        !name.isHashed || name.longName.equals(active[index].longName)
    }

    /// The entry of a child, or `none`.
    mutating func child(_ name: RawSpan, of parent: NodeID) throws(TreeFailure) -> DeltaIndex {
        let key = nameKey(name)
        let index = try load(parent, key)
        return index.isNone || !isNamed(index, key) ? .none : index
    }

    /// The entry of the znode at a path, or `none`. The path is taken as it is, component by component, so that a
    /// malformed one is just not there.
    mutating func node(at path: RawSpan) throws(TreeFailure) -> DeltaIndex {
        if path.isRootPath { return try load(.none, nameKey(RawSpan())) }
        guard let parts = PathParts(path), parts.isReachable else { return .none }
        guard let parent = try directory(at: parts.parent) else { return .none }
        return try child(parts.name, of: parent)
    }

    /// The id of a znode whose children are asked for; nil if it is not there.
    mutating func directory(at path: RawSpan) throws(TreeFailure) -> NodeID? {
        if path.isRootPath { return .root }
        let hash = hash64(path)
        if let node = paths.node(at: path, hash: hash) { return node }
        guard let index = try walk(path) else { return nil }
        paths.insert(path, hash: hash, node: active[index].node.id)
        return active[index].node.id
    }

    /// Goes down from the root.
    private mutating func walk(_ path: RawSpan) throws(TreeFailure) -> DeltaIndex? {
        guard path.byteCount > 1, path.byte(at: 0) == UInt8(ascii: "/") else {
            return nil
        }
        var parent = NodeID.root
        var start = 1
        while true {
            var end = start
            while end < path.byteCount,
                unsafe path.unsafeLoad(fromUncheckedByteOffset: end, as: UInt8.self) != UInt8(ascii: "/")
            {
                end += 1
            }
            let index = try child(path.extracting(start..<end), of: parent)
            if index.isNone { return nil }
            if end == path.byteCount { return index }
            parent = active[index].node.id
            start = end + 1
        }
    }

    /// The entry of a key: from the active delta, or brought there from below.
    ///
    /// It may be another long name's with the same hashes: `isNamed` tells.
    mutating func load(_ parent: NodeID, _ name: borrowing NameKey) throws(TreeFailure) -> DeltaIndex {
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

    /// Copies an entry of the frozen delta. The store may have its row already, or will.
    private mutating func adopt(_ entry: DeltaEntry) -> DeltaIndex {
        let index = unsafe active.insert(
            entry.node, parent: entry.parent, keyName: RawSpan(entry.keyName), nameHash: entry.nameHash,
            longName: RawSpan(entry.longName), flags: [.existsBelow])
        unsafe active.setAccessList(index, RawSpan(entry.accessList))
        if ZnodeRow.isLarge(dataByteCount: Int(entry.node.dataByteCount)) {
            active[index].flags.insert(.dataBelow)
        } else {
            unsafe active.setData(index, RawSpan(entry.data), isInPlaceAllowed: false)
        }
        active[index].checksum = entry.checksum
        active[index].dataHash = entry.dataHash
        return index
    }

    private mutating func adoptBuffer(_ parent: NodeID, keyName: RawSpan, nameHash: UInt64) -> DeltaIndex {
        let buffer = buffer
        let index = active.insert(
            buffer.node, parent: parent, keyName: keyName, nameHash: nameHash, longName: buffer.longName,
            flags: [.existsBelow])
        active.setAccessList(index, buffer.accessList)
        active.setData(index, buffer.data, isInPlaceAllowed: false)
        if buffer.isDataLeftOut { active[index].flags.insert(.dataBelow) }
        active[index].checksum = buffer.rowChecksum
        active[index].dataHash = buffer.dataHash
        return index
    }
}
