internal import CoreTypes

/// Decodes the usual records of one query: those that have the declared version, and are named after their primary key. They
/// need no path for an error, and share one document.
struct RecordDecoder<Record: Codable & Sendable> {
    private var document = JSONDocument()
    private let key: @Sendable (Record) -> EncodedKey
    private let prefix: [UInt8]

    init(_ schema: RecordSchema<Record>) {
        key = schema.key
        prefix = schema.layout.recordPrefix
    }

    /// Returns nil if the record is not a usual one.
    ///
    /// - Parameter range: the record's data in `bytes`.
    @inline(__always)
    mutating func record(_ range: Range<Int>?, in bytes: [UInt8], named name: RawSpan) -> (
        record: Record, key: EncodedKey
    )? {
        guard let range, scan(range, in: bytes), let record = try? document.value(Record.self, at: 0) else {
            return nil
        }
        let found = key(record)
        return name.equals(found.bytes.span.bytes) ? (record, found) : nil
    }

    mutating func record(_ value: ZnodeValue, named name: EncodedKey) -> Record? {
        let data = value.data ?? []
        return record(data.indices, in: data, named: name.bytes.span.bytes)?.record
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
