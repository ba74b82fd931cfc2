package import Logging
internal import Login
internal import PeerTransport
internal import TLS

/// What the files hold that `SecuritySettings` names: read before anything else is touched, and again when they change.
package struct Protection: Sendable {
    private(set) var clientKeys: WatchedFiles<TLSKeys>?
    private(set) var peers: PeerTLS?
    private(set) var jaas: WatchedFiles<JAASSection>?
    private(set) var users: WatchedFiles<UserFile>?
    /// Takes the audit log, if that does not go with the other messages.
    package var auditLogger: Logger?

    package init() {}

    /// - Throws: which file cannot be used, and why.
    package init(_ settings: SecuritySettings) throws {
        clientKeys = try settings.clientTLS.map(TLSKeys.load)
        peers = try settings.peerTLS.map {
            try PeerTLS($0, isDialled: settings.dialsPeersWithTLS, allowsPlain: settings.unifiesPeerPort)
        }
        users = try settings.usersPath.map { path in
            try WatchedFiles([path]) {
                try UserFile(parsing: PropertiesText.characters(of: $0[path] ?? []), file: path)
            }
        }
        guard let path = settings.jaasPath else { return }
        jaas = try WatchedFiles([path]) { files in
            let text = PropertiesText.characters(of: files[path] ?? [])
            var section = try JAASSection(named: settings.jaasSection, in: text, file: path)
            if let password = settings.superPassword { section.passwords["super"] = password.text }
            return section
        }
        if jaas?.value.isEmpty == true, settings.requiredSchemes.contains("sasl") {
            throw LoginError(
                "\(path): SASL is required, and no section \(settings.jaasSection) names a user or a keytab")
        }
    }

    /// Until the first of this server's certificates expires.
    var certificateSecondsLeft: Int64? { [clientKeys?.value.secondsLeft, peers?.secondsLeft].compactMap { $0 }.min() }
}
