package import ReplicaEngine
package import TLS

/// How replicas use TLS with each other. Within it the certificates say who is who, and the secret has no part.
package struct PeerTLS: Sendable {
    package let keys: WatchedFiles<TLSKeys>
    /// Whether this replica speaks TLS where it dials; it answers it in any case.
    package let isDialled: Bool
    /// Whether others may connect without, and prove the secret.
    let allowsPlain: Bool

    /// Reads the files.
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

    /// Why the holder of a trusted certificate is not the replica that it says it is; nil if it is. What is missing never
    /// stands for "any".
    ///
    /// - Parameter hosts: where that replica is known to be.
    package func refusal(of certificate: ShownCertificate, as replica: ServerID, hosts: [String]) -> String? {
        let name = Self.numberPrefix + "\(replica.rawValue)"
        let numbers = certificate.names(.uri).filter { $0.hasPrefix(Self.numberPrefix) }
        if numbers.contains(name) { return nil }
        let start = "the certificate of \(certificate.holder) is not for server \(replica.rawValue)"
        if let other = numbers.first { return "\(start), but for \(other)" }
        let keys = keys.value
        if !keys.settings.checksHost || hosts.contains(where: { keys.finds(host: $0, in: certificate) }) { return nil }
        return hosts.first.map { "\(start): it names neither \($0) nor \(name)" }
            ?? "\(start): it does not name \(name), and no host of that server is known here"
    }
}
