package import CoreTypes

/// The first frame of a connection; it has no header.
package struct ConnectRequest: Equatable, Sendable {
    package var protocolVersion: Int32
    /// The highest zxid that the client has seen. A server that lags behind this zxid must not serve the client.
    package var lastZxidSeen: Int64
    /// The requested session timeout. The server clamps it to the configured range.
    package var timeoutMilliseconds: Int32
    /// 0 asks for a new session.
    package var session: SessionID
    /// Nil if the password is not 16 bytes long, in which case it matches no session.
    package var password: SessionPassword?
    /// Nil if the client is older than 3.4 and omitted the flag. The reply must then omit it too.
    package var isReadOnlyAllowed: Bool?

    /// Bytes of the frame's body with a 16-byte password and no read-only flag.
    package static let byteCountMin = 44
    /// The protocol version that asks for an admin connection instead of a session; see the article *Extensions*.
    package static let adminProtocolVersion: Int32 = 7_001

    package init(
        protocolVersion: Int32 = 0, lastZxidSeen: Int64 = 0, timeoutMilliseconds: Int32, session: SessionID = .none,
        password: SessionPassword? = .zero, isReadOnlyAllowed: Bool? = false
    ) {
        self.protocolVersion = protocolVersion
        self.lastZxidSeen = lastZxidSeen
        self.timeoutMilliseconds = timeoutMilliseconds
        self.session = session
        self.password = password
        self.isReadOnlyAllowed = isReadOnlyAllowed
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        protocolVersion = try reader.int32()
        lastZxidSeen = try reader.int64()
        timeoutMilliseconds = try reader.int32()
        session = SessionID(wireValue: try reader.int64())
        password = SessionPassword(try reader.string())
        isReadOnlyAllowed = reader.remaining > 0 ? try reader.boolean() : nil
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: protocolVersion)
        builder.append(bigEndian: lastZxidSeen)
        builder.append(bigEndian: timeoutMilliseconds)
        builder.append(bigEndian: session.wireValue)
        builder.append(bigEndian: Int32(SessionPassword.byteCount))
        (password ?? .zero).encode(into: builder)
        if let isReadOnlyAllowed { builder.append(juteBoolean: isReadOnlyAllowed) }
    }
}

/// The reply to the first frame. It has 36 bytes, or 37 if the client sent the read-only flag and the reply includes
/// it.
package struct ConnectResponse: Equatable, Sendable {
    package var protocolVersion: Int32
    /// The negotiated session timeout. 0 rejects the session.
    package var timeoutMilliseconds: Int32
    package var session: SessionID
    package var password: SessionPassword
    /// Nil when the request had no such flag.
    package var isReadOnly: Bool?

    package init(
        protocolVersion: Int32 = 0, timeoutMilliseconds: Int32, session: SessionID, password: SessionPassword,
        isReadOnly: Bool?
    ) {
        self.protocolVersion = protocolVersion
        self.timeoutMilliseconds = timeoutMilliseconds
        self.session = session
        self.password = password
        self.isReadOnly = isReadOnly
    }

    /// The reply to a wrong password or an expired session. The server closes the connection after sending it.
    package static func refused(isReadOnly: Bool?) -> ConnectResponse {
        ConnectResponse(timeoutMilliseconds: 0, session: .none, password: .zero, isReadOnly: isReadOnly)
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        protocolVersion = try reader.int32()
        timeoutMilliseconds = try reader.int32()
        session = SessionID(wireValue: try reader.int64())
        password = SessionPassword(try reader.string()) ?? .zero
        isReadOnly = reader.remaining > 0 ? try reader.boolean() : nil
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: protocolVersion)
        builder.append(bigEndian: timeoutMilliseconds)
        builder.append(bigEndian: session.wireValue)
        builder.append(bigEndian: Int32(SessionPassword.byteCount))
        password.encode(into: builder)
        if let isReadOnly { builder.append(juteBoolean: isReadOnly) }
    }
}

/// The 16-byte secret that a client presents to reconnect to its session.
package struct SessionPassword: Hashable, Sendable {
    package var high: UInt64
    package var low: UInt64

    package static let byteCount = 16

    @inlinable
    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// Generates a random password. The generator must be cryptographically secure.
    package init(using generator: inout some RandomNumberGenerator) {
        self.init(high: generator.next(), low: generator.next())
    }

    /// From 16 bytes; nil for any other count.
    package init?(_ bytes: RawSpan) {
        guard bytes.byteCount == SessionPassword.byteCount else { return nil }
        let high = unsafe bytes.unsafeLoadUnaligned(fromByteOffset: 0, as: UInt64.self)
        let low = unsafe bytes.unsafeLoadUnaligned(fromByteOffset: 8, as: UInt64.self)
        self.init(high: UInt64(bigEndian: high), low: UInt64(bigEndian: low))
    }

    /// The password that a new client sends and that a rejected client receives.
    @inlinable
    package static var zero: SessionPassword { SessionPassword(high: 0, low: 0) }

    /// Compares in constant time.
    package static func == (left: SessionPassword, right: SessionPassword) -> Bool {
        ((left.high ^ right.high) | (left.low ^ right.low)) == 0
    }

    /// Appends the 16 bytes without a length prefix.
    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: high)
        builder.append(bigEndian: low)
    }
}
