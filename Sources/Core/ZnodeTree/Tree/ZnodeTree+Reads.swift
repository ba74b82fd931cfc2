package import CoreTypes
package import ZooKeeperWire

/// Client reads. The caller must hold the lock that guards the tree. Each method appends the reply body that follows
/// the reply header. After an error, the appended bytes must be discarded.
extension ZnodeTree {
    /// Appends `{data, stat}` of a znode that the identities may read.
    ///
    /// This is the most frequent request, so a znode in the active delta is encoded in place, without an intermediate
    /// copy.
    ///
    /// - Returns: the size of the data.
    @discardableResult
    package mutating func getData(_ path: RawSpan, identities: RawSpan, into bytes: ByteBuilder) throws(TreeFailure)
        -> Int
    {
        try completeQuotaCount(ifReachedThrough: path)
        let found: FoundNode?
        if !path.isRootPath, let parts = PathParts(path), parts.isReachable,
            !ZnodeKey.isHashed(nameByteCount: parts.name.byteCount)
        {
            guard let parent = try findDirectory(parts.parent) else { throw .refused(.noNode) }
            let nameHash = hash64(parts.name)
            let index = active.find(parent: parent, keyName: parts.name, nameHash: nameHash)
            if !index.isNone, active[index].flags.isDisjoint(with: [.removed, .dataBelow]),
                !isHidden(active[index].node)
            {
                return try answer(
                    active[index].node, active[index].acl, active[index].data, identities, into: bytes)
            }
            do throws(StorageFault) {
                found = try look(from: index, parent, keyName: parts.name, nameHash: nameHash, true)
            } catch {
                throw .fault(error)
            }
        } else {
            found = try find(path, wantsData: true)
        }
        guard let found else { throw .refused(.noNode) }
        return try answer(found.node, found.acl, found.data, identities, into: bytes)
    }

    @inline(__always)
    private func answer(
        _ node: Znode, _ acl: ByteRun, _ data: ByteRun, _ identities: RawSpan, into bytes: ByteBuilder
    ) throws(TreeFailure) -> Int {
        guard unsafe acl.count == 0 || allows(.read, RawSpan(acl), identities) else {
            throw .refused(.noAuth)
        }
        if node.dataByteCount < 0 { bytes.appendJuteNull() } else { unsafe bytes.append(juteBuffer: RawSpan(data)) }
        node.stat.encode(into: bytes)
        return data.count
    }

    /// The data, nil for null, and the Stat of a znode that the identities may read.
    package mutating func node(
        _ path: RawSpan, identities: RawSpan, wantsData: Bool = true
    ) throws(TreeFailure) -> (data: [UInt8]?, stat: Stat) {
        let found = try readable(path, identities, wantsData: wantsData)
        if found.node.dataByteCount < 0 { return (nil, found.node.stat) }
        return (unsafe [UInt8](copying: RawSpan(found.data)), found.node.stat)
    }

    /// The Stat of a znode that the identities may read.
    package mutating func stat(_ path: RawSpan, identities: RawSpan) throws(TreeFailure) -> Stat {
        try readable(path, identities, wantsData: false).node.stat
    }

    /// The fixed-size part of a znode, without an ACL check. Returns nil if the znode does not exist.
    package mutating func znode(at path: RawSpan) throws(TreeFailure) -> Znode? { try find(path)?.node }

    /// Whether a znode exists, without an ACL check.
    package mutating func contains(_ path: RawSpan) throws(TreeFailure) -> Bool { try locate(path) != nil }

    /// The Stat that decides whether a watch fires immediately when a client sets it again after a reconnect
    /// (`setWatches`). Returns nil if the znode does not exist.
    package mutating func statForWatch(_ path: RawSpan, identities: RawSpan) throws(TreeFailure) -> Stat? {
        guard let found = try find(path) else { return nil }
        guard unsafe allows(.read, RawSpan(found.acl), identities) else { throw .refused(.noAuth) }
        return found.node.stat
    }

    /// Whether the identities may read every existing znode from the root down to `path`, and so could find it by
    /// listing.
    package mutating func isVisible(_ path: RawSpan, identities: RawSpan) throws(TreeFailure) -> Bool {
        for end in stride(from: 1, through: path.byteCount, by: 1)
        where end == 1 || end == path.byteCount || path.byte(at: end) == UInt8(ascii: "/") {
            guard let found = try locate(path.extracting(0..<end)) else { break }
            guard unsafe AccessCheck.allows(.read, RawSpan(found.acl), identities) else { return false }
        }
        return true
    }

    /// Appends `{acl, stat}`. As in ZooKeeper 3.9, password digests are masked unless the client has admin permission.
    package mutating func getACL(_ path: RawSpan, identities: RawSpan, into bytes: ByteBuilder) throws(TreeFailure) {
        guard let found = try find(path) else { throw .refused(.noNode) }
        try found.appendACL(to: bytes) { unsafe allows($0, RawSpan(found.acl), identities) }
    }

    /// Appends `{children}`, or `{children, stat}`.
    package mutating func getChildren(
        _ path: RawSpan, identities: RawSpan, withStat: Bool, nameByteCountMax: Int = .max, into bytes: ByteBuilder
    ) throws(TreeFailure) {
        let node = try readable(path, identities, wantsData: false).node
        if let list = try CachedLists.load(node, &self) {
            bytes.append(list.bytes)
        } else {
            bytes.append(juteVectorCount: Int(node.childCount))
            try forEveryChild(of: node, nameByteCountMax: nameByteCountMax) { bytes.append(juteString: $0.name) }
        }
        if withStat { node.stat.encode(into: bytes) }
    }

    /// Calls `body` with the children of a znode in name order, starting after `after`, until it returns false.
    package mutating func forEachChild(
        of path: RawSpan, identities: RawSpan, after: [UInt8], _ body: (borrowing ChildView) -> Bool
    ) throws(TreeFailure) -> Stat {
        try completeQuotaCount(below: path)
        let node = try readable(path, identities, wantsData: false).node
        try CachedLists.forEachChild(of: node, after: after, &self, body)
        return node.stat
    }

    /// Prepares a listing, because a child may hold the usage of a quota.
    package mutating func completeQuotaCount(below path: RawSpan) throws(TreeFailure) {
        if path.isQuotaPath, large.count?.isReached(through: path) == true { try completeQuotaCount() }
    }

    /// The number of descendants of a znode, as returned by `getAllChildrenNumber`.
    ///
    /// - Complexity: O(znodes below).
    package mutating func countBelow(_ path: RawSpan, identities: RawSpan) throws(TreeFailure) -> Int {
        try countBelow(try readable(path, identities, wantsData: false).node, limit: .max)
    }

    /// Stops as soon as the count exceeds `limit`, and visits at most that many znodes.
    func countBelow(_ node: Znode, limit: Int) throws(TreeFailure) -> Int {
        var waiting = [node.id]
        var count = Int(node.childCount)
        while count <= limit, let next = waiting.popLast() {
            try forEachChild(of: next) { child in
                count += Int(child.node.childCount)
                if child.node.childCount > 0 { waiting.append(child.node.id) }
            }
        }
        return count
    }

    /// Whether the client is the superuser, or the root's ACL grants all permissions to its authenticated identities.
    /// Entries of the schemes `world` and `ip` do not count.
    package mutating func isOwner(identities: RawSpan) throws(TreeFailure) -> Bool {
        let root: StaticString = "/"
        guard let found = try find(unsafe RawSpan(_unsafeStart: UnsafeRawPointer(root.utf8Start), byteCount: 1)) else {
            return false
        }
        return unsafe AccessCheck.isOwner(RawSpan(found.acl), identities)
    }

    // MARK: Parts

    @inline(__always)
    mutating func readable(_ path: RawSpan, _ identities: RawSpan, wantsData: Bool) throws(TreeFailure)
        -> FoundNode
    {
        guard let found = try find(path, wantsData: wantsData) else { throw .refused(.noNode) }
        guard unsafe allows(.read, RawSpan(found.acl), identities) else { throw .refused(.noAuth) }
        return found
    }

    /// Calls `body` with all children of a znode in unspecified order. Afterwards, throws a storage fault if the
    /// children found do not match the parent's child count and digest of child names.
    ///
    /// Fails with `badArguments` as soon as the names exceed `nameByteCountMax` in total.
    func forEveryChild(
        of node: Znode, nameByteCountMax: Int = .max, _ body: (borrowing ChildView) -> Void
    ) throws(TreeFailure) {
        guard node.childCount > 0 || large.cleanup.isEmpty else { return }
        var count: UInt32 = 0
        var digest: UInt64 = 0
        var byteCount = 0
        try scanChildren(of: node.id, count: node.childCount) { child in
            body(child)
            count += 1
            digest &+= hash64(child.name)
            byteCount += child.name.byteCount
            return byteCount <= nameByteCountMax
        }
        guard byteCount <= nameByteCountMax else { throw .replyTooLarge }
        guard count == node.childCount, digest == node.childNamesDigest else {
            throw .fault(ZnodeTree.missingChildren(of: node, count: count))
        }
    }

    /// The names of all children, in the same order on every replica.
    func childNames(of node: Znode, byteCountMax: Int = .max) throws(TreeFailure) -> [[UInt8]] {
        guard node.childCount > 0 else { return [] }
        var names: [[UInt8]] = []
        names.reserveCapacity(Int(node.childCount))
        try forEveryChild(of: node, nameByteCountMax: byteCountMax) { names.append([UInt8](copying: $0.name)) }
        return names.sorted { unsafe $0.span.bytes.precedes($1.span.bytes) }
    }

    static func missingChildren(of node: Znode, count: UInt32) -> StorageFault {
        StorageFault(
            "the children do not match their parent's record (found \(count), expected \(node.childCount))",
            at: "the store's rows of parent \(node.id.rawValue)",
            remedy: "rebuild the store from the newest snapshot and the log: aviaryctl rebuild")
    }
}

extension FoundNode {
    /// Appends the reply of `getACL`.
    func appendACL(to bytes: ByteBuilder, allows: (Permissions) -> Bool) throws(TreeFailure) {
        if acl.count == 0 {
            ACL.worldAnyoneAll.encode(into: bytes)
        } else if allows(.admin) {
            unsafe bytes.append(RawSpan(acl))
        } else {
            guard allows(.read) else { throw .refused(.noAuth) }
            var reader = unsafe JuteReader(RawSpan(acl))
            guard var entries = try? ACL(from: &reader).entries else { throw .refused(.systemError) }
            for index in entries.indices where entries[index].scheme == Array("digest".utf8) {
                let user = entries[index].id.prefix { $0 != UInt8(ascii: ":") }
                entries[index].id = Array(user) + Array(":x".utf8)
            }
            ACL(entries).encode(into: bytes)
        }
        node.stat.encode(into: bytes)
    }
}
