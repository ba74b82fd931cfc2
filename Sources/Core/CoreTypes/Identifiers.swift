/// A replica's server ID, 1 to 254, as in `server.N=` and `myid`. 0 means none.
@usableFromInline
package struct ReplicaID: OrderedValue {
    @usableFromInline package var rawValue: UInt8

    @inlinable
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// No replica.
    @inlinable
    package static var none: ReplicaID { ReplicaID(rawValue: 0) }
}

/// A session ID. A client sends 0 to request a new session. The wire format is a signed long with the same bits.
@usableFromInline
package struct SessionID: OrderedValue {
    @usableFromInline package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// No session.
    @inlinable
    package static var none: SessionID { SessionID(rawValue: 0) }

    /// The ID as the signed long of the client protocol.
    @inlinable
    package var wireValue: Int64 { Int64(bitPattern: rawValue) }

    /// Creates an ID from the signed long of the client protocol.
    @inlinable
    package init(wireValue: Int64) { self.init(rawValue: UInt64(bitPattern: wireValue)) }
}

/// Identifies an attachment, the binding of a session to a connection. A replica never reuses an attachment ID.
///
/// The engine assigns the IDs. The upper 32 bits identify the process run, and the lower 32 bits count the attachments
/// of that run. 0 means none.
@usableFromInline
package struct AttachmentID: OrderedValue {
    @usableFromInline package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// No attachment.
    @inlinable
    package static var none: AttachmentID { AttachmentID(rawValue: 0) }
}

/// A random, permanent 128-bit identifier, used for a cluster, an incarnation of a data directory, or one use of a
/// segment file.
@usableFromInline
package struct Identifier128: Hashable, Sendable, CustomStringConvertible {
    @usableFromInline package var high: UInt64
    @usableFromInline package var low: UInt64

    @inlinable
    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// Generates a random identifier.
    @inlinable
    package init(using generator: inout some RandomNumberGenerator) {
        self.init(high: generator.next(), low: generator.next())
    }

    /// The all-zero value, which identifies nothing.
    @inlinable
    package static var none: Identifier128 { Identifier128(high: 0, low: 0) }

    /// 32 lower-case hexadecimal digits.
    @usableFromInline package var description: String { high.digits(16, radix: 16) + low.digits(16, radix: 16) }

    /// Parses the format of `description`. Returns nil for any other text.
    package init?(_ description: String) {
        guard description.utf8.count == 32,
            description.utf8.allSatisfy({ $0 != UInt8(ascii: "+") && $0 != UInt8(ascii: "-") }),
            let high = UInt64(description.prefix(16), radix: 16), let low = UInt64(description.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }
}

/// Identifies a cluster. Every peer frame, transaction log, store and snapshot carries this ID.
@usableFromInline
package struct ClusterID: Hashable, Sendable {
    @usableFromInline package var value: Identifier128

    @inlinable
    package init(_ value: Identifier128) { self.value = value }
}

/// Identifies the lifetime of one data directory. A replica that loses its disk returns with a new incarnation.
@usableFromInline
package struct Incarnation: Hashable, Sendable {
    @usableFromInline package var value: Identifier128

    @inlinable
    package init(_ value: Identifier128) { self.value = value }
}
