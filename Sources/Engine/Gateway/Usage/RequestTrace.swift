internal import CoreTypes
internal import ZooKeeperWire

/// Remembers the size and path of a connection's unanswered requests, so that `UsageMeter` can attribute their replies.
final class RequestTrace {
    /// One record per request, oldest first: the xid, the size of the body and the size of the path in four bytes each,
    /// and then the path.
    private let records = ByteBuilder(capacity: 0)
    @safe @exclusivity(unchecked) private var start = 0

    private static var headerByteCount: Int { 12 }
    private static var keptByteCountMax: Int { 64 << 10 }

    func begin(_ header: RequestHeader, body: RawSpan) {
        guard header.operation != .ping else { return }
        let path = Self.pathRange(header.operation, body)
        records.append(littleEndian: header.xid)
        records.append(littleEndian: Int32(truncatingIfNeeded: body.byteCount))
        records.append(littleEndian: Int32(truncatingIfNeeded: path.count))
        records.append(body.extracting(path))
    }

    /// Reports an answered request to the meter, unless `begin` was not called for it.
    func end(_ operation: OpCode, xid: Int32, replyByteCount: Int, receivedAt: Int64, of connection: Connection) {
        guard records.count > 0, operation != .ping, operation != .auth, operation != .sasl else { return }
        let (records, gateway) = (records, connection.gateway)
        var offset = start
        // The first record matches, unless it belongs to a reply that another thread is still encoding.
        while offset < records.count {
            let bytes = records.bytes
            let end = offset + Self.headerByteCount + Int(bytes.integer(at: offset + 8, Int32.self))
            guard bytes.integer(at: offset, Int32.self) == xid else {
                offset = end
                continue
            }
            let byteCount = Int(bytes.integer(at: offset + 4, Int32.self)) + replyByteCount
            let weight = gateway.usage.weight(byteCount: byteCount, waited: gateway.now - receivedAt)
            if weight > 0 {
                gateway.usage.record(
                    operation, path: bytes.extracting(offset + Self.headerByteCount..<end), byteCount: byteCount,
                    receivedAt: receivedAt, weight: weight, of: connection)
            }
            return remove(offset..<end)
        }
    }

    private func remove(_ record: Range<Int>) {
        if record.lowerBound > start { move(start..<record.lowerBound, to: start + record.count) }
        start += record.count
        if start == records.count {
            records.removeAll(keepingAtMost: Self.keptByteCountMax)
            start = 0
        } else if start > max(Self.keptByteCountMax, records.count) / 2 {
            move(start..<records.count, to: 0)
            records.truncate(to: records.count - start)
            start = 0
        }
    }

    private func move(_ range: Range<Int>, to offset: Int) {
        unsafe records.withUnsafeMutableBytes { bytes in
            guard let base = bytes.baseAddress else { return }
            unsafe (base + offset).copyMemory(from: base + range.lowerBound, byteCount: range.count)
        }
    }

    /// The position of the request's path, or of the first path of a multi. It is empty if there is none.
    private static func pathRange(_ operation: OpCode, _ body: RawSpan) -> Range<Int> {
        let start = operation == .multi || operation == .multiRead ? 13 : 4
        guard body.byteCount > start, body.byte(at: start) == UInt8(ascii: "/"), operation != .setWatches,
            operation != .setWatches2
        else { return 0..<0 }
        let count = max(Int(body.integer(bigEndianAt: start - 4, Int32.self)), 0)
        return start..<start + min(count, body.byteCount - start, UsageTable.nameByteCountMax)
    }
}
