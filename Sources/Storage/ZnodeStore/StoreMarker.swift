internal import CoreTypes
internal import ZnodeTree

/// The system row that records the store's format. It is written when the file is created, and read first on open.
struct StoreMarker: Equatable {
    /// The version of the file layout: databases, keys and chunks. Each row has a separate version for its own layout.
    var version: UInt32 = 1
    var chunkByteCount = UInt32(ChunkKey.dataByteCount)

    /// The row's key, "V". System rows whose key starts with an upper-case letter are local to this store: they are not
    /// replicated, and are not part of snapshots.
    static let key: [UInt8] = [UInt8(ascii: "V")]
    static let versionMax: UInt32 = 1

    /// The value of the row.
    func encode() -> ByteBuilder {
        let payload = ByteBuilder(capacity: 16)
        payload.append(littleEndian: version)
        payload.append(littleEndian: chunkByteCount)
        let value = ByteBuilder(capacity: 32)
        unsafe SystemRow.encode(key: Self.key.span.bytes, payload: payload.bytes, into: value)
        return value
    }

    init() {}

    /// Decodes the row's value, or returns nil if it is corrupt. Later versions may append more fields.
    init?(value: RawSpan) {
        guard let payload = unsafe SystemRow.payload(key: Self.key.span.bytes, value: value) else { return nil }
        var reader = ByteReader(payload)
        guard let version = try? reader.integer(UInt32.self), let count = try? reader.integer(UInt32.self) else {
            return nil
        }
        self.version = version
        chunkByteCount = count
    }

    /// Returns whether a system row belongs to the replicated tree, which is true if its key starts with a lower-case
    /// letter.
    static func isReplicated(_ key: RawSpan) -> Bool {
        guard key.byteCount > 0 else { return false }
        let kind = key.byte(at: 0)
        return kind >= UInt8(ascii: "a") && kind <= UInt8(ascii: "z")
    }
}
