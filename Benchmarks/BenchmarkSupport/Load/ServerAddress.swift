/// A server's client port, and everything that a client needs to open a session there.
package struct ServerAddress: Sendable, Equatable, CustomStringConvertible {
    package let host: String
    package let port: UInt16
    /// The TLS client for this port, or nil for plaintext.
    package var tls: TLSClient?
    /// Each `user:password` that a session authenticates with.
    package var logins: [String] = []
    /// The timeout for connecting, and the default one for a reply.
    package var timeoutSeconds: UInt64 = 30
    /// How long a `Crowd` or a `PipelinedSession` waits without any reply.
    package var stallSeconds: UInt64 = 120
    /// Set before a measurement, so that it includes no name lookups.
    var resolved: Endpoint?

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    /// A port on the loopback interface.
    package init(port: UInt16) {
        self.init(host: "127.0.0.1", port: port)
        resolved = Endpoint(loopbackPort: port)
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    var timeoutMilliseconds: Int { Int(timeoutSeconds) * 1000 }

    func endpoint() throws -> Endpoint { try resolved ?? Endpoint.all(host: host, port: port)[0] }
}
