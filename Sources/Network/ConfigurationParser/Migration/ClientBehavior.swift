internal import CoreTypes
internal import Cryptography
internal import Gateway
internal import Login
internal import PosixIO
internal import TLS
internal import ZnodeTree
package import ZooKeeperServer

/// The effective settings that decide what clients may do, in a form that compares ZooKeeper with Aviary.
package struct ClientBehavior {
    /// Each is `name=value`. None reveals a secret.
    package let lines: [String]

    package init(lines: [String]) { self.lines = lines }

    package init(_ server: ServerConfiguration, enforcesQuotas: Bool) {
        let security = server.security
        let isLocal = server.clientEndpoints.allSatisfy {
            HostAddress($0.address)?.isLoopback ?? ($0.address == "localhost")
        }
        let superUsers = security.superUsers.map { String(decoding: $0.scheme + ":".utf8 + $0.id, as: UTF8.self) }
        let superDigest = security.digest.superIdentity.map { identity in
            let bytes = Array(identity.utf8)
            return "\(identity.prefix { $0 != ":" }) with checksum \(crc32c(bytes.span.bytes) & 0xFFFF)"
        }
        let values: KeyValuePairs<String, Any?> = [
            "clientPortAddress": isLocal ? "loopback" : "network",
            "clientPort": server.hasPlainPort ? server.clientPort : nil,
            "secureClientPort": security.securePort,
            "client.portUnification": security.unifiesClientPort,
            "ssl.clientAuth": security.clientTLS?.clientCertificate.rawValue,
            "minSessionTimeout": server.sessionTimeoutMilliseconds.lowerBound,
            "maxSessionTimeout": server.sessionTimeoutMilliseconds.upperBound,
            "maxClientCnxns": server.connectionsPerAddressMax,
            "maxCnxns": server.connectionCountMax,
            "jute.maxbuffer": server.frameByteCountMax,
            "enforceQuota": enforcesQuotas,
            "readonlymode.enabled": server.allowsReadOnlyMode,
            "reconfigEnabled": server.isReconfigurable,
            "skipACL": security.aclSetting == .check ? "no" : "yes",
            "enforce.auth.schemes": Self.list(security.requiredSchemes),
            SecuritySettings.jaasKey: security.jaasPath.map { _ in "set" },
            "allowSaslFailedClients": security.keepsFailedSASLClients,
            "kerberos.removeHostFromPrincipal": security.kerberosNaming.removesHost,
            "kerberos.removeRealmFromPrincipal": security.kerberosNaming.removesRealm,
            "superUser": Self.list(superUsers),
            "SASLAuthenticationProvider.superPassword": security.superPassword.map { _ in "set" },
            "DigestAuthenticationProvider.superDigest": superDigest,
            "DigestAuthenticationProvider.enabled": security.digest.isEnabled,
            "DigestAuthenticationProvider.digestAlg": security.digest.algorithm.rawValue,
            "aviary.x509Identity": security.certificateField.rawValue,
            "aviary.closedRoot": security.closesRoot,
        ]
        lines = values.map { "\($0.key)=\($0.value ?? "none")" }
    }

    private static func list(_ words: [String]) -> String? {
        words.isEmpty ? nil : words.sorted().joined(separator: ",")
    }

    package subscript(name: String) -> String? {
        lines.first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
    }

    /// Describes each setting that Aviary would change, given that these are ZooKeeper's.
    package func changes(in aviary: ClientBehavior) -> [String] {
        // A port that accepts TLS as well still serves the same clients.
        lines.filter { !aviary.lines.contains($0) && $0 != "client.portUnification=false" }.map { line in
            let name = String(line.prefix { $0 != "=" })
            let remedy = line == "clientPortAddress=network" ? "set clientPortAddress=0.0.0.0 in" : "correct"
            return
                "\(name) would change from \(self[name] ?? "") to \(aviary[name] ?? "none"); \(remedy) Aviary's zoo.cfg"
        }
    }
}
