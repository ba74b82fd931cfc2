internal import CoreTypes

/// Decodes the records of one query that have the declared version. They need no path for an error, and share one document.
struct RecordDecoder {
    private var document = JSONDocument()
    private let prefix: [UInt8]

    init(_ layout: CollectionLayout) { prefix = layout.recordPrefix }

    /// Returns nil if the record has another version, or cannot be decoded.
    ///
    /// - Parameter range: the record's data in `bytes`.
    @inline(__always)
    mutating func decode<Record: Decodable>(_ type: Record.Type, _ range: Range<Int>?, in bytes: [UInt8]) -> Record? {
        guard let range, scan(range, in: bytes) else { return nil }
        return try? document.value(type, at: 0)
    }

    private mutating func scan(_ range: Range<Int>, in bytes: [UInt8]) -> Bool {
        guard bytes.span.bytes.extracting(range).begins(with: prefix.span.bytes) else { return false }
        // A record may keep its decoder.
        if !isKnownUniquelyReferenced(&document) { document = JSONDocument() }
        let members = range.dropFirst(max(prefix.count - 1, 0))
        return bytes.withUnsafeBufferPointer {
            document.scan(UnsafeBufferPointer(rebasing: $0[members]), opensObject: !prefix.isEmpty)
        } && !document.mayHaveMember(beginningWith: UInt8(ascii: "$"))
    }
}
