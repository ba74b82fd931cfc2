internal import CoreTypes
internal import PosixIO
internal import ReplicaDirectory
internal import SystemPackage

/// A buffered sequential reader for a ZooKeeper file or connection.
final class ZooKeeperStream {
    /// Returns some bytes from an offset on, or none at the end.
    typealias Source = (UInt64) throws(EngineError) -> [UInt8]
    typealias Observer = ([UInt8]) throws(EngineError) -> Void

    private let name: String
    let source: Source
    private let byteCount: UInt64
    private var buffer: [UInt8] = []
    private var position = 0
    /// The offset of the start of the buffer.
    private var bufferOffset: UInt64 = 0
    private var observer: Observer?
    /// The position of the first byte that the observer has not seen.
    private var observed = 0

    static let pieceByteCount = 1 << 16
    /// A longer field is treated as corrupt.
    private static let fieldByteCountMax = 1 << 30

    init(name: String, byteCount: UInt64 = .max, source: @escaping Source) {
        (self.name, self.byteCount, self.source) = (name, byteCount, source)
    }

    convenience init(_ path: FilePath) throws(EngineError) {
        let purpose = "cannot read a ZooKeeper file"
        let file = try EngineError.ofFiles(purpose) { () throws(FileError) in try RealFileSystem().open(path, []) }
        let byteCount = try EngineError.ofFiles(purpose) { () throws(FileError) in try file.byteCount() }
        self.init(name: path.string, byteCount: byteCount) { offset throws(EngineError) in
            try EngineError.ofFiles(purpose) { () throws(FileError) in
                try file.read(byteCountMax: ZooKeeperStream.pieceByteCount, at: offset)
            }
        }
    }

    var offset: UInt64 { bufferOffset + UInt64(position) }

    var remainingByteCount: UInt64 { byteCount - min(offset, byteCount) }

    /// Passes all bytes that are read from now until the next call to `next`, in large pieces.
    func observe(_ next: Observer?) throws(EngineError) {
        try observer?(Array(buffer[observed..<position]))
        (observer, observed) = (next, position)
    }

    /// Moves within a file that has no observer.
    func seek(to offset: UInt64) {
        if offset < bufferOffset || offset > bufferOffset + UInt64(buffer.count) {
            (buffer, bufferOffset) = ([], offset)
        }
        position = Int(offset - bufferOffset)
    }

    func int32() throws(EngineError) -> Int32 { try integer() }
    func int64() throws(EngineError) -> Int64 { try integer() }
    func byte() throws(EngineError) -> UInt8 { try integer() }

    private func integer<Value: FixedWidthInteger & BitwiseCopyable>() throws(EngineError) -> Value {
        let (start, count) = (position, Value.bitWidth / 8)
        guard start + count <= buffer.count else { return try bytes(count).bigEndian(at: 0) }
        position = start + count
        return buffer.bigEndian(at: start)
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
        while found.count < count {
            if position == buffer.count { try fill() }
            let next = min(buffer.count, position + count - found.count)
            found += buffer[position..<next]
            position = next
        }
        return found
    }

    private func fill() throws(EngineError) {
        try observe(observer)
        (buffer, bufferOffset, position, observed) = (try source(offset), offset, 0, 0)
        if buffer.isEmpty { throw damaged("the file ends within a field") }
    }

    func damaged(_ what: String) -> EngineError { EngineError(.damaged, "\(name), offset \(offset): \(what)") }
}

extension [UInt8] {
    func bigEndian<Value: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> Value {
        unsafe span.bytes.integer(bigEndianAt: offset, Value.self)
    }
}
