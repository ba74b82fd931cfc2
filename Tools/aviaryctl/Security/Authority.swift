import Crypto
import FoundationEssentials
import Login
import PosixIO
import SwiftASN1
import X509

/// A key that signs the certificates of one cluster and its clients.
struct Authority {
    enum Holder {
        case server(Int, hosts: [String])
        case client(String)

        /// That of a server has a blank, which no client's has.
        var name: String {
            switch self {
            case .server(let number, _): "server \(number)"
            case .client(let name): name
            }
        }

        var folder: String {
            switch self {
            case .server(let number, _): "server-\(number)"
            case .client(let name): "client-\(name)"
            }
        }
    }

    private static let day: TimeInterval = 86_400

    private let key: Certificate.PrivateKey
    private let certificate: Certificate

    /// Reads it, or makes and writes it.
    init(_ file: SecretFile, mayBeNew: Bool) throws {
        if let text = try file.read() {
            guard let blocks = try? PEMDocument.parseMultiple(pemString: text), blocks.count == 2,
                let key = try? Certificate.PrivateKey(pemDocument: blocks[0]),
                let certificate = try? Certificate(pemDocument: blocks[1]), certificate.publicKey == key.publicKey,
                certificate.notValidAfter > Date()
            else {
                throw file.failure("it must hold a key and then its certificate, which has not expired", status: 65)
            }
            (self.key, self.certificate) = (key, certificate)
            return
        }
        guard mayBeNew else { throw file.failure("it is missing beside ca.pem: put it back, or name a new folder") }
        let key = Certificate.PrivateKey(P256.Signing.PrivateKey())
        // Two authorities are trusted side by side while one takes the place of the other.
        let name = try DistinguishedName { CommonName("Aviary authority \(randomSecret().prefix(8))") }
        let extensions = try Certificate.Extensions {
            Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
            Critical(KeyUsage(keyCertSign: true, cRLSign: true))
            SubjectKeyIdentifier(hash: key.publicKey)
        }
        self.key = key
        certificate = try Certificate(
            version: .v3, serialNumber: Self.newNumber(), publicKey: key.publicKey, notValidBefore: Date() - Self.day,
            notValidAfter: Date() + 20 * 365 * Self.day, issuer: name, subject: name, extensions: extensions,
            issuerPrivateKey: key)
        try file.write(try key.serializeAsPEM().pemString + "\n" + certificateText)
    }

    /// The library's own have 21 bytes half of the time, one more than RFC 5280 and some tools allow.
    private static func newNumber() -> Certificate.SerialNumber {
        SymmetricKey(size: .bits128).withUnsafeBytes { .init(bytes: [1] + Array($0)) }
    }

    var certificateText: String {
        get throws { try certificate.serializeAsPEM().pemString + "\n" }
    }

    /// A new key and its certificate as PEM, and when that ends. It began yesterday: clocks differ.
    func issue(to holder: Holder, days: Int) throws -> (key: String, certificate: String, expiry: String) {
        let own = Certificate.PrivateKey(P256.Signing.PrivateKey())
        var (usages, names): ([ExtendedKeyUsage.Usage], [GeneralName]) = ([.clientAuth], [])
        if case .server(let number, let hosts) = holder {
            usages.append(.serverAuth)
            names = hosts.map { host in
                HostAddress(host).map { .ipAddress(.init(contentBytes: $0.bytes[...])) } ?? .dnsName(host)
            }
            names.append(.uniformResourceIdentifier("urn:aviary:server:\(number)"))
        }
        let (usage, signer) = (try ExtendedKeyUsage(usages), try certificate.extensions.subjectKeyIdentifier)
        let extensions = try Certificate.Extensions {
            Critical(BasicConstraints.notCertificateAuthority)
            Critical(KeyUsage(digitalSignature: true))
            usage
            SubjectKeyIdentifier(hash: own.publicKey)
            AuthorityKeyIdentifier(keyIdentifier: signer?.keyIdentifier)
            if !names.isEmpty { SubjectAlternativeNames(names) }
        }
        let end = min(Date() + Double(days) * Self.day, certificate.notValidAfter)
        let made = try Certificate(
            version: .v3, serialNumber: Self.newNumber(), publicKey: own.publicKey, notValidBefore: Date() - Self.day,
            notValidAfter: end,
            issuer: certificate.subject, subject: try DistinguishedName { CommonName(holder.name) },
            extensions: extensions,
            issuerPrivateKey: key)
        return (
            try own.serializeAsPEM().pemString + "\n", try made.serializeAsPEM().pemString + "\n", end.ISO8601Format()
        )
    }
}
