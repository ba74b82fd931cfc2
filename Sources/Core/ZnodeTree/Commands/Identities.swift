package import CoreTypes

/// The address and the authenticated identities of a connection, as encoded in a command:
///
/// ```
/// u8  bytes of the address       0 (unknown, or embedded), 4 or 16
///     address                    in network order
/// u8  count
/// count times:
///   u8  bytes of the scheme
///       scheme                   "digest", "super", ...
///   u16 bytes of the id
///       id                       "user:base64(sha1(user:password))", ...
/// ```
///
/// An empty encoding means no address and no identities.
package enum Identities {
    /// The maximum number of identities per connection. Further identities are rejected.
    package static let countMax = 64

    /// The superuser identity of the data directory's owner, such as an embedding program or an offline tool. ACLs do
    /// not apply to it.
    package static let owner = [UInt8](copying: ownerBytes)

    /// `owner` without a reference count, which parallel readers would contend for.
    package static var ownerBytes: RawSpan {
        @_lifetime(immortal)
        get {
            let text: StaticString = "\0\u{1}\u{5}super\0\0"
            let bytes = unsafe RawSpan(
                _unsafeStart: UnsafeRawPointer(text.utf8Start), byteCount: text.utf8CodeUnitCount)
            return unsafe _overrideLifetime(bytes, borrowing: ())
        }
    }

    /// Starts a new encoding with an address of 0, 4 or 16 bytes and no identities.
    package static func begin(address: [UInt8], into bytes: ByteBuilder) {
        invariant(address.isEmpty || address.count == 4 || address.count == 16, "an address of \(address.count) bytes")
        bytes.removeAll()
        bytes.append(littleEndian: UInt8(address.count))
        for byte in address { bytes.append(littleEndian: byte) }
        bytes.append(littleEndian: UInt8(0))
    }

    /// Adds an identity.
    ///
    /// - Parameter addressByteCount: the size of the address that was passed to `begin`.
    /// - Returns: false if there would be too many identities, or the encoding would be too long.
    package static func add(scheme: [UInt8], id: [UInt8], addressByteCount: Int, to bytes: ByteBuilder) -> Bool {
        let countOffset = 1 + addressByteCount
        let count = bytes.bytes.byte(at: countOffset)
        let added = 3 + scheme.count + id.count
        guard Int(count) < countMax, scheme.count <= 255, id.count <= 65_535, bytes.count + added <= 65_535 else {
            return false
        }
        bytes.overwrite(at: countOffset, littleEndian: count + 1)
        bytes.append(littleEndian: UInt8(scheme.count))
        for byte in scheme { bytes.append(littleEndian: byte) }
        bytes.append(littleEndian: UInt16(id.count))
        for byte in id { bytes.append(littleEndian: byte) }
        return true
    }

    /// Iterates over encoded identities. Any input is safe.
    package struct Reader: ~Escapable {
        private var reader: ByteReader
        /// 4 or 16 bytes, or none.
        package let address: RawSpan
        private var remaining: UInt8

        @_lifetime(copy bytes)
        package init(_ bytes: RawSpan) throws(CommandError) {
            reader = ByteReader(bytes)
            guard bytes.byteCount > 0 else {
                address = bytes
                remaining = 0
                return
            }
            do throws(ByteReader.EndOfBytes) {
                let addressByteCount = try reader.integer(UInt8.self)
                address = try reader.bytes(Int(addressByteCount))
                remaining = try reader.integer()
            } catch {
                throw CommandError(.identities, offset: error.offset)
            }
        }

        /// One identity.
        package struct Identity: ~Escapable {
            package let scheme: RawSpan
            package let id: RawSpan

            @_lifetime(copy scheme, copy id)
            init(scheme: RawSpan, id: RawSpan) {
                self.scheme = scheme
                self.id = id
            }
        }

        /// The next identity; nil after the last.
        @_lifetime(self: copy self)
        @_lifetime(copy self)
        package mutating func next() throws(CommandError) -> Identity? {
            guard remaining > 0 else { return nil }
            remaining -= 1
            do throws(ByteReader.EndOfBytes) {
                let schemeByteCount = try reader.integer(UInt8.self)
                let scheme = try reader.bytes(Int(schemeByteCount))
                let idByteCount = try reader.integer(UInt16.self)
                let id = try reader.bytes(Int(idByteCount))
                return Identity(scheme: scheme, id: id)
            } catch {
                throw CommandError(.identities, offset: error.offset)
            }
        }
    }
}
