internal import CoreTypes
internal import ZnodeTree

/// Verifies the rows of a store or a snapshot in order, and sums them for a comparison with their meta row. Only that
/// comparison reveals a lost row, or an outdated one, whose checksum is valid.
struct RowTotals {
    private(set) var meta: MetaRow?
    private var digest = TreeDigest()
    private var nodeCount: UInt64 = 0
    /// The rows of ephemerals, containers and TTL znodes, which are not in the digest.
    private var indexRowCount: UInt64 = 0
    private var large = LargeDataCheck()

    /// Passes a valid row on, and large data once it is complete.
    ///
    /// - Returns: what is wrong with the row, or nil.
    mutating func add(_ section: Section, _ key: RawSpan, _ value: RawSpan, to sink: some RowSink) throws(StoreError)
        -> String?
    {
        if section == .chunks {
            return try large.take(key, value, sink) ? nil : "a data chunk does not match its znode"
        }
        guard ZnodeRow.verify(key: key, value: value) else {
            return "the checksum of the row does not match its key and value"
        }
        do throws(RowError) {
            if section == .nodes { try addNode(value) } else { try addSystem(key, value) }
        } catch {
            return error.description
        }
        try sink.append(section, key, value)
        return nil
    }

    /// What is wrong with all rows together, or nil.
    var flaw: String? {
        guard large.isComplete else { return "chunks of large data are missing" }
        let meta = meta ?? MetaRow()
        let matches =
            digest == meta.digest && nodeCount == meta.nodeCount
            && indexRowCount == meta.ephemeralCount &+ meta.reapableCount
        return matches ? nil : "the rows' digest or count does not match the checkpoint"
    }

    private mutating func addNode(_ value: RawSpan) throws(RowError) {
        digest.znodes &+= value.integer(at: 0, UInt64.self)
        nodeCount += 1
        let (node, data) = try ZnodeRow.peek(value: value)
        if let data { large.expect(node, data) }
    }

    private mutating func addSystem(_ key: RawSpan, _ value: RawSpan) throws(RowError) {
        if SystemKey.isInDigest(key) { digest.sessions &+= value.integer(at: 0, UInt64.self) }
        let kind = key.byte(at: 0)
        if kind == SystemKey.ephemeralPrefix[0] || kind == SystemKey.reapablePrefix[0] { indexRowCount += 1 }
        guard key.byteCount == 1, kind == SystemKey.meta[0] else { return }
        meta = try MetaRow(payload: value.extracting(droppingFirst: 8))
    }
}
