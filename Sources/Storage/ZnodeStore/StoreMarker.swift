internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// The system row that records the store's format. It is read first on open. The version is 2 while the store has
/// runs, so that releases that would overlook them refuse the file. Otherwise it is 1.
struct StoreMarker: Equatable {
    /// The version of the file layout: databases, keys and chunks. Each row has a separate version for its own layout.
    var version: UInt32 = 1
    var chunkByteCount = UInt32(ChunkKey.dataByteCount)

    /// The row's key, "V". System rows whose key starts with an upper-case letter are local to this store: they are not
    /// replicated, and are not part of snapshots.
    static let key: [UInt8] = [UInt8(ascii: "V")]
    static let versionMax: UInt32 = 2

    /// The value of the row.
    func encode() -> ByteBuilder {
        let payload = ByteBuilder(capacity: 16)
        payload.append(littleEndian: version)
        payload.append(littleEndian: chunkByteCount)
        let value = ByteBuilder(capacity: 32)
        unsafe SystemRow.encode(key: Self.key.span.bytes, payload: payload.bytes, into: value)
        return value
    }

    init(hasRuns: Bool = false) { version = hasRuns ? 2 : 1 }

    func write(_ transaction: inout WriteTransaction, _ databases: StoreDatabases) throws(LMDBError) {
        let (key, value) = (Self.key, encode())
        unsafe try transaction.put(databases.system, key.span.bytes, value.bytes)
    }

    /// Throws if a file's marker is missing or corrupt, or if its version is too new.
    static func check(_ file: StoreFile) throws(StoreError) {
        let transaction = try file.beginReading()
        let (key, path) = (key, file.path)
        let value: RawSpan?
        do throws(LMDBError) {
            value = unsafe try transaction.value(file.databases.system, key.span.bytes)
        } catch {
            throw StoreError(StorageFault(error, "system", key: RawSpan()), path: path)
        }
        guard let value else { throw StoreError(.notAStore, path, "open: the file lacks the store's marker row") }
        guard let marker = StoreMarker(value: value) else {
            throw StoreError(.damaged, path, "open: the marker row's checksum does not match")
        }
        guard marker.version <= versionMax else {
            throw StoreError(.newerVersion(marker.version), path, "open: format version \(marker.version)")
        }
        let hasRuns = try file.runSet(transaction) != nil
        guard hasRuns == (marker.version == 2) else {
            throw StoreError(.damaged, path, "open: the marker row and the table of runs do not match")
        }
    }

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
