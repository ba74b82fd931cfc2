internal import CoreTypes
internal import ZooKeeperWire

/// Initialises a tree, either as a new server's tree or from the system rows (sessions and other state besides znodes)
/// in the store.
extension ZnodeTree {
    /// Creates the initial znodes of ZooKeeper 3.9. Their times and zxids are 0, and their parents do not count them as
    /// creations.
    mutating func makeFreshTree() {
        meta.nextNodeID = NodeID(rawValue: 5)
        let root = addFresh(.root, parent: .none, name: "")
        let system = addFresh(NodeID(rawValue: 2), parent: .root, name: "zookeeper")
        _ = addFresh(NodeID(rawValue: 3), parent: NodeID(rawValue: 2), name: "quota")
        let config = addFresh(NodeID(rawValue: 4), parent: NodeID(rawValue: 2), name: "config")
        countFreshChildren(of: root, "zookeeper")
        countFreshChildren(of: system, "quota", "config")
        active[config].node.aversion = -1
        let readable = ByteBuilder()
        ACL([ACLEntry(permissions: .read, scheme: "world", id: "anyone")]).encode(into: readable)
        active.setACL(config, readable.bytes)
        meta.nodeCount = 4
        meta.approximateByteCount = UInt64("/".utf8.count + "/zookeeper".utf8.count * 3 + "/quota/config".utf8.count)
    }

    private mutating func addFresh(_ id: NodeID, parent: NodeID, name: String) -> DeltaIndex {
        let bytes = Array(name.utf8)
        let node = Znode(id: id, zxid: .zero, time: .zero, dataByteCount: 0)
        let index = unsafe active.insert(
            node, parent: parent, keyName: bytes.span.bytes, nameHash: hash64(bytes.span.bytes), longName: RawSpan(),
            flags: [])
        markStale(index)
        return index
    }

    private mutating func countFreshChildren(of index: DeltaIndex, _ names: String...) {
        active[index].node.childCount = UInt32(names.count)
        for name in names {
            let bytes = Array(name.utf8)
            active[index].node.childNamesDigest &+= unsafe hash64(bytes.span.bytes)
        }
    }

    /// Reads the sessions, the paths of ephemeral, container and TTL znodes, and the membership from the store into
    /// memory.
    mutating func loadSystemRows() throws(StorageFault) {
        let reader = reader
        try reader.forEachRow(SystemKey.sessionPrefix) { (key, value, payload) throws(StorageFault) in
            guard let number = SystemKey.number(in: key, at: 1, byteCount: 9),
                let session = Session(id: SessionID(rawValue: number), payload: payload)
            else { throw StorageFault.systemRow("invalid session record", key: key) }
            sessions.insert(
                SessionTable.Record(session: session, rowChecksum: SystemRow.checksum(of: value), isDirty: false))
        }
        try reader.forEachRow(SystemKey.ephemeralPrefix) { (key, _, payload) throws(StorageFault) in
            guard let session = SystemKey.number(in: key, at: 1, byteCount: 17),
                let node = SystemKey.number(in: key, at: 9, byteCount: 17)
            else { throw StorageFault.systemRow("invalid ephemeral record", key: key) }
            let isOpen = sessions.addEphemeral(
                NodeID(rawValue: node), path: [UInt8](copying: payload), of: SessionID(rawValue: session))
            if !isOpen { throw StorageFault.systemRow("ephemeral znode of an unknown session", key: key) }
        }
        try reader.forEachRow(SystemKey.reapablePrefix) { (key, _, payload) throws(StorageFault) in
            guard let node = SystemKey.number(in: key, at: 1, byteCount: 9) else {
                throw StorageFault.systemRow("invalid container or TTL record", key: key)
            }
            reapables.append(NodeID(rawValue: node), path: [UInt8](copying: payload), to: &reapableList)
        }
        try checkCounts()
        try loadMembership()
    }

    /// Compares the number of loaded rows with the counts in the meta row, to detect missing rows.
    private func checkCounts() throws(StorageFault) {
        let found = (UInt64(sessions.count), UInt64(sessions.ephemeralCount), UInt64(reapables.count))
        guard found == (meta.sessionCount, meta.ephemeralCount, meta.reapableCount) else {
            throw StorageFault(
                "found \(found.0) sessions, \(found.1) ephemerals and \(found.2) container or TTL znodes, but expected "
                    + "\(meta.sessionCount), \(meta.ephemeralCount) and \(meta.reapableCount)",
                at: "the store's system rows")
        }
    }
}

/// Prepares a tree for use in a new cluster, for example after a restore from a snapshot.
extension ZnodeTree {
    /// Removes the old cluster's membership and skips `count` zxids, which are never assigned. The caller ends the
    /// sessions afterwards with ordinary commands, so that the resulting changes get new zxids.
    ///
    /// - Returns: false, without changing anything, if the zxid would exceed its maximum.
    package mutating func resetForNewCluster(skippingZxids count: UInt64) -> Bool {
        let (zxid, isOver) = meta.lastZxid.rawValue.addingReportingOverflow(count)
        guard !isOver, zxid <= ZnodeTree.zxidMax else { return false }
        meta.lastZxid = Zxid(rawValue: zxid)
        guard storedMembership != nil else { return true }
        let key = SystemKey.membership
        unsafe active.systemRows.remove(key.span.bytes)
        meta.digest.sessions &-= membershipChecksum
        meta.hasMembership = false
        membershipChecksum = 0
        storedMembership = nil
        return true
    }

    /// The highest zxid to which `resetForNewCluster` may skip. Clients read a zxid as a signed integer, so it must
    /// stay below 2^63. The remaining range lasts 146 years at a billion commands per second.
    private static let zxidMax: UInt64 = 1 << 62
}

extension ZnodeBaseReader {
    func forEachRow(
        _ prefix: [UInt8],
        _ body: (_ key: RawSpan, _ value: RawSpan, _ payload: RawSpan) throws(StorageFault) -> Void
    ) throws(StorageFault) {
        try forEachSystemRow(prefix: prefix) { key, value throws(StorageFault) in
            guard let payload = SystemRow.payload(key: key, value: value) else {
                throw StorageFault.systemRow("the checksum does not match", key: key)
            }
            try body(key, value, payload)
        }
    }
}
