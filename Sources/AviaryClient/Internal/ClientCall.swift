internal import AviaryCommon
internal import CoreTypes
internal import ZooKeeperWire

/// A request and the callback for its reply.
struct ClientCall: Sendable {
    var number: UInt64 = 0
    var operation: OpCode
    var body: [UInt8]
    /// Whether the request changes nothing, so that it can be resent after a lost connection.
    var isRead = false
    /// The number of times that the request has been sent.
    var sentCount = 0
    /// Whether a request for the server's extensions was sent in place of this request, which follows its reply.
    var awaitsProbe = false
    /// Called once, on the event loop. Nil if the caller has stopped waiting.
    var completion: (@Sendable (CallOutcome) -> Void)?

    /// Encodes the body of a request that consists of a path and an optional watch flag.
    ///
    /// - Parameter watch: nil for requests that have no watch flag.
    static func body(_ path: String, watch: Bool?) -> [UInt8] {
        let bytes = ByteBuilder()
        bytes.append(pathRequest: path, watch: watch)
        return [UInt8](copying: bytes.bytes)
    }
}

/// The outcome of a request.
enum CallOutcome: Sendable {
    case reply(ErrorCode, ResultBody, zxid: Int64)
    /// The request was sent, and may or may not be applied.
    case unknown
    /// The request timed out or was cancelled, and has no effect. It is a read or was never sent.
    case givenUp
    /// The request was not sent, because too many requests are waiting for a connection.
    case refused
    /// Several connections in a row were lost before the reply, possibly because of this request.
    case failed(connectionCount: Int)
    /// The request was not applied, because the session has ended.
    case sessionOver
    /// The request was not sent, because SASL authentication failed for the given reason.
    case unauthenticated(String)
    /// The client was closed.
    case closed

    /// Whether the server lacks the operation.
    var isUnsupported: Bool { if case .reply(.unimplemented, _, _) = self { true } else { false } }
}
