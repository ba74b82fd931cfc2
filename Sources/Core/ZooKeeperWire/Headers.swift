package import CoreTypes

/// What the four bytes before a frame say.
@usableFromInline
package enum FrameLength: Equatable, Sendable {
    /// So many bytes follow.
    case body(byteCount: Int)
    /// Negative: nothing that follows can be made sense of.
    case negative(Int32)
    /// More than the limit: the frame is refused before it is buffered.
    case tooLong(Int32)

    /// Bytes of the length itself.
    @inlinable package static var byteCount: Int { 4 }

    /// - Parameter byteCountMax: `jute.maxbuffer`; a frame of exactly that many bytes is taken.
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

/// What opens every request but the first of a connection.
@usableFromInline
package struct RequestHeader: Equatable, Sendable {
    /// The client's number of the request, echoed in the reply.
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

/// What opens every reply and every watch event but the reply to the first frame of a connection.
package struct ReplyHeader: Equatable, Sendable {
    /// The xid of the request, or `SpecialXid.notification`.
    package var xid: Int32
    /// The zxid of a write; the last applied zxid for a read; -1 with unimplemented operations and setWatches' events.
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

/// What stands before each operation of a multi and each result of it, and closes both lists.
package struct MultiHeader: Equatable, Sendable {
    package var operation: OpCode
    /// True for the header that closes the list.
    package var isDone: Bool
    /// -1 in requests; in results 0, or the error of an error record.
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

/// What a client is told about a watched path; its reply header has the xid of notifications.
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

    /// Bytes of the record for a path of so many bytes.
    package static func byteCount(pathByteCount: Int) -> Int { 12 + pathByteCount }

    package func encode(into builder: ByteBuilder) {
        builder.append(bigEndian: type.rawValue)
        builder.append(bigEndian: state.rawValue)
        builder.append(juteString: path)
    }
}
