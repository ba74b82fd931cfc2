/// The form that a znode's name has in a storage key. Siblings are listed in the byte order of this form.
package enum KeyName {
    /// The number of leading name bytes that the hashed form keeps.
    package static let hashedPrefixByteCount = Limits.inlineNameByteCountMax - 17

    private static let secondSeed: UInt64 = 0xA5A5_5A5A_0F0F_F0F0

    /// Appends the form of a name that is too long for a key: a prefix of the name, "/" and a 16-byte hash.
    package static func appendHashedForm(of name: RawSpan, to builder: ByteBuilder) {
        builder.append(name.extracting(0..<hashedPrefixByteCount))
        builder.append(bigEndian: UInt8(ascii: "/"))
        builder.append(bigEndian: hash64(name))
        builder.append(bigEndian: hash64(name, seed: secondSeed))
    }

    /// Returns the key form of a name. A key form is its own key form.
    package static func of(_ name: [UInt8]) -> [UInt8] {
        guard name.count > Limits.inlineNameByteCountMax else { return name }
        let builder = ByteBuilder(capacity: Limits.inlineNameByteCountMax)
        unsafe appendHashedForm(of: name.span.bytes, to: builder)
        return [UInt8](copying: builder.bytes)
    }
}
