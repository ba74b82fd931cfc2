package import CoreTypes
package import ZooKeeperWire

/// The replicated state of one session.
package struct Session: Equatable, Sendable {
    package var id: SessionID
    package var password: SessionPassword
    /// The session may expire after this long without contact from its client. 0 for the session of an embedding
    /// process (`isHidden`), which never times out.
    package var timeoutMilliseconds: UInt32
    /// The replica to which the client is connected.
    package var replica: ReplicaID
    /// Whether the session belongs to an embedding process. Such a session ends with the process and never times out.
    package var isHidden = false
    /// The attachment that holds the session. Only commands from this attachment are executed.
    package var attachment: AttachmentID
    /// The sequence number that the next command must have. It is 1 after attaching.
    package var nextSequence: UInt64 = 1

    /// The payload size of a session row.
    static let rowByteCount = 40
}

extension Session {
    /// Appends the payload of the session's row.
    func encode(into builder: ByteBuilder) {
        builder.append(littleEndian: replica.rawValue)
        builder.append(littleEndian: UInt8(isHidden ? 1 : 0))
        builder.append(littleEndian: UInt16(0))
        builder.append(littleEndian: timeoutMilliseconds)
        builder.append(bigEndian: password.high)
        builder.append(bigEndian: password.low)
        builder.append(littleEndian: attachment.rawValue)
        builder.append(littleEndian: nextSequence)
    }

    /// Decodes the payload of a row. Returns nil if it is malformed.
    init?(id: SessionID, payload: RawSpan) {
        guard payload.byteCount == Session.rowByteCount else { return nil }
        var reader = ByteReader(payload)
        guard let replica = try? reader.integer(UInt8.self), let flags = try? reader.integer(UInt8.self), flags <= 1,
            (try? reader.integer(UInt16.self)) != nil, let timeout = try? reader.integer(UInt32.self),
            let password = try? reader.password(), let attachment = try? reader.integer(UInt64.self),
            let nextSequence = try? reader.integer(UInt64.self)
        else { return nil }
        self.init(
            id: id, password: password, timeoutMilliseconds: timeout, replica: ReplicaID(rawValue: replica),
            isHidden: flags == 1, attachment: AttachmentID(rawValue: attachment), nextSequence: nextSequence)
    }
}
