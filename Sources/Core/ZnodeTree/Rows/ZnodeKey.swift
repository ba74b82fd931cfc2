package import CoreTypes

/// The key of a znode's row: the parent ID, then the name. The ID is 8 bytes big-endian, so siblings form one key
/// range.
///
/// A name longer than `Limits.inlineNameByteCountMax` bytes uses the *hashed form*: its first 486 bytes, "/" (which no
/// name contains), and a 16-byte hash. The row then holds the full name, which is compared on every hit. Two long names
/// with the same prefix and hash cannot be siblings, so creating the second one fails. The root's key is parent 0 with
/// an empty name.
package enum ZnodeKey {
    /// The size of a name in the hashed form.
    package static let hashedNameByteCount = Limits.inlineNameByteCountMax

    /// The number of leading name bytes that the hashed form keeps.
    package static let hashedPrefixByteCount = KeyName.hashedPrefixByteCount

    /// The longest key.
    package static let byteCountMax = 8 + Limits.inlineNameByteCountMax

    /// Whether a name is too long for a key, so that the key holds a prefix and a hash of it instead.
    @inlinable
    package static func isHashed(nameByteCount: Int) -> Bool { nameByteCount > Limits.inlineNameByteCountMax }

    /// Whether a name taken from a key is the prefix and hash of a longer name, rather than a complete name.
    package static func isHashedForm(_ keyName: RawSpan) -> Bool {
        keyName.byteCount == hashedNameByteCount
            && (keyName.byte(at: hashedPrefixByteCount)) == UInt8(ascii: "/")
    }

    /// Appends a name in its key form: unchanged, or hashed if it is long.
    package static func appendKeyName(of name: RawSpan, to builder: ByteBuilder) {
        if isHashed(nameByteCount: name.byteCount) {
            KeyName.appendHashedForm(of: name, to: builder)
        } else {
            builder.append(name)
        }
    }

    /// Appends a whole key.
    package static func append(parent: NodeID, keyName: RawSpan, to builder: ByteBuilder) {
        builder.append(bigEndian: parent.rawValue)
        builder.append(keyName)
    }

    /// The parent ID in a key, or nil if the key has an invalid length.
    package static func parent(of key: RawSpan) -> NodeID? {
        guard key.byteCount >= 8, key.byteCount <= byteCountMax else { return nil }
        return NodeID(rawValue: key.integer(bigEndianAt: 0, UInt64.self))
    }
}
