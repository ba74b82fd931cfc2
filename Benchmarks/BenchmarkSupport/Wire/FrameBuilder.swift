/// Builds one frame of the ZooKeeper protocol. It is deliberately independent of the server's encoder, so that the two
/// cannot share a bug.
struct FrameBuilder {
    private(set) var bytes: [UInt8] = [0, 0, 0, 0]

    /// The bytes after the length prefix.
    var body: ArraySlice<UInt8> { bytes[ReplyLayout.lengthByteCount...] }

    /// Starts a frame without a request header, as used for the connect request.
    init() {}

    init(operation: Int32, xid: Int32 = 0) {
        append(xid)
        append(operation)
    }

    /// Starts a new frame in the same buffer.
    mutating func restart(operation: Int32, xid: Int32) {
        bytes.removeLast(bytes.count - 4)
        append(xid)
        append(operation)
    }

    mutating func append<Value: FixedWidthInteger>(_ value: Value) {
        withUnsafeBytes(of: value.bigEndian) { bytes.append(contentsOf: $0) }
    }

    /// Appends a Jute buffer or string: a length followed by the bytes.
    mutating func append(buffer: [UInt8]) { append(nullable: buffer[...]) }

    mutating func append(nullable buffer: ArraySlice<UInt8>?) {
        append(Int32(buffer?.count ?? -1))
        if let buffer { bytes.append(contentsOf: buffer) }
    }

    /// Appends the body of an unconditional request. For a multi, appends one of its sets.
    mutating func appendBody(
        _ operation: Operation, path: ArraySlice<UInt8>, value: ArraySlice<UInt8>?, watches: Bool = false,
        mode: CreateMode = .persistent, acl: Grantee = .anyone
    ) {
        if operation == .multi { appendMultiHeader(.set) }
        append(nullable: path)
        switch operation {
        case .create:
            append(nullable: value)
            append(acl: acl)
            append(mode.rawValue)
        case .set, .multi:
            append(nullable: value)
            append(-1 as Int32)
        case .get, .exists, .list: append((watches ? 1 : 0) as UInt8)
        case .delete: append(-1 as Int32)
        }
    }

    /// Appends bytes that are already encoded.
    mutating func append(raw: some Collection<UInt8>) { bytes.append(contentsOf: raw) }

    /// Appends an ACL that gives all permissions to one grantee.
    private mutating func append(acl grantee: Grantee) {
        append(1 as Int32)
        append(31 as Int32)
        append(buffer: Array(grantee.scheme.utf8))
        append(buffer: Array(grantee.id.utf8))
    }

    /// Appends the header that precedes each operation of a multi. Nil appends the terminating header.
    mutating func appendMultiHeader(_ operation: Operation?) { appendMultiHeader(code: operation?.rawValue ?? -1) }

    mutating func appendMultiHeader(code: Int32) {
        append(code)
        append((code == -1 ? 1 : 0) as UInt8)
        append(-1 as Int32)
    }

    /// Fills in the length prefix.
    mutating func setLength() {
        let length = UInt32(bytes.count - 4)
        for index in 0..<4 { bytes[index] = UInt8(truncatingIfNeeded: length >> UInt32(24 - 8 * index)) }
    }

    /// Returns the frame with its length prefix.
    consuming func finished() -> [UInt8] {
        setLength()
        return bytes
    }
}

/// The requests that the load generator can send. Raw values are ZooKeeper's opcodes.
package enum Operation: Int32, Sendable, CaseIterable {
    case create = 1
    case delete = 2
    case exists = 3
    case get = 4
    case set = 5
    case list = 8
    case multi = 14

    /// True for operations that change the tree, and so must be durable before the reply.
    package var isWrite: Bool { self == .create || self == .delete || self == .set || self == .multi }
}

/// The flags of a create request.
enum CreateMode: Int32 { case persistent, ephemeral, sequential, ephemeralSequential, container, persistentWithTTL }

/// The layout of a reply frame: length, xid, zxid, error and body.
enum ReplyLayout {
    static let lengthByteCount = 4
    static let xidOffset = 4
    static let zxidOffset = 8
    static let errorOffset = 16
    static let bodyOffset = 20

    static let multiHeaderByteCount = 9
    static let statByteCount = 68
    /// Offsets within a Stat.
    static let statModifiedZxid = 8
    static let statVersion = 32
    static let statDataLength = 52
    static let statChildCount = 56

    /// The largest valid frame. A greater length indicates a corrupt stream.
    static let frameByteCountMax = 16 << 20

    @inline(__always)
    static func int32(_ start: UnsafeRawPointer, _ offset: Int) -> Int32 {
        Int32(bigEndian: start.loadUnaligned(fromByteOffset: offset, as: Int32.self))
    }

    @inline(__always)
    static func int64(_ start: UnsafeRawPointer, _ offset: Int) -> Int64 {
        Int64(bigEndian: start.loadUnaligned(fromByteOffset: offset, as: Int64.self))
    }
}

/// Builds the path of a key by overwriting the digits in a template, much as an application builds a path from an ID. A
/// table of all paths would add cache misses to the measurement.
package struct PathComposer: Sendable {
    private let template: [UInt8]
    private let keyOffset: Int
    private let hasDirectories: Bool
    /// The distance from the directory's digits to the key's digits: five digits, a slash and a `k`.
    private let directoryDistance = 7

    package init(_ keySpace: KeySpace) {
        template = Array(keySpace.path(0).utf8)
        keyOffset = template.count - 8
        hasDirectories = keySpace.hasDirectories
    }

    /// Returns the same path as `KeySpace.path`.
    package func path(_ key: Int) -> String {
        String(unsafeUninitializedCapacity: template.count) { bytes in
            _ = bytes.initialize(from: template)
            guard let start = bytes.baseAddress else { return 0 }
            let target = UnsafeMutableRawPointer(start)
            let number = UInt32(truncatingIfNeeded: key)
            DecimalDigits.storeEight(number, to: target + keyOffset)
            if hasDirectories {
                let directory = number / UInt32(KeySpace.directoryKeyCount)
                DecimalDigits.storeFive(directory, to: target + keyOffset - directoryDistance)
            }
            return template.count
        }
    }
}

/// Fast fixed-width decimal formatting, for patching keys and values into request templates.
enum DecimalDigits {
    /// The eight digits of a number below 100,000,000, the most significant in the lowest byte, so that storing the
    /// result in little-endian order writes them in reading order.
    ///
    /// Splits the number into halves, pairs and single digits within one word. Multiplying by reciprocals avoids a
    /// division per digit.
    @inline(__always)
    static func eight(_ number: UInt32) -> UInt64 {
        let halves = UInt64(number / 10_000) | (UInt64(number % 10_000) << 32)
        let hundreds = ((halves &* 10_486) >> 20) & 0x0000_007F_0000_007F
        let pairs = hundreds | ((halves &- hundreds &* 100) << 16)
        let tens = ((pairs &* 103) >> 10) & 0x000F_000F_000F_000F
        let digits = tens | ((pairs &- tens &* 10) << 8)
        return digits | 0x3030_3030_3030_3030
    }

    /// Writes the eight digits of a number.
    @inline(__always)
    static func storeEight(_ number: UInt32, to target: UnsafeMutableRawPointer) {
        target.storeBytes(of: eight(number).littleEndian, as: UInt64.self)
    }

    /// Writes the last five digits of a number.
    @inline(__always)
    static func storeFive(_ number: UInt32, to target: UnsafeMutableRawPointer) {
        // Shifting drops the first three of the eight digits, which are in the low bytes.
        let five = eight(number) >> 24
        target.storeBytes(of: UInt32(truncatingIfNeeded: five).littleEndian, as: UInt32.self)
        target.storeBytes(of: UInt8(truncatingIfNeeded: five >> 32), toByteOffset: 4, as: UInt8.self)
    }
}
