package import CoreTypes
internal import ZooKeeperWire

/// ZooKeeper's data model as a deterministic state machine: equal commands in equal order give equal trees, sessions and
/// results on every replica.
///
/// A change goes to the *active delta*. What that does not know is looked up in the *frozen delta*, which a checkpoint
/// is moving to the store, and then in the store (`ZnodeBase`). Entries are absolute values.
///
/// Invariants:
/// - the zxid rises by one with each command that is executed, failed ones too, and with no other;
/// - `parent.childCount` and `childNamesDigest` are those of the children that are there;
/// - the owner of an ephemeral is an open session, and lists it;
/// - time never goes back, and comes from proposals only;
/// - a `StorageFault` is thrown before the command in question has changed anything.
///
/// A value that cannot be copied: its owner guards it as a whole, and no access is checked at run time. Reads change what
/// is remembered of paths, so they need it for themselves, too.
package struct ZnodeTree: ~Copyable {
    let base: any ZnodeBase
    /// The changes since the last freeze.
    var active = DeltaTable()
    /// The changes that a checkpoint is moving to the base.
    var frozen: Delta?
    /// Of its parents whose children were asked for in order, and that have many in it.
    var frozenOrders = ByParent<ChildOrder>()
    var heads = ChildHeads()
    var reader: any ZnodeBaseReader
    /// No znode with an id from this one on has children in the base: it was made later.
    var firstNodeNotInBase: NodeID
    /// Everything that the checkpoint's meta row holds; digests are brought up to date when asked for.
    var meta: MetaRow
    /// Entries whose checksum is not part of the digest; some may be listed twice, or be up to date again.
    var staleEntries: [DeltaIndex] = []
    var sessions = SessionTable()
    /// Sessions whose row is out of date; some may be listed twice, or be gone.
    var dirtySessions: [SessionID] = []
    /// Nil as long as the founding membership was never changed.
    var storedMembership: MembershipRow?
    /// Of its row; 0 if there is none.
    var membershipChecksum: UInt64 = 0
    /// How often the list of servers was changed since this tree was opened.
    package internal(set) var serverChangeCount = 0
    /// Containers and znodes with a time to live.
    var reapables = OwnedPathTable()
    var reapableList = OwnedPathTable.List()
    /// Of the command under way.
    var effort = CommandEffort()
    /// False once it was seen that there are no quotas, until there may be one.
    var mayHaveQuotas = true
    var paths = PathCache()
    var rowScratch = RowScratch()
    /// For tools that read what is left of a damaged log: a command whose predecessor is lost is executed all the same. Never
    /// set by a replica, where the client sends again what is missing.
    package var forgivesGaps = false
    /// Not nil while a multi is executed: what it must give back if it fails.
    var undo: UndoLog?
    /// Changes of owners by the command under way; they take effect when it succeeded.
    var ownerChanges: [OwnerChange] = []
    /// True while the commands of a proposal are executed.
    var isApplying = false

    let buffer = ZnodeBuffer()
    let longName = ByteBuilder(capacity: 1_024)
    let scratch = ByteBuilder(capacity: 1_024)
    let systemValue = ByteBuilder(capacity: 256)
    let pathBuilder = ByteBuilder(capacity: 1_024)
    private let neverLoaded = NeverLoaded()

    /// Opens the tree that a base holds; an empty base gives the tree of a fresh server.
    package static func open(_ base: any ZnodeBase) throws(StorageFault) -> ZnodeTree {
        let reader = try base.makeReader()
        let stored = try MetaRow.read(from: reader)
        var tree = ZnodeTree(base, reader, stored ?? MetaRow())
        if stored == nil { tree.makeFreshTree() } else { try tree.loadSystemRows() }
        return tree
    }

    private init(_ base: any ZnodeBase, _ reader: any ZnodeBaseReader, _ meta: MetaRow) {
        self.base = base
        self.reader = reader
        self.meta = meta
        firstNodeNotInBase = meta.nextNodeID
    }

    // MARK: What is known of the whole

    /// Every slot up to here is in the tree.
    package var appliedSlot: Slot { meta.appliedSlot }
    /// The zxid that was given out last.
    package var lastZxid: Zxid { meta.lastZxid }
    /// The highest stamp of any proposal applied.
    package var lastTime: WallClockTime { meta.lastTime }
    /// The version of the state machine that is in force: the highest that any proposal named.
    package var commandVersion: UInt16 { meta.commandVersion }
    /// Znodes, the root included.
    package var nodeCount: UInt64 { meta.nodeCount }
    /// Bytes of all paths and data.
    package var approximateByteCount: UInt64 { meta.approximateByteCount }
    package var sessionCount: Int { sessions.count }
    package var ephemeralCount: Int { sessions.ephemeralCount }
    package var highestSessions: HighestSessions { meta.highestSessions }

    /// Bytes of both deltas in memory.
    package var deltaByteCount: Int { active.byteCount + (frozen?.byteCount ?? 0) }
    /// Bytes of the active delta in memory.
    package var activeByteCount: Int { active.byteCount }

    /// A session that is open.
    package func session(_ id: SessionID) -> Session? { sessions.session(id) }

    /// All sessions that are open, in the order of their ids.
    package var openSessions: [Session] {
        sessions.open.sorted { $0.id < $1.id }
    }

    /// The sessions that are open at so many places of their table, and the place to go on at; nil at the end.
    ///
    /// Whoever goes on until then has seen every session that was open all the while, whatever came between.
    package func openSessions(from place: Int, placeCount: Int) -> (sessions: [Session], next: Int?) {
        sessions.open(from: place, placeCount: placeCount)
    }

    package func ephemeralCount(of session: SessionID) -> Int { sessions.ephemeralCount(of: session) }

    /// The paths of a session's ephemerals, in the order of their creation.
    package func ephemeralPaths(of session: SessionID) -> [[UInt8]] { sessions.ephemerals(of: session).map(\.path) }

    // MARK: Checkpoints

    /// The delta that a checkpoint is to move to the store, if there is one.
    package var frozenDelta: Delta? { frozen }

    /// Lets go of the base's state: what is not in a delta cannot be read any more.
    package mutating func close() { reader = EndedReader() }

    /// Makes the active delta the frozen one, which the store is to be given, and begins an empty one.
    ///
    /// There must be no frozen delta. Takes time in proportion to what changed since the digest was last asked for.
    package mutating func freeze() -> Delta {
        invariant(frozen == nil, "a delta is frozen already")
        refreshDigest()
        putMeta()
        // The next one will probably become as large: growing to that would cost more than a longer table to begin with.
        var table = DeltaTable(capacity: active.tableCapacity)
        frozenOrders = active.takeOrders()
        swap(&table, &active)
        let delta = Delta(table, meta: meta)
        frozen = delta
        return delta
    }

    /// Lets go of the frozen delta: the base holds it now.
    ///
    /// - Throws: when the new state of the base cannot be read; nothing has changed then.
    package mutating func dropFrozen() throws(StorageFault) {
        guard let delta = frozen else { return }
        try reader.renew()
        firstNodeNotInBase = delta.meta.nextNodeID
        frozen = nil
        frozenOrders = ByParent()
    }

    private mutating func putMeta() {
        let payload = ByteBuilder()
        meta.sessionCount = UInt64(sessions.count)
        meta.ephemeralCount = UInt64(sessions.ephemeralCount)
        meta.reapableCount = UInt64(reapables.count)
        meta.encode(into: payload)
        let key = SystemKey.meta
        unsafe putSystemRow(key.span.bytes, payload: payload.bytes)
    }

    /// Writes a system row; returns its checksum.
    @discardableResult
    mutating func putSystemRow(_ key: RawSpan, payload: RawSpan) -> UInt64 {
        let value = systemValue
        let checksum = SystemRow.encode(key: key, payload: payload, into: value)
        active.systemRows.put(key, value.bytes)
        return checksum
    }

    // MARK: Digest

    /// Sums over all rows: equal on replicas that applied the same slots.
    ///
    /// - Complexity: O(changes since it was last asked for).
    package mutating func digest() -> TreeDigest {
        refreshDigest()
        return meta.digest
    }

    /// Takes an entry's old checksum out of the digest: its row changes.
    mutating func markStale(_ index: DeltaIndex) {
        guard !active[index].flags.contains(.stale) else { return }
        meta.digest.znodes &-= active[index].checksum
        active[index].flags.insert(.stale)
        staleEntries.append(index)
    }

    private mutating func refreshDigest() {
        refreshEntries()
        refreshSessions()
    }

    /// Brings the rows of sessions up to date.
    mutating func refreshSessions() {
        let (key, payload) = (ByteBuilder(capacity: 16), ByteBuilder(capacity: 64))
        for id in dirtySessions { refreshRow(of: id, key, payload) }
        dirtySessions.removeAll(keepingCapacity: true)
    }

    /// Brings the checksums of znodes' rows up to date.
    mutating func refreshEntries() {
        for index in staleEntries {
            let flags = active[index].flags
            guard flags.contains(.stale), !flags.contains(.free), !flags.contains(.removed) else { continue }
            let checksum = encodeRow(index)
            active[index].checksum = checksum
            active[index].flags.remove(.stale)
            meta.digest.znodes &+= checksum
        }
        staleEntries.removeAll(keepingCapacity: true)
    }

    private mutating func encodeRow(_ index: DeltaIndex) -> UInt64 {
        let key = scratch
        key.removeAll()
        let entry = active[index]
        unsafe ZnodeKey.append(parent: entry.parent, keyName: RawSpan(entry.keyName), to: key)
        let isLarge = ZnodeRow.isLarge(dataByteCount: Int(entry.node.dataByteCount))
        if isLarge && entry.dataHash == 0 { active[index].dataHash = unsafe hash64(RawSpan(entry.data)) }
        return unsafe ZnodeRow.encode(
            key: key.bytes, node: entry.node, longName: RawSpan(entry.longName), accessList: RawSpan(entry.accessList),
            data: RawSpan(isLarge ? .empty : entry.data), dataHash: active[index].dataHash, into: &rowScratch)
    }

    /// - Parameters:
    ///   - key: memory for it, as `payload` is.
    private mutating func refreshRow(of id: SessionID, _ key: ByteBuilder, _ payload: ByteBuilder) {
        guard let index = sessions.index(of: id), sessions[index].isDirty else { return }
        key.removeAll()
        payload.removeAll()
        SystemKey.append(session: id, to: key)
        sessions[index].session.encode(into: payload)
        let checksum = putSystemRow(key.bytes, payload: payload.bytes)
        sessions[index].rowChecksum = checksum
        sessions[index].isDirty = false
        meta.digest.sessions &+= checksum
    }
}
