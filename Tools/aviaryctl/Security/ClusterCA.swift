import CoreTypes
import FoundationEssentials
import Login
import PosixIO
import TLS

/// The CA that signs the certificates of one cluster and its clients.
struct ClusterCA {
    enum Holder {
        case server(Int, hosts: [String])
        case client(String)

        /// The certificate's common name. A server's name contains a space, so it cannot collide with a client's.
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

    private static let day: Int64 = 86_400

    private let signer: CertificateAuthority
    private let now = WallClock.now.rawValue / 1_000

    /// Loads the CA from a file. If the file is missing and `mayBeNew` is true, creates the CA first.
    init(_ file: SecretFile, mayBeNew: Bool) throws {
        if try file.read() == nil {
            guard mayBeNew else {
                throw file.failure("the CA key is missing, although ca.pem exists; restore it, or use a new folder")
            }
            // Give the CA a unique name, because the old and the new CA are both trusted during a CA rotation and must
            // be distinguishable.
            let made = try CertificateAuthority.make(
                commonName: "Aviary authority \(randomSecret().prefix(8))",
                validity: (now - Self.day)...(now + 20 * 365 * Self.day))
            try file.write(made.key + made.certificate)
        }
        guard let signer = CertificateAuthority(pem: try file.read() ?? ""), signer.expirySeconds > now else {
            throw file.failure("the file must contain a key followed by its unexpired certificate", status: 65)
        }
        self.signer = signer
    }

    var certificateText: String { signer.certificateText }

    /// Issues a key and certificate in PEM format, and returns them with the expiry time. Validity starts a day ago, to
    /// allow for clock skew.
    func issue(to holder: Holder, days: Int) throws -> (key: String, certificate: String, expiry: String) {
        var names: [CertificateAuthority.Name] = []
        if case .server(let number, let hosts) = holder {
            names = hosts.map { host in HostAddress(host).map { .address($0.bytes) } ?? .dns(host) }
            names.append(.uri("urn:aviary:server:\(number)"))
        }
        let end = min(now + Int64(days) * Self.day, signer.expirySeconds)
        let made = try signer.issue(
            commonName: holder.name, names: names, isServer: !names.isEmpty, validity: (now - Self.day)...end)
        return (made.key, made.certificate, Date(timeIntervalSince1970: Double(end)).ISO8601Format())
    }
}
