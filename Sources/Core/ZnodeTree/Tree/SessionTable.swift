internal import CoreTypes
internal import ZooKeeperWire

/// The open sessions and their ephemeral znodes.
struct SessionTable {
    /// A session and the state of its row.
    struct Record {
        var session: Session
        /// The checksum of this session's row that the tree digest currently includes, or 0 if it includes none.
        var rowChecksum: UInt64 = 0
        /// The session has changed since its row was last encoded. The tree digest does not include it until the row is
        /// encoded again.
        var isDirty = true
        fileprivate var isOpen = true
        fileprivate var ephemerals = OwnedPathTable.List()

        init(session: Session, rowChecksum: UInt64 = 0, isDirty: Bool = true) {
            self.session = session
            self.rowChecksum = rowChecksum
            self.isDirty = isDirty
        }
    }

    private var indexes = NumberTable()
    private var records: [Record] = []
    private var free: [Int] = []
    private var ephemerals = OwnedPathTable()
    /// The entries of `ephemerals` whose session has ended.
    private var detachedCount = 0

    var count: Int { indexes.count }
    var ephemeralCount: Int { ephemerals.count - detachedCount }

    /// The index of a session's record, or nil if the session is not open.
    func index(of session: SessionID) -> Int? { indexes[session.rawValue] }

    func session(_ id: SessionID) -> Session? { index(of: id).map { records[$0].session } }

    /// All open sessions, in no particular order.
    var open: [Session] { records.filter(\.isOpen).map(\.session) }

    /// Scans `placeCount` positions of the table, starting at `place`. Returns the open sessions found and the position
    /// at which to resume, which is nil at the end of the table.
    ///
    /// A session never changes its position, so a scan in several steps finds every session that stays open throughout.
    func open(from place: Int, placeCount: Int) -> (sessions: [Session], next: Int?) {
        let end = min(place + placeCount, records.count)
        guard place < end else { return ([], nil) }
        let sessions = records[place..<end].filter(\.isOpen).map(\.session)
        return (sessions, end < records.count ? end : nil)
    }

    subscript(index: Int) -> Record {
        _read { yield records[index] }
        _modify { yield &records[index] }
    }

    mutating func insert(_ record: Record) {
        let index: Int
        if let unused = free.popLast() {
            index = unused
            records[index] = record
        } else {
            index = records.count
            records.append(record)
        }
        indexes.insert(record.session.id.rawValue, index)
    }

    /// Removes a session, which must no longer own any ephemerals.
    mutating func remove(_ session: SessionID) {
        guard let index = indexes.remove(session.rawValue) else { return }
        records[index].isOpen = false
        free.append(index)
    }

    // MARK: Ephemerals

    /// How many znodes a session owns.
    func ephemeralCount(of session: SessionID) -> Int { index(of: session).map { records[$0].ephemerals.count } ?? 0 }

    /// The ephemerals of a session, in creation order.
    func ephemerals(of session: SessionID) -> [(node: NodeID, path: [UInt8])] {
        guard let index = index(of: session) else { return [] }
        var list: [(node: NodeID, path: [UInt8])] = []
        list.reserveCapacity(records[index].ephemerals.count)
        ephemerals.forEach(records[index].ephemerals) { node, path in list.append((node, path)) }
        return list
    }

    func paths(of session: SessionID) -> OwnedPaths {
        ephemerals.paths(in: index(of: session).map { records[$0].ephemerals } ?? OwnedPathTable.List())
    }

    /// Returns the session's ephemeral after `place`, or its first ephemeral if `place` is nil. Returns nil at the end.
    func ephemeral(
        of session: SessionID, behind place: OwnedPathTable.Place?
    ) -> (place: OwnedPathTable.Place, path: [UInt8])? {
        index(of: session).flatMap { ephemerals.next(in: records[$0].ephemerals, behind: place) }
    }

    /// Records that `session` owns an ephemeral znode. Returns false if the session does not exist.
    mutating func addEphemeral(_ node: NodeID, path: [UInt8], of session: SessionID) -> Bool {
        guard let index = index(of: session) else { return false }
        ephemerals.append(node, path: path, to: &records[index].ephemerals)
        return true
    }

    /// Takes all ephemerals from a session that is ending. The caller frees them with `removeDetached`.
    mutating func detachEphemerals(of session: SessionID) -> OwnedPathTable.List {
        guard let index = index(of: session) else { return OwnedPathTable.List() }
        detachedCount += records[index].ephemerals.count
        return exchange(&records[index].ephemerals, with: OwnedPathTable.List())
    }

    func firstDetached(in list: OwnedPathTable.List) -> (node: NodeID, path: [UInt8]) { ephemerals.first(in: list) }

    mutating func removeDetached(_ node: NodeID, from list: inout OwnedPathTable.List) {
        ephemerals.remove(node, from: &list)
        detachedCount -= 1
    }

    mutating func removeEphemeral(_ node: NodeID, of session: SessionID) {
        guard let index = index(of: session) else { return }
        ephemerals.remove(node, from: &records[index].ephemerals)
    }
}
