import Glibc

/// The baseline server's imitation of large replies and of watches.
///
/// A top-level znode `/=N-NAME` has N children and a value of N bytes. Any write at or below it notifies its watchers.
struct SizedZnodes {
    typealias Connection = UnsafeMutablePointer<BaselineConnection>

    private static let pathOffset = 16
    /// The last read, without its length and xid, and the reply to it.
    private var request: [UInt8] = []
    private var reply: [UInt8] = []
    private var watchers: [String: [Connection]] = [:]

    static func path(_ name: String, size: Int) -> String { "/=\(size)-\(name)" }

    /// Whether the path in a request starts with such a znode.
    @inline(__always)
    static func matches(_ frame: UnsafeRawBufferPointer) -> Bool {
        frame.count > pathOffset + 1 && frame[pathOffset + 1] == UInt8(ascii: "=")
    }

    /// Handles a request that `matches`. Returns false if the caller must still reply to it.
    mutating func answer(_ frame: UnsafeRawBufferPointer, _ connection: Connection) -> Bool {
        let code = Int32(bigEndian: frame.loadUnaligned(fromByteOffset: 8, as: Int32.self))
        guard let operation = code == Request.Code.getChildren2.rawValue ? .list : Operation(rawValue: code) else {
            return false
        }
        let length = Int(UInt32(bigEndian: frame.loadUnaligned(fromByteOffset: 12, as: UInt32.self)))
        let path = frame[Self.pathOffset...].prefix(length)
        let end = path.dropFirst().firstIndex(of: UInt8(ascii: "/")) ?? path.endIndex
        var top: String { String(decoding: path[..<end], as: UTF8.self) }
        if operation.isWrite { notify(top, end == path.endIndex ? .dataChanged : .childrenChanged) }
        guard !operation.isWrite, end == path.endIndex else { return false }
        if frame.last == 1 { watchers[top, default: []].append(connection) }
        guard operation != .exists else { return false }
        if !request.elementsEqual(frame[8...]) {
            let size = min(1 << 20, Int(top.dropFirst(2).prefix { $0.isNumber }) ?? 0)
            let byteCount = size * (operation == .list ? 4 + Request.name(0).utf8.count : 1) + ReplyLayout.statByteCount
            let count = withUnsafeBytes(of: Int32(size).bigEndian) { Array($0) }
            (request, reply) = (Array(frame[8...]), Self.frame(xid: 0, count + [UInt8](repeating: 0, count: byteCount)))
        }
        reply.replaceSubrange(4..<8, with: frame[4..<8])
        if reply.count > 32 << 10, connection.pointee.olderGroup == 0, connection.pointee.flush() {
            send(connection.pointee.descriptor, reply, reply.count, Int32(MSG_NOSIGNAL))
        } else {
            connection.pointee.appendReply(reply.count).copyMemory(from: reply, byteCount: reply.count)
        }
        return true
    }

    private mutating func notify(_ path: String, _ type: WatchEvent) {
        guard let connections = watchers.removeValue(forKey: path) else { return }
        let event = Self.frame(xid: SessionFrames.notificationXid, type.body(path))
        for connection in connections where !connection.pointee.isClosing {
            connection.pointee.appendReply(event.count).copyMemory(from: event, byteCount: event.count)
            _ = connection.pointee.flush()
        }
    }

    private static func frame(xid: Int32, _ body: [UInt8]) -> [UInt8] {
        var frame = FrameBuilder()
        frame.append(xid)
        frame.append(raw: [UInt8](repeating: 0, count: 12) + body)
        return frame.finished()
    }
}
