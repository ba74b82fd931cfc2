internal import CoreTypes
internal import ZooKeeperWire

/// Encodes the frames that the server sends to clients.
extension ByteBuilder {
    /// The length and the header of a reply.
    @inline(__always)
    func append(replyTo xid: Int32, zxid: Int64, error: ErrorCode, bodyByteCount: Int) {
        unsafe append(byteCount: 20) { place in
            unsafe place.storeBytes(of: Int32(truncatingIfNeeded: 16 + bodyByteCount).bigEndian, as: Int32.self)
            unsafe place.storeBytes(of: xid.bigEndian, toByteOffset: 4, as: Int32.self)
            unsafe place.storeBytes(of: zxid.bigEndian, toByteOffset: 8, as: Int64.self)
            unsafe place.storeBytes(of: error.rawValue.bigEndian, toByteOffset: 16, as: Int32.self)
        }
    }

    /// Fills in the length of a reply whose body size was unknown when its header was appended.
    ///
    /// - Returns: the size of the body.
    @inline(__always)
    func endReply(at start: Int) -> Int {
        overwrite(at: start, bigEndian: Int32(truncatingIfNeeded: count - start - 4))
        return count - start - 20
    }

    /// A watch event: length, header, record.
    func append(event type: WatchEventType, path: RawSpan, zxid: Int64) {
        let byteCount = WatcherEvent.byteCount(pathByteCount: path.byteCount)
        append(replyTo: SpecialXid.notification, zxid: zxid, error: .ok, bodyByteCount: byteCount)
        WatcherEvent(type: type, path: path).encode(into: self)
    }
}
