package import TLS

/// A port that serves HTTP or HTTPS.
package struct HTTPEndpoint: Sendable, Equatable {
    /// The address to listen on; nil to use the address of the client port.
    package var address: String?
    package var port: Int
    /// Nil for plain HTTP.
    package var tls: TLSSettings?
    /// Whether a port with TLS serves plain HTTP as well.
    package var allowsPlain = false
    /// Whether everything but the health probes is served only over loopback.
    package var servesOnlyProbesRemotely = false

    package init(address: String?, port: Int) {
        self.address = address
        self.port = port
    }
}

/// Removes the brackets around an IPv6 address, which Java accepts and the system's resolver does not.
package func hostWithoutBrackets(_ host: String) -> String {
    host.count > 2 && host.hasPrefix("[") && host.hasSuffix("]") ? String(host.dropFirst().dropLast()) : host
}
