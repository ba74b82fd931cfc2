package import CoreTypes
internal import ZooKeeperWire

/// Encodes the changes of a slot for the change feed, as they are applied. The article *Journal* has the format.
package final class ChangeRecorder {
    package let bytes = ByteBuilder(capacity: 4_096)
    /// The newest transaction, and the offset of its first change.
    @safe @exclusivity(unchecked) private var last = (zxid: Zxid.zero, offset: 0)
    /// The offsets of the long ACLs in `bytes`, by their address in the delta, which is stable while a slot is applied.
    /// One command may change a znode thousands of times, and its ACL may be a megabyte long.
    private var longLists = HashTable<UInt, Int>()
    /// Whether `bytes` may hold a change of an ACL.
    @safe @exclusivity(unchecked) package private(set) var mayHaveACLChange = false

    private static let longListByteCount = 256

    package init() {}

    package func removeAll() {
        bytes.removeAll(keepingAtMost: 4 * 1_048_576)
        (last, mayHaveACLChange) = ((.zero, 0), false)
        if !longLists.isEmpty { longLists = HashTable() }
    }

    /// Drops the changes of a transaction that was rolled back.
    func discard(after zxid: Zxid) {
        guard last.zxid > zxid else { return }
        bytes.truncate(to: last.offset)
        longLists = HashTable()
    }

    /// Records the change behind a watch event. A parent's change follows from that of its child.
    func add(event: WatchEventType, _ entry: borrowing DeltaEntry, _ path: RawSpan, _ zxid: Zxid, _ time: WallClockTime)
    {
        if event == .nodeChildrenChanged { return }
        add(event == .nodeCreated ? .created : event == .nodeDeleted ? .deleted : .dataChanged, entry, path, zxid, time)
    }

    func add(
        _ kind: ChangeRecord.Kind, _ entry: borrowing DeltaEntry, _ path: RawSpan, _ zxid: Zxid, _ time: WallClockTime
    ) {
        // The server changes these znodes without a transaction, so their history would be incomplete.
        if path.isSystemPath { return }
        if kind == .accessChanged { mayHaveACLChange = true }
        if zxid != last.zxid { last = (zxid, bytes.count) }
        bytes.append(bigEndian: zxid.wireValue)
        bytes.append(bigEndian: time.rawValue)
        bytes.append(bigEndian: kind.rawValue)
        bytes.append(juteString: path)
        let (acl, data) = (entry.acl, entry.data)
        unsafe append(acl: RawSpan(acl))
        guard kind != .deleted else { return }
        entry.node.stat.encode(into: bytes)
        guard kind != .accessChanged, entry.node.dataByteCount >= 0 else { return bytes.appendJuteNull() }
        unsafe bytes.append(juteBuffer: RawSpan(data))
    }

    private func append(acl: RawSpan) {
        if acl.byteCount >= Self.longListByteCount {
            let address = unsafe acl.withUnsafeBytes { UInt(bitPattern: $0.baseAddress) }
            let hash = mixedBits(UInt64(address))
            if let offset = longLists.value(hash: hash, matches: { $0 == address }) {
                return bytes.append(bigEndian: Int32(clamping: offset - bytes.count))
            }
            longLists.insert(hash: hash, key: address, value: bytes.count)
        }
        bytes.append(juteBuffer: acl)
    }
}
