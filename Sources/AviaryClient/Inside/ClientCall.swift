internal import AviaryCommon
internal import CoreTypes
internal import ZooKeeperWire

/// A request, and who waits for its reply.
struct ClientCall: Sendable {
    var number: UInt64 = 0
    var operation: OpCode
    var body: [UInt8]
    /// It changes nothing, so it is sent again if a connection ends before its reply.
    var isRead = false
    /// How often it was sent.
    var sentCount = 0
    /// Called on the event loop, once; nil when nobody waits any more.
    var completion: (@Sendable (CallOutcome) -> Void)?

    /// The body of a request that has a path only.
    ///
    /// - Parameter watch: nil for requests that have no such field.
    static func body(_ path: String, watch: Bool?) -> [UInt8] {
        let bytes = ByteBuilder()
        bytes.append(pathRequest: path, watch: watch)
        return [UInt8](copying: bytes.bytes)
    }
}

/// What became of a request.
enum CallOutcome: Sendable {
    case reply(ErrorCode, ResultBody, zxid: Int64)
    /// It was sent, and may be done or not.
    case unknown
    /// It was not sent, and will not be: its time is over, or its task was cancelled.
    case givenUp
    /// It was not sent, since so many wait for a server already.
    case refused
    /// Connection after connection ended before its reply, perhaps because of it.
    case failed(connectionCount: Int)
    /// Its session is over, and it was not done.
    case sessionOver
    /// The client was closed.
    case closed
}
