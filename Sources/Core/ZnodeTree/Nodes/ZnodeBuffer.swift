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
    }

    // A buffer has a single owner, so run-time exclusivity checks would only slow down reads.
    @safe @exclusivity(unchecked) private var fields = Fields()
    private let bytes = ByteBuilder(capacity: 2_048)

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
        get { bytes.bytes(fields.dataRange, ownedBy: self) }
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
        isDataLeftOut = false
    }

    /// Prepares to receive data that is stored outside the row in chunks. The caller then passes each chunk to
    /// `appendData`.
    package func beginData() { fields.dataRange = bytes.count..<bytes.count }

    /// Appends the next chunk of large data. No other field may be set between chunks.
    package func appendData(_ piece: RawSpan) {
        bytes.append(piece)
        fields.dataRange = fields.dataRange.lowerBound..<bytes.count
        isDataLeftOut = false
    }

    private func copy(_ span: RawSpan) -> Range<Int> {
        let start = bytes.count
        bytes.append(span)
        return start..<bytes.count
    }
}
