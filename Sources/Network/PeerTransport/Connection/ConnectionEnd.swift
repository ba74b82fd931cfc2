import PeerWire

/// The reason why a connection ended.
enum ConnectionEnd: Equatable {
    /// The connection was never established.
    case refused(Refusal)
    /// The peer closed the connection, or its process ended.
    case closed
    /// A socket operation failed.
    case failed(String)
    /// A frame has an invalid length.
    case badLength(Int)
    case badChecksum
    case badBody(PeerWireError)
    /// The send queue overflowed, because the peer did not read.
    case queueFull(byteCount: Int)
    /// A newer connection from the same peer replaced this one.
    case replaced
    /// This replica closed the connection deliberately.
    case dropped(String)
    case stopped

    /// The category by which log lines are rate-limited.
    var kind: String {
        switch self {
        case .refused(let refusal): refusal.kind
        case .closed: "closed"
        case .failed: "failed"
        case .badLength: "bad length"
        case .badChecksum: "bad checksum"
        case .badBody: "bad body"
        case .queueFull: "queue full"
        case .replaced: "replaced"
        case .dropped: "dropped"
        case .stopped: "stopped"
        }
    }

    /// Whether the peer sent invalid data. Only a faulty replica, a faulty network or a foreign program does that.
    var isFault: Bool {
        switch self {
        case .badLength, .badChecksum, .badBody: true
        case .refused, .closed, .failed, .queueFull, .replaced, .dropped, .stopped: false
        }
    }
}

extension ConnectionEnd: CustomStringConvertible {
    var description: String {
        switch self {
        case .refused(let refusal): "\(refusal)"
        case .closed: "the peer closed the connection"
        case .failed(let reason): reason
        case .badLength(let byteCount): "a frame of \(byteCount) bytes is invalid"
        case .badChecksum: "frame checksum mismatch"
        case .badBody(let error): "malformed message: \(error)"
        case .queueFull(let byteCount): "the send queue is full (\(byteCount) bytes) because the peer is not reading"
        case .replaced: "replaced by a newer connection from the same peer"
        case .dropped(let reason): reason
        case .stopped: "the server is shutting down"
        }
    }
}
