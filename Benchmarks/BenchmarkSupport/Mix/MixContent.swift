import Glibc

/// Builds the paths and values of one session's requests in reusable buffers, and validates the values that it reads.
struct MixContent {
    let tree: TreeShape
    /// A key's path, followed by the suffix of a znode that the session creates.
    private var pathBytes: [UInt8]
    private let keyEnd: Int
    private var valueBytes: [UInt8]

    /// - Parameter owner: distinguishes the session's znodes from those of other sessions and runs.
    init(_ tree: TreeShape, owner: String) {
        self.tree = tree
        keyEnd = tree.keys.path(0).utf8.count
        pathBytes = Array("\(tree.keys.path(0))-\(owner)-00000000".utf8)
        valueBytes = LoadPlan.value(byteCount: max(8, tree.valueByteCounts.upperBound))
    }

    /// The path of a request. A list targets the directory of its key.
    mutating func path(_ request: MixRequest) -> ArraySlice<UInt8> {
        // A key's path ends with five digits, "/k" and eight digits.
        let (keyEnd, directoryEnd) = (keyEnd, keyEnd - 10)
        let directory = tree.keys.hasDirectories ? UInt32(request.key / tree.keys.childCount) : nil
        pathBytes.withUnsafeMutableBytes { bytes in
            guard let start = bytes.baseAddress else { return }
            if let directory { DecimalDigits.storeFive(directory, to: start + directoryEnd - 5) }
            DecimalDigits.storeEight(UInt32(request.key), to: start + keyEnd - 8)
            if let serial = request.serial { DecimalDigits.storeEight(UInt32(serial), to: start + bytes.count - 8) }
        }
        return pathBytes[
            ..<(request.operation == .list ? directoryEnd : request.serial == nil ? keyEnd : pathBytes.count)]
    }

    /// The value that a request writes. It starts with the digits of the key.
    mutating func value(_ request: MixRequest) -> ArraySlice<UInt8> {
        let digits = DecimalDigits.eight(UInt32(request.key)).littleEndian
        valueBytes.withUnsafeMutableBytes { $0.storeBytes(of: digits, as: UInt64.self) }
        return valueBytes[..<request.valueByteCount]
    }

    /// Whether a value could have been written to the key. Values of fewer than eight bytes are checked only by size.
    mutating func isValid(_ found: UnsafeRawBufferPointer, key: Int) -> Bool {
        guard tree.valueByteCounts.contains(found.count) else { return false }
        guard found.count >= 8, let start = found.baseAddress else { return true }
        return value(MixRequest(operation: .get, key: key, valueByteCount: found.count)).withUnsafeBytes { expected in
            expected.baseAddress.map { memcmp($0, start, found.count) == 0 } ?? false
        }
    }

    mutating func describe(_ request: MixRequest) -> String {
        "\(request.operation) \(String(decoding: path(request), as: UTF8.self))"
    }

    mutating func wrongReply(to request: MixRequest) -> BenchmarkError {
        BenchmarkError("wrong reply: \(describe(request)): the reply has the wrong content")
    }
}
