/// A prebuilt request frame, with the offsets of the numbers that vary between requests.
///
/// Frames are ZooKeeper's: a length, the header (xid, operation) and the body, all integers big-endian.
struct RequestTemplate: Sendable {
    static let xidOffset = 4
    /// How many sets a multi has.
    static let multiPartCount = 4

    let operation: Operation
    let bytes: [UInt8]
    /// Where the five digits of the directory begin, or nil when the path has none.
    let directoryOffset: Int?
    /// Where the eight digits of the key begin, or nil when the path has none.
    let keyOffset: Int?
    /// The offset of the key's eight digits at the start of the value, or nil if the value is absent or too short.
    let valueOffset: Int?
    /// The size of a successful reply frame.
    let replyByteCount: Int
    /// The size of each operation of a multi, or 0 for other requests.
    private(set) var partByteCount = 0

    /// - Parameter value: the value that create and set write, and that get must return.
    init(_ operation: Operation, keySpace: KeySpace, value: [UInt8]) {
        let path = Array(keySpace.path(0).utf8)
        var frame = FrameBuilder(operation: operation.rawValue)
        let partStart = frame.bytes.count
        if operation == .multi { frame.appendMultiHeader(.set) }
        // A list targets the keys' parent, and a sequential create omits the digits because the server appends them.
        let isSequential = operation == .create && keySpace.isSequential
        let nameByteCount = path.reversed().prefix { $0 != UInt8(ascii: "/") }.count
        let droppedCount = operation == .list ? nameByteCount + 1 : isSequential ? 10 : 0
        frame.append(buffer: Array(path.dropLast(droppedCount)))
        let pathEnd = frame.bytes.count + droppedCount
        var valueStart: Int?
        switch operation {
        case .create:
            frame.append(buffer: value)
            valueStart = frame.bytes.count - value.count
            frame.appendOpenACL()
            frame.append((isSequential ? 2 : 0) as Int32)
            replyByteCount = ReplyLayout.bodyOffset + 4 + path.count
        case .set:
            frame.append(buffer: value)
            valueStart = frame.bytes.count - value.count
            frame.append(-1 as Int32)
            replyByteCount = ReplyLayout.bodyOffset + ReplyLayout.statByteCount
        case .multi:
            frame.append(buffer: value)
            valueStart = frame.bytes.count - value.count
            frame.append(-1 as Int32)
            let part = Array(frame.bytes[partStart...])
            for _ in 1..<Self.multiPartCount { for byte in part { frame.append(byte) } }
            frame.appendMultiHeader(nil)
            partByteCount = part.count
            let header = ReplyLayout.multiHeaderByteCount
            replyByteCount =
                ReplyLayout.bodyOffset + Self.multiPartCount * (header + ReplyLayout.statByteCount) + header
        case .list:
            frame.append(0 as UInt8)
            replyByteCount = ReplyLayout.bodyOffset + 4 + keySpace.keyCount * (4 + nameByteCount)
        case .get:
            frame.append(0 as UInt8)
            replyByteCount = ReplyLayout.bodyOffset + 4 + value.count + ReplyLayout.statByteCount
        case .exists:
            frame.append(0 as UInt8)
            replyByteCount = ReplyLayout.bodyOffset + ReplyLayout.statByteCount
        case .delete:
            frame.append(-1 as Int32)
            replyByteCount = ReplyLayout.bodyOffset
        }
        self.operation = operation
        bytes = frame.finished()
        keyOffset = droppedCount == 0 ? pathEnd - 8 : nil
        directoryOffset = keySpace.hasDirectories ? pathEnd - nameByteCount - 6 : nil
        valueOffset = value.count >= 8 ? valueStart : nil
    }

    /// Writes the request for one key; `target` must have room for all of `bytes`.
    @inline(__always)
    static func write(
        _ template: borrowing PreparedTemplate, xid: Int32, directory: UInt32, key: UInt32,
        to target: UnsafeMutableRawPointer
    ) {
        target.copyMemory(from: template.start, byteCount: template.byteCount)
        target.storeBytes(of: xid.bigEndian, toByteOffset: xidOffset, as: Int32.self)
        aim(template, directory: directory, key: key, at: target)
    }

    /// Patches the digits of a key into a request that was already copied to `target`.
    @inline(__always)
    static func aim(
        _ template: borrowing PreparedTemplate, directory: UInt32, key: UInt32, at target: UnsafeMutableRawPointer
    ) {
        let digits = DecimalDigits.eight(key)
        if template.keyOffset >= 0 {
            target.storeBytes(of: digits.littleEndian, toByteOffset: template.keyOffset, as: UInt64.self)
        }
        if template.directoryOffset >= 0 {
            DecimalDigits.storeFive(directory, to: target + template.directoryOffset)
        }
        if template.valueOffset >= 0 {
            target.storeBytes(of: digits.littleEndian, toByteOffset: template.valueOffset, as: UInt64.self)
        }
    }
}

/// A template in unmanaged memory, which avoids reference counting in the send loop.
struct PreparedTemplate {
    let start: UnsafeMutableRawPointer
    let byteCount: Int
    let partByteCount: Int
    /// -1 when there is none.
    let keyOffset: Int
    /// -1 when there is none.
    let directoryOffset: Int
    /// -1 when there is none.
    let valueOffset: Int
    let replyByteCount: Int

    init(_ template: RequestTemplate) {
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: max(1, template.bytes.count), alignment: 16)
        copy.copyBytes(from: template.bytes)
        start = copy.baseAddress ?? UnsafeMutableRawPointer.allocate(byteCount: 1, alignment: 16)
        byteCount = template.bytes.count
        keyOffset = template.keyOffset ?? -1
        partByteCount = template.partByteCount
        directoryOffset = template.directoryOffset ?? -1
        valueOffset = template.valueOffset ?? -1
        replyByteCount = template.replyByteCount
    }

    func deallocate() { start.deallocate() }
}
