import CoreTypes

/// Builds multis that create or delete a list of keys.
final class MultiFrames {
    /// The length, the xid and the operation that precede the body of a request.
    private static let headerByteCount = 12

    private let operation: Operation
    private let keys: KeySpace
    private let template: PreparedTemplate
    private let body: [UInt8]
    /// The position in `body` of the bytes that are replaced with random ones for each key.
    private let randomRange: Range<Int>
    private var random = SplitMix64(seed: 1)

    /// The size of the operation on one key.
    var partByteCount: Int { ReplyLayout.multiHeaderByteCount + body.count }

    /// - Parameter isIncompressible: gives each key a random value of the size of `value`.
    init(_ operation: Operation, of keys: KeySpace, value: [UInt8], isIncompressible: Bool = false) {
        let request = RequestTemplate(operation, keySpace: keys, value: value)
        self.operation = operation
        self.keys = keys
        template = PreparedTemplate(request)
        body = Array(request.bytes.dropFirst(Self.headerByteCount))
        // The path and the value each follow their length.
        let start = 4 + keys.path(0).utf8.count + 4
        randomRange = isIncompressible ? start..<start + value.count : 0..<0
    }

    deinit { template.deallocate() }

    /// Returns one multi. The create of a directory's first key is preceded by the create of that directory.
    func frame(_ list: [Int], xid: Int32) -> [UInt8] {
        var header = FrameBuilder()
        header.appendMultiHeader(operation)
        let part = Array(header.bytes.dropFirst(ReplyLayout.lengthByteCount)) + body
        var frame = FrameBuilder(operation: Operation.multi.rawValue, xid: xid)
        var ends: [Int] = []
        for key in list {
            if operation == .create, keys.hasDirectories, key.isMultiple(of: KeySpace.directoryKeyCount) {
                let path = keys.directoryPath(key / KeySpace.directoryKeyCount)
                frame.appendMultiHeader(.create)
                frame.append(raw: Array(SessionFrames.request(.create, xid: 0, path: path)[Self.headerByteCount...]))
            }
            frame.append(raw: part)
            ends.append(frame.bytes.count)
        }
        frame.appendMultiHeader(nil)
        var bytes = frame.finished()
        bytes.withUnsafeMutableBytes { buffer in
            guard let start = buffer.baseAddress else { return }
            for (key, end) in zip(list, ends) {
                // Each part ends like the template, so the template's offsets apply from that end.
                RequestTemplate.aim(
                    template, directory: UInt32(key / KeySpace.directoryKeyCount), key: UInt32(key),
                    at: start + (end - template.byteCount))
                for offset in stride(from: randomRange.lowerBound, through: randomRange.upperBound - 8, by: 8) {
                    start.storeBytes(of: random.next(), toByteOffset: end - body.count + offset, as: UInt64.self)
                }
            }
        }
        return bytes
    }
}
