internal import CoreTypes
internal import PosixIO
internal import ReplicaEngine
internal import SystemPackage

/// A buffered sequential reader for a ZooKeeper file, with a running checksum.
final class ZooKeeperStream {
    let path: FilePath
    private let file: any File
    private let buffer = AlignedBuffer(byteCount: 1 << 20)
    private var position = 0
    private var end = 0
    /// The file offset of the start of the buffer.
    private var bufferOffset: UInt64 = 0
    private let byteCount: UInt64
    /// The checksum of all bytes read so far.
    private(set) var checksum = Adler32()

    /// A longer field is treated as corrupt.
    private static let fieldByteCountMax = 1 << 30

    init(_ path: FilePath) throws(EngineError) {
        self.path = path
        do throws(FileError) {
            file = try RealFileSystem().open(path, [])
            byteCount = try file.byteCount()
        } catch {
            throw EngineError(file: error, purpose: "cannot read a ZooKeeper file")
        }
    }

    var offset: UInt64 { bufferOffset + UInt64(position) }

    var remainingByteCount: UInt64 { byteCount - min(offset, byteCount) }

    func int32() throws(EngineError) -> Int32 { Int32(truncatingIfNeeded: try integer(byteCount: 4)) }
    func int64() throws(EngineError) -> Int64 { Int64(bitPattern: try integer(byteCount: 8)) }
    func byte() throws(EngineError) -> UInt8 { UInt8(truncatingIfNeeded: try integer(byteCount: 1)) }

    private func integer(byteCount: Int) throws(EngineError) -> UInt64 {
        var value: UInt64 = 0
        for byte in try bytes(byteCount) { value = value << 8 | UInt64(byte) }
        return value
    }

    /// Reads a length-prefixed field. Returns nil for null.
    func field() throws(EngineError) -> [UInt8]? {
        let count = try int32()
        if count == -1 { return nil }
        guard count >= 0, count <= Self.fieldByteCountMax else { throw damaged("invalid field length \(count)") }
        return try bytes(Int(count))
    }

    func bytes(_ count: Int) throws(EngineError) -> [UInt8] {
        var found: [UInt8] = []
        found.reserveCapacity(min(count, buffer.byteCount))
        while found.count < count {
            if position == end { try fill() }
            guard position < end else { throw damaged("the file ends within a field") }
            let next = min(end, position + count - found.count)
            let buffer = buffer
            unsafe buffer.bytes(position..<next).withUnsafeBytes { unsafe found.append(contentsOf: $0) }
            position = next
        }
        checksum.add(found)
        return found
    }

    /// Reads bytes at an offset without moving the read position.
    func peek(from offset: UInt64, byteCountMax: Int) throws(EngineError) -> [UInt8] {
        let count = Int(min(UInt64(byteCountMax), byteCount - min(offset, byteCount)))
        let buffer = AlignedBuffer(byteCount: max(count, 1))
        do throws(FileError) {
            var span = buffer.mutableBytes(0..<count)
            let found = try file.read(into: &span, at: offset)
            return [UInt8](copying: buffer.bytes(0..<found))
        } catch {
            throw EngineError(file: error, purpose: "cannot read a ZooKeeper file")
        }
    }

    private func fill() throws(EngineError) {
        do throws(FileError) {
            let (buffer, next) = (buffer, bufferOffset + UInt64(end))
            var span = buffer.mutableBytes(0..<buffer.byteCount)
            let count = try file.read(into: &span, at: next)
            (bufferOffset, position, end) = (next, 0, count)
        } catch {
            throw EngineError(file: error, purpose: "cannot read a ZooKeeper file")
        }
    }

    func damaged(_ what: String) -> EngineError { EngineError(.damaged, "\(path), offset \(offset): \(what)") }
}

/// The checksum of ZooKeeper's files.
struct Adler32 {
    private var low: UInt32 = 1
    private var high: UInt32 = 0

    /// The number of bytes that can be added before the sums must be reduced to avoid overflow.
    private static let stepByteCount = 5_552
    private static let modulus: UInt32 = 65_521

    var value: UInt32 { high << 16 | low }

    mutating func add(_ bytes: [UInt8]) {
        var start = 0
        while start < bytes.count {
            let end = min(start + Self.stepByteCount, bytes.count)
            for index in start..<end {
                low &+= UInt32(bytes[index])
                high &+= low
            }
            low %= Self.modulus
            high %= Self.modulus
            start = end
        }
    }
}

/// The per-znode checksum of ZooKeeper's tree digest.
struct CRC32 {
    private static let table: [UInt32] = (0..<256).map { number in
        (0..<8).reduce(UInt32(number)) { value, _ in value & 1 == 1 ? value >> 1 ^ 0xEDB8_8320 : value >> 1 }
    }

    private var register: UInt32 = .max
    var value: UInt32 { ~register }

    mutating func add(_ bytes: some Sequence<UInt8>) {
        for byte in bytes { register = register >> 8 ^ Self.table[Int((register ^ UInt32(byte)) & 255)] }
    }

    mutating func add(bigEndian number: some FixedWidthInteger) {
        for shift in stride(from: number.bitWidth - 8, through: 0, by: -8) {
            add(CollectionOfOne(UInt8(truncatingIfNeeded: number >> shift)))
        }
    }
}
