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
    ///   - laterACL: the newest ACL of a znode, if it was set after a change. It must allow the read too.
    package mutating func add(
        _ changes: RawSpan, from firstOffset: Int = 0, through lastZxid: Int64,
        laterACL: (_ path: RawSpan, _ czxid: Int64, _ zxid: Int64) -> [UInt8]?
    ) throws(JuteError) {
        guard lastZxid > position.zxid else { return }
        let (root, start) = (request.path, request.position)
        var reader = JuteReader(changes)
        _ = try reader.bytes(firstOffset)
        var here = firstOffset > 0 ? FeedPosition(zxid: start.zxid, offset: start.offset - 1) : FeedPosition(zxid: .min)
        while reader.remaining > 0 {
            let offset = reader.offset
            let change = try RecordedChange(from: &reader)
            let (zxid, kind) = (change.zxid, change.kind)
            if zxid > lastZxid { break }
            here = FeedPosition(zxid: zxid &- 1, offset: zxid &- 1 == here.zxid ? here.offset + 1 : 0)
            if isFull { return (position, endOffset) = (here, offset) }
            let path = changes.extracting(change.path)
            guard unsafe Self.contains(root.span.bytes, path), (here.zxid, here.offset) >= (start.zxid, start.offset)
            else { continue }
            let acl = changes.extracting(try change.acl(in: changes))
            guard allows(.read, acl) else { continue }
            var later: [UInt8] = []
            if identities != nil, let czxid = change.czxid { later = laterACL(path, czxid, zxid) ?? [] }
            guard unsafe allows(.read, later.span.bytes) else { continue }
            output.append(changes.extracting(offset..<change.aclField.lowerBound))
            // As with `getACL`, only an administrator sees password hashes.
            if kind == .created || kind == .accessChanged, allows(.admin, acl), unsafe allows(.admin, later.span.bytes)
            {
                output.append(juteBuffer: acl)
            } else {
                output.appendJuteNull()
            }
            output.append(changes.extracting(change.aclField.upperBound..<reader.offset))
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
