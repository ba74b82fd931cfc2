internal import CoreTypes

/// Copies of rows, in the order in which they were added.
struct RowList {
    /// Each row as key length, value length, key and value.
    private let builder = ByteBuilder(capacity: 8_192)

    var byteCount: Int { builder.count }

    func append(_ key: RawSpan, _ value: RawSpan) {
        builder.append(littleEndian: UInt32(key.byteCount))
        builder.append(littleEndian: UInt32(value.byteCount))
        builder.append(key)
        builder.append(value)
    }

    func removeAll() { builder.removeAll() }

    func forEach<Failure: Error>(_ body: (_ key: RawSpan, _ value: RawSpan) throws(Failure) -> Void) throws(Failure) {
        let builder = builder
        let bytes = builder.bytes
        var offset = 0
        while offset < bytes.byteCount {
            let keyEnd = offset + 8 + Int(bytes.integer(at: offset, UInt32.self))
            let end = keyEnd + Int(bytes.integer(at: offset + 4, UInt32.self))
            try body(bytes.extracting((offset + 8)..<keyEnd), bytes.extracting(keyEnd..<end))
            offset = end
        }
    }
}
