/// The state of a connection's input, apart from its bytes.
struct Intake {
    var cold = ColdRequests()
    var readAhead = ReadAhead()
    /// The full size of the large frame that has partly arrived; 0 if there is none.
    var expectedByteCount = 0
    var receivedByteCount = 0
    var watch = TransferWatch()
    /// The last turn in which input arrived while the connection waited.
    var lastTurn: UInt64?
    /// When the client last sent a request or read its replies, in nanoseconds of the monotonic clock.
    var lastContactAt: Int64 = 0
    /// Whether reads must see every previously acknowledged write.
    var readsAreLinearizable = false
    /// The client has its connect response, but the connection does not hold the session yet.
    var isAttaching = false
    var isReadHeld = false
    /// The client has shut down its output.
    var isEnded = false
    /// The socket has closed. The last requests then never wait, and get no replies.
    var isClosed = false
}
