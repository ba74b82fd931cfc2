package import Logging
internal import Login
internal import PeerTransport
internal import TLS
import TypedText

/// The contents of the key, JAAS and user files that `SecuritySettings` names. They are loaded before the data
/// directory is touched, and reloaded when they change.
package struct Protection: Sendable {
    private(set) var clientKeys: WatchedFiles<TLSKeys>?
    private(set) var adminKeys: WatchedFiles<TLSKeys>?
    private(set) var metricsKeys: WatchedFiles<TLSKeys>?
    private(set) var peers: PeerTLS?
    private(set) var jaas: WatchedFiles<JAASSection>?
    private(set) var users: WatchedFiles<UserFile>?
    let handshakes = HandshakePacer()
    /// The logger for the audit log; nil if audit lines go to the server log.
    package var auditLogger: Logger?

    package init() {}

    /// - Throws: an error that names the unusable file and the cause.
    package init(_ configuration: ServerConfiguration) throws {
        let settings = configuration.security
        clientKeys = try settings.clientTLS.map(TLSKeys.load)
        adminKeys = try configuration.administration?.tls.map(TLSKeys.load)
        metricsKeys = try configuration.metrics.compactMap(\.tls).first.map(TLSKeys.load)
        peers = try settings.peerTLS.map {
            try PeerTLS($0, isDialled: settings.dialsPeersWithTLS, allowsPlain: settings.unifiesPeerPort)
        }
        users = try settings.usersPath.map(Self.loadUsers)
        guard let path = settings.jaasPath else { return }
        jaas = try Self.loadJAAS(path, settings)
        if jaas?.value.isEmpty == true, settings.requiredSchemes.contains("sasl") {
            throw LoginError(
                """
                \(path): SASL is required, but no section \(settings.jaasSection) defines a user or a keytab; \
                add one
                """)
        }
    }

    /// Warnings about files that were loaded but probably do not do what the operator expects.
    package var warnings: [String] { (jaas?.warnings ?? []) + (users?.warnings ?? []) }

    /// Seconds until the first of this server's certificates expires.
    var certificateSecondsLeft: Int64? { allKeys.compactMap(\.secondsLeft).min() }

    /// Seconds until the first CA in this server's trust stores and certificate chains expires.
    var authoritySecondsLeft: Int64? { allKeys.compactMap(\.authoritySecondsLeft).min() }

    private var allKeys: [TLSKeys] { [clientKeys, adminKeys, metricsKeys, peers?.keys].compactMap { $0?.value } }

    private static func text(_ bytes: [UInt8]?, of path: String) throws -> String {
        do { return try String(typed: bytes ?? []) } catch { throw TLSError("\(path): \(error)") }
    }

    private static func loadUsers(_ path: String) throws -> WatchedFiles<UserFile> {
        try WatchedFiles([path]) {
            try UserFile(parsing: text($0[path], of: path), file: path)
        } warnings: { file in
            guard file.users.isEmpty else { return [] }
            return ["\(path): no user can log in: the users file is empty; add a user with aviaryctl user add"]
        }
    }

    private static func loadJAAS(_ path: String, _ settings: SecuritySettings) throws -> WatchedFiles<JAASSection> {
        try WatchedFiles([path]) { files in
            var section = try JAASSection(named: settings.jaasSection, in: text(files[path], of: path), file: path)
            if let password = settings.superPassword { section.passwords["super"] = password.text }
            return section
        } warnings: { section in
            if section.isEmpty {
                return [
                    "\(path): SASL authentication is disabled: no section \(settings.jaasSection) defines a user or a "
                        + "keytab; add one, or remove \(SecuritySettings.jaasKey)"
                ]
            }
            return []
        }
    }
}
