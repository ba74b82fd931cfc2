package import CoreTypes

/// The keys of system rows, which hold all state other than znodes.
///
/// The first byte is the kind of row. Integers follow in big-endian order, so that rows sort by them. The kinds "a" to
/// "z" belong to the tree. The engine and the store use upper-case letters.
package enum SystemKey {
    /// The key of the checkpoint's metadata row.
    package static let meta: [UInt8] = [UInt8(ascii: "m")]

    /// The key of the membership row, which exists after the first membership change.
    package static let membership: [UInt8] = [UInt8(ascii: "c")]

    /// The prefix of a session row. The session ID follows.
    package static let sessionPrefix: [UInt8] = [UInt8(ascii: "s")]

    /// The prefix of a row that holds an ephemeral's path. The session ID and the node ID follow.
    package static let ephemeralPrefix: [UInt8] = [UInt8(ascii: "e")]

    /// The prefix of a row that holds the path of a container or TTL znode. The node ID follows.
    package static let reapablePrefix: [UInt8] = [UInt8(ascii: "r")]

    /// Whether the row with this key contributes to `TreeDigest.sessions`.
    package static func isInDigest(_ key: RawSpan) -> Bool {
        guard key.byteCount > 0 else { return false }
        let kind = key.byte(at: 0)
        return kind == sessionPrefix[0] && key.byteCount > 1 || kind == membership[0] && key.byteCount == 1
    }

    static func append(session: SessionID, to builder: ByteBuilder) {
        builder.append(bigEndian: sessionPrefix[0])
        builder.append(bigEndian: session.rawValue)
    }

    static func append(ephemeral node: NodeID, of session: SessionID, to builder: ByteBuilder) {
        builder.append(bigEndian: ephemeralPrefix[0])
        builder.append(bigEndian: session.rawValue)
        builder.append(bigEndian: node.rawValue)
    }

    static func append(reapable node: NodeID, to builder: ByteBuilder) {
        builder.append(bigEndian: reapablePrefix[0])
        builder.append(bigEndian: node.rawValue)
    }

    /// The integer at `offset` in a key, or nil if the key's length is not `byteCount`.
    static func number(in key: RawSpan, at offset: Int, byteCount: Int) -> UInt64? {
        guard key.byteCount == byteCount, offset + 8 <= byteCount else { return nil }
        return key.integer(bigEndianAt: offset, UInt64.self)
    }
}

/// The value of a system row: a checksum over key and payload, then the payload. `ZnodeRow.verify` also verifies it.
package enum SystemRow {
    /// Bytes of the checksum.
    static let checksumByteCount = 8

    /// Replaces the contents of `builder` by the value that holds `payload` under `key`.
    ///
    /// - Returns: the checksum.
    @discardableResult
    package static func encode(key: RawSpan, payload: RawSpan, into builder: ByteBuilder) -> UInt64 {
        let checksum = ZnodeRow.checksum(key: key, valueAfterChecksum: payload)
        builder.removeAll()
        builder.append(littleEndian: checksum)
        builder.append(payload)
        return checksum
    }

    /// The payload of a row, or nil if its checksum does not match.
    @_lifetime(copy value)
    package static func payload(key: RawSpan, value: RawSpan) -> RawSpan? {
        guard ZnodeRow.verify(key: key, value: value) else { return nil }
        return value.extracting(checksumByteCount..<value.byteCount)
    }

    /// The checksum that a value begins with.
    static func checksum(of value: RawSpan) -> UInt64 {
        value.integer(at: 0, UInt64.self)
    }
}
