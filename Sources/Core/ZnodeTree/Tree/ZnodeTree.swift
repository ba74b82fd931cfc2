package import CoreTypes
internal import ZooKeeperWire

/// ZooKeeper's data model as a deterministic state machine. The same commands in the same order give the same tree,
/// sessions and results on every replica.
///
/// Changes go to the *active delta*. A lookup tries the active delta, then the *frozen delta*, which a checkpoint is
/// writing to the store, and then the store (`ZnodeBase`). Entries hold absolute values.
///
/// Invariants:
/// - Each executed command, including a failed one, increments the zxid by one. No other command does.
/// - A parent's `childCount` and `childNamesDigest` match its existing children.
/// - The owner of an ephemeral is an open session that lists it.
/// - Time comes only from proposals and never decreases.
/// - A `StorageFault` is thrown before the current command has changed anything.
///
/// The tree is noncopyable. Its owner synchronises access to it as a whole, and there are no run-time exclusivity
/// checks. Its own reads update the path cache, so they also need exclusive access. A `ViewCursor` needs less.
package struct ZnodeTree: ~Copyable {
    let base: any ZnodeBase
    /// The changes since the last freeze.
    var active = DeltaTable()
    /// The changes that a checkpoint is writing to the store.
    var frozen: Delta?
    /// For each parent that was listed in key order and has many children in the frozen delta, a cached sorted list of
    /// those children.
    var frozenOrders = ByParent<ChildOrder>()
    var heads = ChildHeads()
    package var lists = ChildListCache()
    var tiedNames = TiedNames()
    package var views = ViewHistory()
    package var transactionCounts = TransactionCounts()
    var reader: any ZnodeBaseReader
    /// Znodes with this ID or a higher one were created after the last checkpoint. They have no children in the store,
    /// so a lookup of their children can skip it.
    var firstNodeNotInBase: NodeID
    /// The metadata that the next checkpoint will write to the store. Its digests are updated lazily; `digest()` brings
    /// them up to date.
    var meta: MetaRow
    /// The active delta's entries whose row checksum must be recomputed and added to the tree digest. The list may
    /// contain duplicates and entries that are already up to date.
    var staleEntries: [DeltaIndex] = []
    var sessions = SessionTable()
    /// Sessions whose row is out of date. The list may contain duplicates and closed sessions.
    var dirtySessions: [SessionID] = []
    /// The newest membership and its predecessor; nil if the initial membership was never changed.
    var storedMembership: MembershipRow?
    /// The checksum of the membership row, or 0 if there is none.
    var membershipChecksum: UInt64 = 0
    /// The number of server list changes since this tree was opened.
    package internal(set) var serverChangeCount = 0
    /// The rows that writes have read from the store since the last call of `takeLoadedRowCount`.
    var loadedRowCount = 0
    /// Containers and TTL znodes.
    var reapables = OwnedPathTable()
    var reapableList = OwnedPathTable.List()
    /// The number of znodes that the current command has visited, which is used to limit its work.
    var effort = CommandEffort()
    /// False only if the tree is known to have no quotas, so that writes can skip the quota lookup. It is set to true
    /// whenever a quota may have been created.
    var mayHaveQuotas = true
    var paths = PathCache()
    var removals = PathRemovals()
    /// Reads views on the tree's own thread. Nil until the first such read.
    var openGate: OpenGate?
    /// How often `reader` has left a state of the store. Other readers must then leave theirs.
    package private(set) var renewalCount = 0
    var rowScratch = RowScratch()
    /// If true, a session's command executes even if earlier commands of that session are missing. Tools that salvage a
    /// corrupt log set this. A replica never does, because its clients resend missing commands.
    package var allowsSequenceGaps = false
    /// The undo log of the multi in progress, or nil outside a multi.
    var undo: UndoLog?
    /// The ephemeral, container and TTL znodes that the current command has created or deleted. The indexes of those
    /// znodes are updated only when the command succeeds.
    var ownerChanges: [OwnerChange] = []
    /// True while the commands of a proposal are executed.
    var isApplying = false
    var large = LargeWrites()

    let buffer = ZnodeBuffer()
    let longName = ByteBuilder(capacity: 1_024)
    let scratch = ByteBuilder(capacity: 1_024)
    let systemValue = ByteBuilder(capacity: 256)
    let pathBuilder = ByteBuilder(capacity: 1_024)
    private let neverLoaded = NeverLoaded()

    /// Opens the tree stored in `base`. If the store is empty, returns the initial tree of a new server.
    package static func open(_ base: any ZnodeBase) throws(StorageFault) -> ZnodeTree {
        let reader = try base.makeReader()
        let stored = try MetaRow.read(from: reader)
        var tree = ZnodeTree(base, reader, stored ?? MetaRow())
        if stored == nil { tree.makeFreshTree() } else { try tree.loadSystemRows() }
        return tree
    }

    init(_ base: any ZnodeBase, _ reader: any ZnodeBaseReader, _ meta: MetaRow) {
        self.base = base
        self.reader = reader
        self.meta = meta
        firstNodeNotInBase = meta.nextNodeID
    }

    /// A reader of the store's newest state, for another thread.
    package func makeReader() throws(StorageFault) -> any ZnodeBaseReader { try base.makeReader() }

    // MARK: Tree-wide state

    /// The last applied slot.
    package var appliedSlot: Slot { meta.appliedSlot }
    /// The last assigned zxid.
    package var lastZxid: Zxid { meta.lastZxid }
    /// The highest timestamp of any applied proposal.
    package var lastTime: WallClockTime { meta.lastTime }
    /// Nil before command version 6.
    package var ttlClock: TTLClock? { meta.ttlClock }
    /// The active state machine version: the highest version of any applied proposal.
    package var commandVersion: UInt16 { meta.commandVersion }
    /// The number of znodes, including the root.
    package var nodeCount: UInt64 { meta.nodeCount }
    /// Bytes of all paths and data.
    package var approximateByteCount: UInt64 { meta.approximateByteCount }
    package var sessionCount: Int { sessions.count }
    package var ephemeralCount: Int { sessions.ephemeralCount }
    /// The number of container and TTL znodes.
    package var reapableCount: Int { reapables.count }
    package var highestSessions: HighestSessions { meta.highestSessions }

    /// Bytes of both deltas in memory.
    package var deltaByteCount: Int { active.byteCount + (frozen?.byteCount ?? 0) }
    /// The part of `deltaByteCount` that counts against the limit at which writers wait. The rows of a large write are
    /// exempt, because they alone can exceed it.
    package var limitedByteCount: Int {
        deltaByteCount - active.deferredByteCount - (frozen?.table.deferredByteCount ?? 0)
    }
    /// Bytes of the active delta in memory.
    package var activeByteCount: Int { active.byteCount }

    package mutating func takeLoadedRowCount() -> Int { exchange(&loadedRowCount, with: 0) }

    /// A session that is open.
    package func session(_ id: SessionID) -> Session? { sessions.session(id) }

    /// All sessions that are open, in the order of their ids.
    package var openSessions: [Session] {
        sessions.open.sorted { $0.id < $1.id }
    }

    /// Scans `placeCount` positions of the session table, starting at `place`. Returns the open sessions found and the
    /// position at which to resume, which is nil at the end of the table.
    ///
    /// A scan that continues to the end sees every session that stays open throughout, even if the tree changes between
    /// calls.
    package func openSessions(from place: Int, placeCount: Int) -> (sessions: [Session], next: Int?) {
        sessions.open(from: place, placeCount: placeCount)
    }

    package func ephemeralCount(of session: SessionID) -> Int { sessions.ephemeralCount(of: session) }

    /// The paths of a session's ephemerals, in the order of their creation.
    package func ephemeralPaths(of session: SessionID) -> [[UInt8]] { Array(ephemerals(of: session)) }

    /// The same paths, in a form that another thread can read while the tree changes. They are not copied.
    package func ephemerals(of session: SessionID) -> OwnedPaths { sessions.paths(of: session) }

    // MARK: Checkpoints

    /// The delta that the current checkpoint must write to the store, if any.
    package var frozenDelta: Delta? { frozen }

    /// Releases the reader of the store. Afterwards, only znodes in the deltas can be read.
    package mutating func close() {
        views.expireAll(.treeReplaced)
        lists = ChildListCache()
        tiedNames = TiedNames()
        reader = ClosedReader()
        renewalCount += 1
    }

    /// Freezes the active delta for a checkpoint and starts a new, empty one.
    ///
    /// There must be no frozen delta, deferred work or partly applied slot. The time is proportional to the changes since
    /// the digest was last computed.
    package mutating func freeze() -> Delta {
        invariant(frozen == nil, "a delta is frozen already")
        invariant(!hasDeferredWork && !isWithinSlot, "a checkpoint would hold part of a write or a slot")
        refreshDigest()
        putMeta()
        // The next delta will probably reach the same size, and allocating that size now is cheaper than growing to it.
        var table = DeltaTable(capacity: min(active.tableCapacity, 1 << 18))
        frozenOrders = active.takeOrders()
        swap(&table, &active)
        let delta = Delta(table, meta: meta)
        frozen = delta
        return delta
    }

    /// Releases the frozen delta after the checkpoint has written it to the store.
    ///
    /// - Throws: if the new state of the store cannot be read. The tree is then unchanged.
    package mutating func dropFrozen() throws(StorageFault) {
        guard let delta = frozen else { return }
        try renewReader()
        firstNodeNotInBase = delta.meta.nextNodeID
        frozen = nil
        frozenOrders = ByParent()
    }

    /// Moves to the newest state of the base, so that the base can reuse the space of older states. The tree's contents
    /// do not change, because the base only ever gains the frozen delta.
    package mutating func renewReader() throws(StorageFault) {
        try reader.renew()
        renewalCount += 1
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

    /// The sums over all row checksums. They are equal on replicas that have applied the same slots.
    ///
    /// - Complexity: O(changes since the last call), which includes all deferred work.
    package mutating func digest() -> TreeDigest {
        // After a storage fault the work stays pending, and its next step reports the fault.
        try? finishDeferredWork()
        refreshDigest()
        return meta.digest
    }

    /// Subtracts an entry's old checksum from the digest, because its row is about to change.
    mutating func markStale(_ index: DeltaIndex) {
        guard !active[index].flags.contains(.stale) else { return }
        meta.digest.znodes &-= active[index].checksum
        active[index].flags.formUnion([.stale, .changed])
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
    mutating func refreshEntries(countMax: Int = .max) {
        let count = min(countMax, staleEntries.count)
        for position in staleEntries.count - count..<staleEntries.count {
            active.prefetch(after: position, in: staleEntries)
            let index = staleEntries[position]
            let flags = active[index].flags
            guard flags.contains(.stale), !flags.contains(.free), !flags.contains(.removed) else { continue }
            let checksum = encodeRow(index)
            active[index].checksum = checksum
            active[index].flags.remove(.stale)
            meta.digest.znodes &+= checksum
        }
        staleEntries.removeLast(count)
    }

    private mutating func encodeRow(_ index: DeltaIndex) -> UInt64 {
        let key = scratch
        key.removeAll()
        let entry = active[index]
        unsafe ZnodeKey.append(parent: entry.parent, keyName: RawSpan(entry.keyName), to: key)
        let isLarge = ZnodeRow.isLarge(dataByteCount: Int(entry.node.dataByteCount))
        if isLarge && entry.dataHash == 0 { active[index].dataHash = unsafe hash64(RawSpan(entry.data)) }
        return unsafe ZnodeRow.encode(
            key: key.bytes, node: entry.node, longName: RawSpan(entry.longName), acl: RawSpan(entry.acl),
            data: RawSpan(isLarge ? .empty : entry.data), dataHash: active[index].dataHash, into: &rowScratch)
    }

    /// Rewrites the row of a dirty session. `key` and `payload` are scratch buffers.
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
