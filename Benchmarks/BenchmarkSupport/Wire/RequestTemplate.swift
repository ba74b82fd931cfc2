import CoreTypes

/// A prebuilt request frame, with the offsets of the numbers that vary between requests.
///
/// Frames are ZooKeeper's: a length, the header (xid, operation) and the body, all integers big-endian. The frame is in
/// unmanaged memory, which avoids reference counting in the send loop.
struct RequestTemplate {
    static let xidOffset = 4
    /// The length, the xid and the operation that precede the body of a request.
    static let headerByteCount = 12
    /// How many sets a multi has.
    static let multiPartCount = 4

    let start: UnsafeMutableRawPointer
    let byteCount: Int
    /// The size of each operation of a multi, or 0 for other requests.
    let partByteCount: Int
    /// The size of a successful reply frame.
    let replyByteCount: Int
    /// The offset of the directory's five digits, or -1 if the path has none.
    private let directoryOffset: Int
    /// The offset of the key's eight digits, or -1 if the path has none.
    private let keyOffset: Int
    /// The offset of the key's eight digits at the start of the value, or -1 if the value is absent or too short.
    let valueOffset: Int
    private let valueByteCount: Int

    /// - Parameter value: the value that create and set write, and that get must return.
    init(_ operation: Operation, keySpace: KeySpace, value: [UInt8]) {
        let (path, isMulti) = (Array(keySpace.path(0).utf8), operation == .multi)
        let (multiHeader, stat) = (ReplyLayout.multiHeaderByteCount, ReplyLayout.statByteCount)
        // A list targets the keys' parent, and a sequential create omits the digits because the server appends them.
        let mode: CreateMode = operation == .create && keySpace.isSequential ? .sequential : .persistent
        let nameByteCount = path.reversed().prefix { $0 != UInt8(ascii: "/") }.count
        let droppedCount = operation == .list ? nameByteCount + 1 : mode == .sequential ? 10 : 0
        var frame = FrameBuilder(operation: operation.rawValue)
        for _ in 0..<(isMulti ? Self.multiPartCount : 1) {
            frame.appendBody(operation, path: path.dropLast(droppedCount), value: value[...], mode: mode)
        }
        partByteCount = isMulti ? (frame.bytes.count - Self.headerByteCount) / Self.multiPartCount : 0
        if isMulti { frame.appendMultiHeader(nil) }
        byteCount = frame.bytes.count
        start = .allocate(byteCount: byteCount, alignment: 16)
        start.copyMemory(from: frame.finished(), byteCount: byteCount)
        // The path and the value each follow their length.
        let pathEnd = Self.headerByteCount + (isMulti ? multiHeader : 0) + 4 + path.count
        keyOffset = droppedCount == 0 ? pathEnd - 8 : -1
        directoryOffset = keySpace.hasDirectories ? pathEnd - nameByteCount - 6 : -1
        valueOffset = operation.isWrite && operation != .delete && value.count >= 8 ? pathEnd - droppedCount + 4 : -1
        valueByteCount = value.count
        let replyBodyByteCount =
            switch operation {
            case .create: 4 + path.count
            case .set, .exists: stat
            case .multi: Self.multiPartCount * (multiHeader + stat) + multiHeader
            case .list: 4 + keySpace.keyCount * (4 + nameByteCount)
            case .get: 4 + value.count + stat
            case .delete: 0
            }
        replyByteCount = ReplyLayout.bodyOffset + replyBodyByteCount
    }

    func deallocate() { start.deallocate() }

    /// Writes the request for one key. `target` must have space for `byteCount` bytes.
    @inline(__always)
    func write(xid: Int32, directory: UInt32, key: UInt32, to target: UnsafeMutableRawPointer) {
        target.copyMemory(from: start, byteCount: byteCount)
        target.storeBytes(of: xid.bigEndian, toByteOffset: Self.xidOffset, as: Int32.self)
        aim(directory: directory, key: key, at: target)
    }

    /// Replaces the value of the request at `target`, unless it is shorter than eight bytes.
    func fill(_ content: ValueContent, at target: UnsafeMutableRawPointer, using generator: inout SplitMix64) {
        guard valueOffset >= 0 else { return }
        content.fill(
            UnsafeMutableRawBufferPointer(start: target + valueOffset, count: valueByteCount), using: &generator)
    }

    /// Patches the digits of a key into a request that was already copied to `target`.
    @inline(__always)
    func aim(directory: UInt32, key: UInt32, at target: UnsafeMutableRawPointer) {
        let digits = DecimalDigits.eight(key).littleEndian
        if keyOffset >= 0 { target.storeBytes(of: digits, toByteOffset: keyOffset, as: UInt64.self) }
        if directoryOffset >= 0 { DecimalDigits.storeFive(directory, to: target + directoryOffset) }
        if valueOffset >= 0 { target.storeBytes(of: digits, toByteOffset: valueOffset, as: UInt64.self) }
    }
}
