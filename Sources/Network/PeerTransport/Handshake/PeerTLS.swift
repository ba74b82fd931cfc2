package import ReplicaEngine
package import TLS

/// The TLS settings for peer connections. On a TLS connection, certificates authenticate the replicas and the shared
/// secret is not used.
package struct PeerTLS: Sendable {
    package let keys: WatchedFiles<TLSKeys>
    /// Whether outgoing connections use TLS. Incoming TLS connections are accepted in either case.
    package let isDialled: Bool
    /// Whether peers may connect without TLS and authenticate with the shared secret.
    let allowsPlain: Bool

    /// Loads the key and certificate files.
    ///
    /// - Throws: `TLSError`.
    package init(_ settings: TLSSettings, isDialled: Bool, allowsPlain: Bool) throws {
        var settings = settings
        settings.clientCertificate = .need
        keys = try TLSKeys.load(settings)
        self.isDialled = isDialled
        self.allowsPlain = allowsPlain
    }

    private static let numberPrefix = "urn:aviary:server:"

    /// Checks that a trusted certificate belongs to `replica`. Returns nil if it does, and otherwise the reason for
    /// refusal. A certificate without a server ID must name one of `hosts`, unless host name verification is off:
    /// lacking a name does not make it valid for every server.
    ///
    /// - Parameter hosts: the known host names or addresses of that replica.
    package func refusal(of certificate: X509Certificate, as replica: ServerID, hosts: [String]) -> String? {
        let name = Self.numberPrefix + "\(replica.rawValue)"
        let numbers = certificate.names(.uri).filter { $0.hasPrefix(Self.numberPrefix) }
        if numbers.contains(name) { return nil }
        let start = "the certificate of \(certificate.holder) is not for server \(replica.rawValue)"
        if let other = numbers.first { return "\(start), but for \(other)" }
        let keys = keys.value
        if !keys.settings.checksHost || hosts.contains(where: { keys.finds(host: $0, in: certificate) }) { return nil }
        return hosts.first.map { "\(start): it names neither \($0) nor \(name)" + certificate.remedy(forHost: $0) }
            ?? "\(start): it does not name \(name), and this server knows no host name for that ID"
    }
}
