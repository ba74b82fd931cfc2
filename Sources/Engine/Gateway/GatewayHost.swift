package import CoreTypes
package import ReplicaEngine
package import ZnodeTree
package import ZooKeeperWire

/// What a `WireGateway` needs from its surroundings: the server's event loop, or the simulator.
///
/// Every callback must run on the gateway's thread, and never within the call that requested it.
package protocol GatewayHost: AnyObject {
    /// The monotonic clock.
    var nanoseconds: Int64 { get }

    /// Requests a call of `WireGateway.endTurn` after the input of all sockets that are ready has been delivered.
    func scheduleTurnEnd()

    /// Requests a call of `WireGateway.poll` together with the next input from the sockets. The gateway waits for that call
    /// before its next request.
    func schedulePoll()

    func schedule(atNanoseconds time: Int64, _ body: @escaping () -> Void)

    /// Called before the gateway writes to this many sockets. The host may collect those writes until `didWrite`.
    func willWrite(toSocketCount count: Int)
    func didWrite()

    /// Converts the bytes of a large reply to the form that the sockets send without a copy. Any thread may call it.
    var makeBlock: @Sendable (RawSpan) -> any OutputBlock { get }

    /// From a secure source.
    func randomNumber() -> UInt64

    /// Why the server accepts no session, although its replica could; nil if it does.
    var closedReason: String? { get }

    /// Whether the audit log has no capacity for the records of further writes.
    var isAuditBehind: Bool { get }

    /// The name of an identity that is safe to show.
    func displayName(of identity: ClientIdentities.Identity) -> [UInt8]

    /// A short, collision-resistant hash.
    func digest(of bytes: [UInt8]) -> [UInt8]

    /// Appends the reply to the `administer` extension.
    func administer(_ body: RawSpan, from connection: Connection, into bytes: ByteBuilder) throws -> ErrorCode

    /// Converts a `reconfig` request to a command.
    func reconfiguration(_ body: RawSpan, identities: RawSpan) throws(ServerChangeRefusal) -> SetServersBody

    /// Called when the reply to a successful `reconfig` is in the connection's output.
    func reconfigured(by connection: Connection)

    /// Called once, after the connections were dropped.
    func engineStopped(_ reason: String)
}

/// The transport of one `Connection`. It is the only owner of the socket.
///
/// It reports to the connection with `receive`, `writabilityChanged`, `inputEnded` and `socketClosed`. Only the second and
/// the last may be called from within one of these methods.
package protocol ClientSocket: AnyObject {
    /// Sends bytes, and buffers those that the client does not take at once.
    ///
    /// - Returns: whether no earlier output was buffered.
    func write(_ bytes: RawSpan) -> Bool
    func write(_ blocks: [any OutputBlock]) -> Bool

    /// The buffered output.
    var unwrittenByteCount: Int { get }

    /// Continues reading after `Connection.mayRead` has returned false.
    func resumeReading()

    /// Closes the socket after its buffered output has been written.
    func finish()
    func close()

    /// Called for a connect request. Returns false if the socket has closed the connection instead of admitting it.
    func admitSession() -> Bool

    /// Handles an authentication request, or any request that precedes a required authentication.
    func authenticate(_ header: RequestHeader, body: RawSpan)
}

/// Output that was prepared by `GatewayHost.makeBlock`.
package protocol OutputBlock: Sendable {
    var byteCount: Int { get }
}

/// Where a client connects from.
package struct ClientAddress: Sendable {
    /// The IP address as 4 or 16 bytes, and as text. Both are empty if the connection has none.
    package let bytes: [UInt8]
    package let ip: String
    private let port: Int?

    package init(bytes: [UInt8] = [], ip: String = "", port: Int? = nil) {
        (self.bytes, self.ip, self.port) = (bytes, ip, port)
    }

    var host: String { ip.isEmpty ? "local" : ip }

    /// `address:port`, as ZooKeeper prints it.
    package var endpoint: String { port.map { "\(host):\($0)" } ?? host }
}
