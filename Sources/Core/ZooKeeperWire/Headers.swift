package import CoreTypes

/// The validated four-byte length prefix of a frame.
@usableFromInline
package enum FrameLength: Equatable, Sendable {
    /// A valid length: `byteCount` bytes follow.
    case body(byteCount: Int)
    /// A negative length. The rest of the stream cannot be parsed.
    case negative(Int32)
    /// A length above the limit. The frame is rejected before it is buffered.
    case tooLong(Int32)

    /// The size of the length prefix.
    @inlinable package static var byteCount: Int { 4 }

    /// - Parameter byteCountMax: `jute.maxbuffer`. A frame of exactly this size is accepted.
    @inlinable
    package init(_ wireValue: Int32, byteCountMax: Int) {
        if wireValue < 0 {
            self = .negative(wireValue)
        } else if Int(wireValue) > byteCountMax {
            self = .tooLong(wireValue)
        } else {
            self = .body(byteCount: Int(wireValue))
        }
    }
}

/// The header of every request except the connect request.
@usableFromInline
package struct RequestHeader: Equatable, Sendable {
    /// The client's request ID, which the reply echoes.
    @usableFromInline package var xid: Int32
    @usableFromInline package var operation: OpCode

    @inlinable package static var byteCount: Int { 8 }

    @inlinable
    package init(xid: Int32, operation: OpCode) {
        self.xid = xid
        self.operation = operation
    }

    @inlinable
    @inline(__always)
    package init(from reader: inout JuteReader) throws(JuteError) {
        xid = try reader.int32()
        operation = OpCode(rawValue: try reader.int32())
    }
}

/// The header of every watch event and of every reply except the connect response.
package struct ReplyHeader: Equatable, Sendable {
    /// The xid of the request, or `SpecialXid.notification`.
    package var xid: Int32
    /// For a write, its zxid. For a read, the last applied zxid. -1 for unimplemented operations and for events that
    /// setWatches triggers.
    package var zxid: Int64
    package var error: ErrorCode

    package static let byteCount = 16

    @inlinable
    package init(xid: Int32, zxid: Int64, error: ErrorCode = .ok) {
        self.xid = xid
        self.zxid = zxid
        self.error = error
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        xid = try reader.int32()
        zxid = try reader.int64()
        error = ErrorCode(rawValue: try reader.int32())
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: xid)
        builder.append(bigEndian: zxid)
        builder.append(bigEndian: error.rawValue)
    }
}

/// The header before each operation and each result of a multi. A final header terminates each list.
package struct MultiHeader: Equatable, Sendable {
    package var operation: OpCode
    /// True for the header that closes the list.
    package var isDone: Bool
    /// -1 in requests. In results, 0 for a successful operation, or the operation's error code if the multi failed.
    package var error: ErrorCode

    package static let byteCount = 9

    @inlinable
    package init(operation: OpCode, isDone: Bool = false, error: ErrorCode) {
        self.operation = operation
        self.isDone = isDone
        self.error = error
    }

    /// The header that closes a list.
    @inlinable
    package static var end: MultiHeader {
        MultiHeader(operation: .error, isDone: true, error: ErrorCode(rawValue: -1))
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        operation = OpCode(rawValue: try reader.int32())
        isDone = try reader.boolean()
        error = ErrorCode(rawValue: try reader.int32())
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: operation.rawValue)
        builder.append(juteBoolean: isDone)
        builder.append(bigEndian: error.rawValue)
    }
}

/// A watch notification. Its reply header has the xid `SpecialXid.notification`.
package struct WatcherEvent: ~Escapable {
    package var type: WatchEventType
    package var state: KeeperState
    package var path: RawSpan

    @_lifetime(copy path)
    package init(type: WatchEventType, state: KeeperState = .syncConnected, path: RawSpan) {
        self.type = type
        self.state = state
        self.path = path
    }

    /// The encoded size of an event whose path has `pathByteCount` bytes.
    package static func byteCount(pathByteCount: Int) -> Int { 12 + pathByteCount }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: type.rawValue)
        builder.append(bigEndian: state.rawValue)
        builder.append(juteString: path)
    }
}
