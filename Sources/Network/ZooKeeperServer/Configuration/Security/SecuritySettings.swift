import Gateway
internal import Login
internal import TLS
package import ZnodeTree

/// The TLS, authentication and access settings of the configuration. `Protection` holds the contents of the files that
/// they name.
package struct SecuritySettings: Equatable, Sendable {
    /// The TLS-only client port.
    package var securePort: Int?
    /// The address of the TLS-only client port; nil to use the address of the plain port.
    package var secureAddress: String?
    /// Whether the plain port serves TLS, too.
    var unifiesClientPort = false
    /// Nil unless a client port serves TLS.
    var clientTLS: TLSSettings?
    var peerTLS: TLSSettings?
    /// `sslQuorum`.
    package var dialsPeersWithTLS = false
    /// `portUnification`.
    var unifiesPeerPort = false
    /// `quorum.auth.serverRequireSasl`: even servers on loopback need a secret or certificates.
    package var requiresPeerAuthentication = false

    /// The certificate field that becomes the client's `x509` identity.
    var certificateField = X509Certificate.Field.subject
    var digest = DigestSettings()
    var jaasPath: String?
    var jaasSection = "Server"
    var kerberosNaming = Kerberos.Naming()
    var usersPath: String?
    /// The identities that are exempt from all ACLs.
    var superUsers: [ClientIdentities.Identity] = []
    /// The password of the SASL user `super`.
    var superPassword: Password?
    /// If not empty, a client must authenticate with one of these schemes.
    var requiredSchemes: [String] = []
    var keepsFailedSASLClients = false

    package var aclSetting = ACLSetting.check
    var closesRoot = false
    /// Whether every identity with all permissions on the root may send admin commands over the client port.
    var rootOwnersAdminister = false
    /// Whether monitoring output includes paths that are not world-readable.
    var showsAllNames = false
    var unauthenticatedCountMax = 1_024
    var unauthenticatedPerAddressMax = 256
    /// The audit log's file; nil if audit lines go to the server log.
    package var auditPath: String?

    /// Whether a client must authenticate. Allowing the `ip` scheme removes the requirement, because every connection
    /// has an `ip` identity from the start, as in ZooKeeper.
    var requiresLogin: Bool { !requiredSchemes.isEmpty && !requiredSchemes.contains("ip") }
}

/// A string that must not appear in messages.
struct Password: Equatable, Sendable, CustomReflectable {
    let text: String

    var customMirror: Mirror { Mirror(self, children: []) }
}
