internal import CoreTypes
package import ZooKeeperWire

/// The positions of one change's fields in the output of a `ChangeRecorder`.
package struct RecordedChange {
    package let zxid: Int64
    package let kind: ChangeRecord.Kind?
    package let path: Range<Int>
    /// The zxid that created the znode; nil for a deletion.
    package let czxid: Int64?
    /// The ACL, or the reference to an earlier one.
    let aclField: Range<Int>
    private let aclOffset: Int

    package init(from reader: inout JuteReader) throws(JuteError) {
        zxid = try reader.int64()
        _ = try reader.int64()
        kind = ChangeRecord.Kind(rawValue: try reader.byte())
        let pathByteCount = try reader.string().byteCount
        let start = reader.offset
        path = (start - pathByteCount)..<start
        let count = try reader.int32()
        guard start + Int(count) >= 0 else { throw JuteError(.unreasonableCount(count), offset: start) }
        _ = try reader.bytes(max(Int(count), 0))
        (aclField, aclOffset) = (start..<reader.offset, start + min(Int(count), 0))
        guard kind != .deleted else {
            czxid = nil
            return
        }
        czxid = try reader.int64()
        _ = try reader.bytes(Stat.byteCount - 8)
        _ = try reader.buffer()
    }

    /// The position of the encoded ACL.
    package func acl(in changes: RawSpan) throws(JuteError) -> Range<Int> {
        var reader = JuteReader(changes.extracting(droppingFirst: aclOffset))
        let byteCount = try reader.string().byteCount
        return (aclOffset + 4)..<(aclOffset + 4 + byteCount)
    }
}
