internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// Reads every row of one state of a store, and checks each row's integrity and its consistency with the others.
final class RowVerifier {
    private let path: String
    private let pace: VerifyPace
    private let residency: Residency
    private let buffer = ZnodeBuffer()
    private let scratch = ByteBuilder(capacity: 1_024)
    private(set) var report = VerifyReport()
    private var progress = VerifyProgress()
    private var meta: MetaRow?
    private var digest = TreeDigest()
    private var families = FamilySums()
    private var sessionCount: UInt64 = 0
    private var membershipCount: UInt64 = 0
    private var ephemeralCount: UInt64 = 0
    private var reapableCount: UInt64 = 0
    /// The IDs of the znodes whose data is stored in chunks.
    private var largeNodes: [UInt64] = []
    private var rowsUntilCall = RowVerifier.rowsPerCall
    private var isCancelled = false

    private static let rowsPerCall = 1_024

    init(path: String, pace: VerifyPace, residency: Residency) {
        self.residency = residency
        self.path = path
        self.pace = pace
    }

    /// Checks all rows, and adds any corruption to `report`.
    ///
    /// - Throws: `.cancelled`.
    func run(_ view: borrowing StoreView) throws(StoreError) {
        try scan(view, .system) { key, value in checkSystemRow(key, value) }
        report.slot = meta?.appliedSlot ?? .none
        progress.rowCountTotal = meta?.nodeCount ?? 0
        // A scan does not use the keys of branch pages, and only checksums protect them otherwise.
        let checksSearches = view.tables.files.contains { $0.geometry.salt == nil }
        try scan(view, .nodes) { key, value in
            if checksSearches { checkSearch(key, value, view) }
            report.rowCount += 1
            progress.rowCount += 1
            checkNode(key, value, view)
        }
        families.end()
        // Once corruption has been found, skip the remaining checks, because they would only report its consequences.
        if report.isWhole { try checkChunks(view) }
        if report.isWhole { checkTotals() }
        if report.isWhole, !families.agree {
            do throws(StorageFault) {
                for fault in try FamilySearch.run(view) { add(fault) }
            } catch {
                add(error)
            }
        }
    }

    /// Calls `body` with every row of a section. A corrupt page ends the scan and becomes a finding.
    private func scan(
        _ view: borrowing StoreView, _ section: Section,
        _ body: (_ key: RawSpan, _ value: RawSpan) -> Void
    ) throws(StoreError) {
        do throws(StorageFault) {
            try view.forEachRow(section) { key, value throws(StorageFault) in
                body(key, value)
                progress.byteCount += key.byteCount + value.byteCount
                return step(view.tables)
            }
        } catch {
            add(error)
        }
        if isCancelled { throw StoreError(.cancelled, path, "verification") }
    }

    /// Reports progress periodically, and returns whether to continue.
    private func step(_ tables: TableSet) -> Bool {
        rowsUntilCall -= 1
        if rowsUntilCall == 0 || progress.byteCount >= 1_048_576 {
            residency.releaseIfNeeded(tables)
            rowsUntilCall = Self.rowsPerCall
            if let afterStep = pace.afterStep, !afterStep(progress) { isCancelled = true }
            progress.byteCount = 0
        }
        return !isCancelled && report.findings.count < pace.findingCountMax
    }

    private func add(_ fault: StorageFault) {
        if report.findings.count < pace.findingCountMax { report.findings.append(StoreError(fault, path: path)) }
    }

    private func add(_ what: String, _ database: String, _ key: RawSpan) {
        add(StorageFault(what, path, database, key: key))
    }
}

/// Checks of single rows.
extension RowVerifier {
    private func checkSystemRow(_ key: RawSpan, _ value: RawSpan) {
        guard let payload = SystemRow.payload(key: key, value: value) else {
            return add("the checksum of the row does not match its key and value", "system", key)
        }
        let kind = key.byte(at: 0)
        if SystemKey.isInDigest(key) { digest.sessions &+= value.integer(at: 0, UInt64.self) }
        switch kind {
        case SystemKey.meta[0] where key.byteCount == 1:
            do throws(RowError) { meta = try MetaRow(payload: payload) } catch { add(error.description, "system", key) }
        case SystemKey.sessionPrefix[0]: sessionCount += 1
        case SystemKey.membership[0]: membershipCount += 1
        case SystemKey.ephemeralPrefix[0]: ephemeralCount += 1
        case SystemKey.reapablePrefix[0]: reapableCount += 1
        default: break
        }
    }

    private func checkNode(_ key: RawSpan, _ value: RawSpan, _ view: borrowing StoreView) {
        do throws(RowError) {
            try ZnodeRow.decode(key: key, value: value, into: buffer)
        } catch {
            return add(error.description, "nodes", key)
        }
        guard let parent = ZnodeKey.parent(of: key) else {
            return add("the key is not a valid znode key", "nodes", key)
        }
        digest.znodes &+= buffer.rowChecksum
        let keyName = key.extracting(8..<key.byteCount)
        let buffer = buffer
        let longName = buffer.longName
        if ZnodeKey.isHashedForm(keyName) || longName.byteCount > 0 {
            scratch.removeAll()
            if ZnodeKey.isHashed(nameByteCount: longName.byteCount) {
                KeyName.appendHashedForm(of: longName, to: scratch)
            }
            let scratch = scratch
            guard scratch.bytes.equals(keyName) else {
                return add("the long name does not match the hash in the key", "nodes", key)
            }
        }
        families.add(buffer.node, parent: parent, nameHash: hash64(longName.byteCount > 0 ? longName : keyName))
        if let meta, buffer.node.id >= meta.nextNodeID { add("the node ID has not been assigned yet", "nodes", key) }
        if buffer.isDataLeftOut { checkLargeData(key, view) }
    }

    private func checkSearch(_ key: RawSpan, _ value: RawSpan, _ view: borrowing StoreView) {
        if let found = try? view.value(of: key, in: .nodes), found.equals(value) { return }
        add("a search does not find the row", "nodes", key)
    }

    private func checkLargeData(_ key: RawSpan, _ view: borrowing StoreView) {
        largeNodes.append(buffer.node.id.rawValue)
        do throws(StorageFault) {
            try view.readLargeData(key, into: buffer)
        } catch {
            return add(error)
        }
        progress.byteCount += Int(buffer.node.dataByteCount)
    }
}

/// Checks across all rows.
extension RowVerifier {
    /// Finds chunks that no znode refers to.
    private func checkChunks(_ view: borrowing StoreView) throws(StoreError) {
        largeNodes.sort()
        var last: UInt64 = 0
        try scan(view, .chunks) { key, _ in
            guard let node = ChunkKey.parse(key)?.node.rawValue else {
                return add("the key is not a valid chunk key", "chunks", key)
            }
            if node != last {
                last = node
                if largeNodes.sortedSuffix(where: { $0 >= node }).first != node {
                    add("the chunk belongs to no znode", "chunks", key)
                }
            }
        }
    }

    private func checkTotals() {
        guard let meta else {
            if report.rowCount > 0 { addTotal("the store has znodes but no meta row") }
            return
        }
        compare("znodes", report.rowCount, meta.nodeCount)
        compare("sessions", sessionCount, meta.sessionCount)
        compare("membership rows", membershipCount, meta.hasMembership ? 1 : 0)
        compare("ephemerals", ephemeralCount, meta.ephemeralCount)
        compare("container and TTL znodes", reapableCount, meta.reapableCount)
        guard report.isWhole else { return }
        compare("digest of the znodes", digest.znodes, meta.digest.znodes)
        compare("digest of the sessions", digest.sessions, meta.digest.sessions)
    }

    private func compare(_ name: String, _ found: UInt64, _ claimed: UInt64) {
        if found != claimed { addTotal("\(name): the rows total \(found), but the checkpoint records \(claimed)") }
    }

    private func addTotal(_ what: String) {
        add(StorageFault(what, at: "\(path), all rows", remedy: StoreError.rebuildRemedy))
    }
}
