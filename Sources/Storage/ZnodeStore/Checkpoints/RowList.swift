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
        var offset = 0
        try advance(&offset) { key, value throws(Failure) in
            try body(key, value)
            return true
        }
    }

    /// Moves `offset` past each following row for which `body` returns true, and stops at the first other row.
    func advance<Failure: Error>(
        _ offset: inout Int, while body: (_ key: RawSpan, _ value: RawSpan) throws(Failure) -> Bool
    ) throws(Failure) {
        let builder = builder
        let bytes = builder.bytes
        while offset < bytes.byteCount {
            let keyEnd = offset + 8 + Int(bytes.integer(at: offset, UInt32.self))
            let end = keyEnd + Int(bytes.integer(at: offset + 4, UInt32.self))
            guard try body(bytes.extracting((offset + 8)..<keyEnd), bytes.extracting(keyEnd..<end)) else { return }
            offset = end
        }
    }
}
