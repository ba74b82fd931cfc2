internal import CoreTypes
internal import ZnodeTree

/// Verifies rows, and sums them for a comparison with their checkpoint. Only that comparison reveals a lost row, or an
/// outdated one, whose checksum is valid.
struct RowTotals {
    private var digest = TreeDigest()
    private var nodeCount: UInt64 = 0
    private let buffer = ZnodeBuffer()

    /// - Returns: the size of the row and its large data.
    mutating func addNode(_ key: RawSpan, _ value: RawSpan, _ view: borrowing StoreView) throws(StorageFault) -> Int {
        digest.znodes &+= try Self.checksum(key, value, "nodes", view)
        nodeCount += 1
        guard ZnodeRow.hasLargeData(value: value) else { return key.byteCount + value.byteCount }
        do throws(RowError) {
            try ZnodeRow.decode(key: key, value: value, into: buffer, verifying: false)
        } catch {
            throw StorageFault(error.description, view.path, "nodes", key: key)
        }
        try view.readLargeData(key, into: buffer)
        return key.byteCount + value.byteCount + Int(buffer.node.dataByteCount)
    }

    mutating func addSystem(_ key: RawSpan, _ value: RawSpan, _ view: borrowing StoreView) throws(StorageFault) {
        guard StoreMarker.isReplicated(key) else { return }
        let checksum = try Self.checksum(key, value, "system", view)
        if SystemKey.isInDigest(key) { digest.sessions &+= checksum }
    }

    /// - Parameter meta: nil if the store has no checkpoint, and so no rows.
    func check(against meta: MetaRow?, _ purpose: String, path: String) throws(StoreError) {
        guard digest == meta?.digest ?? TreeDigest(), nodeCount == meta?.nodeCount ?? 0 else {
            throw StoreError(.damaged, path, "\(purpose): the rows' digest or count does not match the checkpoint")
        }
    }

    private static func checksum(_ key: RawSpan, _ value: RawSpan, _ name: String, _ view: borrowing StoreView)
        throws(StorageFault) -> UInt64
    {
        guard ZnodeRow.verify(key: key, value: value) else {
            throw StorageFault("the checksum of the row does not match its key and value", view.path, name, key: key)
        }
        return value.integer(at: 0, UInt64.self)
    }
}
