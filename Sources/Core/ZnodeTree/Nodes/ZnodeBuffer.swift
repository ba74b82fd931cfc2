import CoreTypes

/// A reusable buffer for one znode read from the store. It holds copies of the znode's bytes.
///
/// The buffer is not thread-safe and must have a single owner.
package final class ZnodeBuffer {
    private struct Fields {
        var node = Znode.empty
        var rowChecksum: UInt64 = 0
        var dataHash: UInt64 = 0
        var isDataLeftOut = false
        var longNameRange = 0..<0
        var aclRange = 0..<0
        var dataRange = 0..<0
        /// Whether the data is in `large[current]`.
        var isLarge = false
    }

    /// A copy of large data, which outlasts the reads of other znodes.
    private struct LargeData {
        let bytes = ByteBuilder(capacity: 0)
        /// The write that the bytes belong to, once they are verified.
        var source: (node: NodeID, zxid: Zxid, hash: UInt64)?
    }

    // A buffer has a single owner, so run-time exclusivity checks would only slow down reads.
    @safe @exclusivity(unchecked) private var fields = Fields()
    private let bytes = ByteBuilder(capacity: 2_048)
    /// The watchers of a znode read the same value one after the other.
    @safe @exclusivity(unchecked) private var large = [LargeData()]
    @safe @exclusivity(unchecked) private var current = 0

    private static let largeCountMax = 4
    private static let keptByteCountMax = 2 * 1_048_576

    package var node: Znode {
        get { fields.node }
        _modify { yield &fields.node }
    }

    /// The checksum of the row that was read, which is the row's contribution to the tree digest.
    package var rowChecksum: UInt64 {
        get { fields.rowChecksum }
        set { fields.rowChecksum = newValue }
    }

    /// `hash64` of the data if the data is too large to be stored in the row; otherwise 0.
    package var dataHash: UInt64 {
        get { fields.dataHash }
        set { fields.dataHash = newValue }
    }

    /// Whether the data is stored outside the row because of its size, and was not read. `data` is then empty.
    package var isDataLeftOut: Bool {
        get { fields.isDataLeftOut }
        set { fields.isDataLeftOut = newValue }
    }

    package init() {}

    /// The full name if it is too long for a key, otherwise empty.
    package var longName: RawSpan {
        @_lifetime(borrow self)
        get { bytes.bytes(fields.longNameRange, ownedBy: self) }
    }

    /// The encoded `vector<ACL>`, or empty for the open ACL.
    package var acl: RawSpan {
        @_lifetime(borrow self)
        get { bytes.bytes(fields.aclRange, ownedBy: self) }
    }

    /// The data. It is also empty if it is null (`node.dataByteCount` is -1) or was not read.
    package var data: RawSpan {
        @_lifetime(borrow self)
        get { (fields.isLarge ? large[current].bytes : bytes).bytes(fields.dataRange, ownedBy: self) }
    }

    /// Empties the buffer and keeps its memory.
    package func removeAll() {
        bytes.removeAll()
        fields = Fields()
    }

    package func setLongName(_ name: RawSpan) { fields.longNameRange = copy(name) }

    package func setACL(_ list: RawSpan) { fields.aclRange = copy(list) }

    /// Sets the complete data and clears `isDataLeftOut`.
    package func setData(_ data: RawSpan) {
        fields.dataRange = copy(data)
        fields.isLarge = false
        isDataLeftOut = false
    }

    /// Supplies the large data of the row that was read, if this buffer has verified the same data recently. Otherwise it makes room
    /// for that data, so that the other copies stay.
    package func reuseLargeData() -> Bool {
        let wanted = (fields.node.id, fields.node.mzxid, fields.dataHash)
        if let index = large.firstIndex(where: { $0.source.map { $0 == wanted } == true }) {
            current = index
            fields.isLarge = true
            fields.dataRange = 0..<large[index].bytes.count
            isDataLeftOut = false
            return true
        }
        // A very large copy is replaced at once.
        guard large[current].bytes.count <= Self.keptByteCountMax else { return false }
        if large.count < Self.largeCountMax { large.append(LargeData()) }
        current = (current + 1) % large.count
        return false
    }

    /// Prepares to receive data that is stored outside the row in chunks. The caller then passes each chunk to `appendData`.
    package func beginData() {
        large[current].source = nil
        large[current].bytes.removeAll(keepingAtMost: max(Self.keptByteCountMax, 2 * Int(fields.node.dataByteCount)))
        fields.isLarge = true
        fields.dataRange = 0..<0
    }

    package func appendData(_ piece: RawSpan) {
        large[current].bytes.append(piece)
        fields.dataRange = 0..<large[current].bytes.count
        isDataLeftOut = false
    }

    /// Records that the appended data has matched its hash.
    package func noteDataVerified() {
        large[current].source = (fields.node.id, fields.node.mzxid, fields.dataHash)
    }

    private func copy(_ span: RawSpan) -> Range<Int> {
        let start = bytes.count
        bytes.append(span)
        return start..<bytes.count
    }
}
