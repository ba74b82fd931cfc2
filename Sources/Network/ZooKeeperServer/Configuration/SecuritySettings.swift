package import Gateway
package import Login
package import TLS
package import ZnodeTree

/// The TLS, authentication and access settings of the configuration. `Protection` holds the contents of the files that
/// they name.
package struct SecuritySettings: Equatable, Sendable {
    /// The TLS-only client port.
    package var securePort: Int?
    /// The address of the TLS-only client port; nil to use the address of the plain port.
    package var secureAddress: String?
    /// Whether the plain port serves TLS, too.
    package var unifiesClientPort = false
    /// Nil unless a client port serves TLS.
    package var clientTLS: TLSSettings?
    package var peerTLS: TLSSettings?
    /// `sslQuorum`.
    package var dialsPeersWithTLS = false
    /// `portUnification`.
    package var unifiesPeerPort = false
    /// `quorum.auth.serverRequireSasl`: even servers on loopback need a secret or certificates.
    package var requiresPeerAuthentication = false

    /// The certificate field that becomes the client's `x509` identity.
    package var certificateField = X509Certificate.Field.subject
    package var digest = DigestSettings()
    package var jaasPath: String?
    package var jaasSection = "Server"
    package var kerberosNaming = Kerberos.Naming()
    package var usersPath: String?
    /// The identities that are exempt from all ACLs.
    package var superUsers: [ClientIdentities.Identity] = []
    /// The password of the SASL user `super`.
    package var superPassword: Password?
    /// If not empty, a client must authenticate with one of these schemes.
    package var requiredSchemes: [String] = []
    package var keepsFailedSASLClients = false

    package var aclSetting = ACLSetting.check
    package var closesRoot = false
    /// Whether every identity with all permissions on the root may send admin commands over the client port.
    package var rootOwnersAdminister = false
    /// Whether monitoring output includes paths that are not world-readable.
    package var showsAllNames = false
    /// `aviary.showZnodes`: the admin port has pages with the data of world-readable znodes.
    package var showsZnodes = false
    package var unauthenticatedCountMax = 1_024
    package var unauthenticatedPerAddressMax = 256
    /// The audit log's file; nil if audit lines go to the server log.
    package var auditPath: String?

    /// The key that sets `jaasPath`.
    package static let jaasKey = "java.security.auth.login.config"

    package init() {}

    /// Whether a client must authenticate. Allowing the `ip` scheme removes the requirement, because every connection
    /// has an `ip` identity from the start, as in ZooKeeper.
    package var requiresLogin: Bool { !requiredSchemes.isEmpty && !requiredSchemes.contains("ip") }
}

/// A string that must not appear in messages.
package struct Password: Equatable, Sendable, CustomReflectable {
    let text: String

    package init(text: String) { self.text = text }

    package var customMirror: Mirror { Mirror(self, children: []) }
}
