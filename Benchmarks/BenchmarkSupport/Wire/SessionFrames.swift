/// Builds the frames that open and close a session, and other one-off requests.
enum SessionFrames {
    static let closeOperation: Int32 = -11
    static let syncOperation: Int32 = 9
    static let notificationXid: Int32 = -1
    static let pingXid: Int32 = -2
    static let authXid: Int32 = -4

    static var ping: [UInt8] { FrameBuilder(operation: 11, xid: pingXid).finished() }

    /// Returns a connect request that opens a new session or resumes `grant`.
    static func connect(timeoutMilliseconds: Int32, resuming grant: SessionGrant? = nil, after zxid: Int64 = 0)
        -> [UInt8]
    {
        var frame = FrameBuilder()
        frame.append(0 as Int32)
        frame.append(zxid)
        frame.append(timeoutMilliseconds)
        frame.append(grant?.session ?? 0)
        frame.append(buffer: grant?.password ?? [UInt8](repeating: 0, count: 16))
        frame.append(0 as UInt8)
        return frame.finished()
    }

    static func close(xid: Int32) -> [UInt8] {
        FrameBuilder(operation: closeOperation, xid: xid).finished()
    }

    /// A sync request whose xid the caller may patch. A sync covers the whole tree, regardless of its path.
    static var sync: [UInt8] {
        var frame = FrameBuilder(operation: syncOperation)
        frame.append(buffer: Array("/".utf8))
        return frame.finished()
    }

    /// Builds a one-off request without a template.
    static func request(_ operation: Operation, xid: Int32, path: String, value: [UInt8] = []) -> [UInt8] {
        var frame = FrameBuilder(operation: operation.rawValue, xid: xid)
        frame.appendBody(operation, path: ArraySlice(path.utf8), value: value[...])
        return frame.finished()
    }
}

/// The server's response to a connect request.
package struct SessionGrant: Sendable, Equatable {
    package var timeoutMilliseconds: Int32
    package var session: Int64
    var password: [UInt8]

    /// Decodes the response body, without its length prefix.
    package init(_ body: [UInt8]) throws {
        guard body.count == 36 || body.count == 37 else {
            throw BenchmarkError("the connect response has \(body.count) bytes; expected 36 or 37")
        }
        (timeoutMilliseconds, session) = (ReplyLayout.int32(body, 4), ReplyLayout.int64(body, 8))
        guard timeoutMilliseconds > 0, session != 0 else {
            throw BenchmarkError("the server refused to open a session")
        }
        password = Array(body[20..<36])
    }
}
