internal import Login
internal import TLS
package import ZnodeTree

/// Who gets in, and how, as a configuration says it. `Protection` has what the files hold.
package struct SecuritySettings: Equatable, Sendable {
    /// The port that serves TLS alone.
    package var securePort: Int?
    /// Nil: the address of the plain port.
    package var secureAddress: String?
    /// Whether the plain port serves TLS, too.
    var unifiesClientPort = false
    /// Nil unless one of the two does.
    var clientTLS: TLSSettings?
    var peerTLS: TLSSettings?
    /// `sslQuorum`.
    package var dialsPeersWithTLS = false
    /// `portUnification`.
    var unifiesPeerPort = false
    /// `quorum.auth.serverRequireSasl`: even servers on loopback need a secret or certificates.
    package var requiresPeerAuthentication = false

    /// What of a certificate is its holder's `x509` identity.
    var certificateField = ShownCertificate.Field.subject
    var digest = DigestSettings()
    var jaasPath: String?
    var jaasSection = "Server"
    var kerberosNaming = Kerberos.Naming()
    var usersPath: String?
    /// Whom access lists do not bind.
    var superUsers: [ClientIdentities.Identity] = []
    /// Of the SASL user `super`.
    var superPassword: Password?
    /// If there are any, a client is served only with an identity of one of them.
    var requiredSchemes: [String] = []
    var keepsFailedSASLClients = false

    package var aclSetting = ACLSetting.check
    var closesRoot = false
    /// Whether monitoring names paths that not everybody may see.
    var showsAllNames = false
    var strangerCountMax = 1_024
    var strangersPerAddressMax = 256
    /// Where the audit log goes; nil: with the other messages.
    package var auditPath: String?

    /// As in ZooKeeper every connection has an `ip` identity from the start.
    var requiresLogin: Bool { !requiredSchemes.isEmpty && !requiredSchemes.contains("ip") }
}

/// Text that must not get into messages.
struct Password: Equatable, Sendable, CustomReflectable {
    let text: String

    var customMirror: Mirror { Mirror(self, children: []) }
}
