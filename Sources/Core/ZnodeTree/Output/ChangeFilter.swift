internal import CoreTypes
package import ZooKeeperWire

/// Builds one page of the change feed from the output of a `ChangeRecorder`.
package struct ChangeFilter {
    private let request: ChangePageRequest
    private let identities: [UInt8]?
    private let byteCountMax: Int
    private let output = ByteBuilder(capacity: 16_384)
    /// The bytes of the ACLs that were checked. A page ends after much of this work, even if it is empty.
    private var checkedByteCount = 0
    package private(set) var position: FeedPosition
    /// The offset of the first change that did not fit, in the bytes that were added last.
    package private(set) var endOffset: Int?

    /// - Parameters:
    ///   - identities: the reader's, in the encoding of `Identities`; nil to check no ACL.
    ///   - byteCountMax: the page ends with the change that reaches this size.
    package init(_ request: ChangePageRequest, identities: [UInt8]?, byteCountMax: Int) {
        (self.request, self.identities, self.byteCountMax, position) = (
            request, identities, byteCountMax, request.position
        )
    }

    package var records: [UInt8] { [UInt8](copying: output.bytes) }
    package var isFull: Bool { output.count + checkedByteCount / 16 >= byteCountMax }

    /// Adds changes until the page is full.
    ///
    /// - Parameters:
    ///   - changes: those of whole slots, with no gap between `position` and `lastZxid`. Later ones are ignored.
    ///   - firstOffset: zero, or the `endOffset` in the same bytes of the page that ended at the requested position.
    package mutating func add(_ changes: RawSpan, from firstOffset: Int = 0, through lastZxid: Int64) throws(JuteError)
    {
        guard lastZxid > position.zxid else { return }
        let (root, start) = (request.path, request.position)
        var reader = JuteReader(changes)
        _ = try reader.bytes(firstOffset)
        var here = firstOffset > 0 ? FeedPosition(zxid: start.zxid, offset: start.offset - 1) : FeedPosition(zxid: .min)
        while reader.remaining > 0 {
            let offset = reader.offset
            let zxid = try reader.int64()
            if zxid > lastZxid { break }
            here = FeedPosition(zxid: zxid &- 1, offset: zxid &- 1 == here.zxid ? here.offset + 1 : 0)
            if isFull { return (position, endOffset) = (here, offset) }
            _ = try reader.int64()
            let kind = ChangeRecord.Kind(rawValue: try reader.byte())
            let path = try reader.string()
            let isWanted = unsafe Self.contains(root.span.bytes, path)
            let aclOffset = reader.offset
            let aclField = Int(try reader.int32())
            _ = try reader.bytes(max(aclField, 0))
            let restOffset = reader.offset
            if kind != .deleted {
                _ = try reader.bytes(Stat.byteCount)
                _ = try reader.buffer()
            }
            guard isWanted, (here.zxid, here.offset) >= (start.zxid, start.offset) else { continue }
            guard aclOffset + aclField >= 0 else {
                throw JuteError(.unreasonableCount(Int32(aclField)), offset: aclOffset)
            }
            var list = JuteReader(changes.extracting(droppingFirst: aclOffset + min(aclField, 0)))
            let acl = try list.string()
            guard allows(.read, acl) else { continue }
            output.append(changes.extracting(offset..<aclOffset))
            // As with `getACL`, only an administrator sees password hashes.
            if kind == .created || kind == .accessChanged, allows(.admin, acl) {
                output.append(juteBuffer: acl)
            } else {
                output.appendJuteNull()
            }
            output.append(changes.extracting(restOffset..<reader.offset))
        }
        position = FeedPosition(zxid: lastZxid)
    }

    private mutating func allows(_ permission: Permissions, _ acl: RawSpan) -> Bool {
        guard acl.byteCount > 0, let identities else { return true }
        checkedByteCount += acl.byteCount
        return unsafe AccessCheck.allows(permission, acl, identities.span.bytes)
    }

    private static func contains(_ root: RawSpan, _ path: RawSpan) -> Bool {
        guard path.begins(with: root) else { return false }
        return root.byteCount == 1 || path.byteCount == root.byteCount
            || path.byte(at: root.byteCount) == UInt8(ascii: "/")
    }
}
