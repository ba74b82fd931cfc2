internal import CoreTypes

extension ByteRun {
    /// Refers to the bytes of a span. The run is valid only while the span's owner keeps them.
    @unsafe
    init(_ span: RawSpan) {
        let start = unsafe span.withUnsafeBytes { $0.baseAddress }
        unsafe self.init(start: UnsafeMutableRawPointer(mutating: start), count: span.byteCount)
    }
}

/// A znode that a read found in a delta or in the buffer for rows read from the store. It is a trivial type whose bytes
/// are valid until the next change or lookup in the tree.
struct FoundNode {
    var node: Znode
    var acl: ByteRun
    var data: ByteRun
    /// The data is too large to be stored in the znode's row and has not been read, so `data` does not hold it. It is
    /// in the frozen delta or the store.
    var isDataBelow: Bool
    /// The name as it appears in the row's key (see `ZnodeKey`). Siblings are sorted by it.
    var keyName: ByteRun
    /// The full name.
    var name: ByteRun
}

/// One child in a listing.
package struct ChildView: ~Escapable {
    package let name: RawSpan
    /// See `FoundNode.keyName`.
    let keyName: RawSpan
    package let node: Znode
    let acl: RawSpan
    package let data: RawSpan
    /// Whether the data is large and was not read. Read the znode itself to get its data.
    package let isDataLeftOut: Bool

    @_lifetime(copy name, copy keyName, copy acl, copy data)
    init(name: RawSpan, keyName: RawSpan, node: Znode, acl: RawSpan, data: RawSpan, isDataLeftOut: Bool) {
        self.name = name
        self.keyName = keyName
        self.node = node
        self.acl = acl
        self.data = data
        self.isDataLeftOut = isDataLeftOut
    }
}

extension FoundNode {
    /// A view that is valid until the next change or lookup in the tree.
    var view: ChildView {
        @_lifetime(immortal)
        get {
            unsafe ChildView(
                name: RawSpan(name), keyName: RawSpan(keyName), node: node, acl: RawSpan(acl), data: RawSpan(data),
                isDataLeftOut: isDataBelow)
        }
    }
}

/// What the layers above the store know about a key.
enum MemoryLookup {
    case settled(FoundNode?)
    /// The store has the answer, or the large data of the row above it.
    case inStore(above: FoundNode?)
}

extension FoundNode {
    /// Completes `MemoryLookup.inStore`. The result points into `keyName` and `buffer`.
    static func read(
        _ parent: NodeID, keyName: RawSpan, above: FoundNode?, _ wantsData: Bool, from store: (any ZnodeBaseReader)?,
        into buffer: ZnodeBuffer
    ) throws(StorageFault) -> FoundNode? {
        guard try store?.read(parent: parent, keyName: keyName, includingLargeData: wantsData, into: buffer) == true
        else {
            if above == nil { return nil }
            throw StorageFault("large data is missing", at: "the store's row of a child of \(parent.rawValue)")
        }
        let data = unsafe ByteRun(buffer.data)
        if var above {
            above.data = data
            above.isDataBelow = false
            return above
        }
        let name = unsafe buffer.longName.byteCount > 0 ? ByteRun(buffer.longName) : ByteRun(keyName)
        return unsafe FoundNode(
            node: buffer.node, acl: ByteRun(buffer.acl), data: data, isDataBelow: buffer.isDataLeftOut,
            keyName: ByteRun(keyName), name: name)
    }

    /// Verifies and decodes a row of a scan. The result points into `value` and `keyName`.
    ///
    /// - Parameter key: a scratch buffer.
    @inline(__always)
    init(decoding value: RawSpan, below parent: NodeID, keyName: RawSpan, _ key: ByteBuilder) throws(StorageFault) {
        key.removeAll()
        ZnodeKey.append(parent: parent, keyName: keyName, to: key)
        do throws(RowError) {
            guard ZnodeRow.verify(key: key.bytes, value: value) else { throw RowError(.checksum) }
            let parts = try ZnodeRow.Parts(value)
            let short = unsafe ByteRun(keyName)
            self.init(
                node: parts.node, acl: parts.acl, data: parts.data, isDataBelow: parts.dataHash != nil, keyName: short,
                name: parts.longName.count > 0 ? parts.longName : short)
        } catch {
            throw StorageFault(error.description, at: "the store's row of a child of \(parent.rawValue)")
        }
    }
}
