import CoreTypes
import FoundationEssentials
import Login
import PosixIO
import TLS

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

    private static let day: Int64 = 86_400

    private let signer: CertificateAuthority
    private let now = WallClock.now.rawValue / 1_000

    /// Reads it, or makes and writes it.
    init(_ file: SecretFile, mayBeNew: Bool) throws {
        if try file.read() == nil {
            guard mayBeNew else { throw file.failure("it is missing beside ca.pem: put it back, or name a new folder") }
            // Two authorities are trusted side by side while one takes the place of the other.
            let made = try CertificateAuthority.make(
                commonName: "Aviary authority \(randomSecret().prefix(8))",
                validity: (now - Self.day)...(now + 20 * 365 * Self.day))
            try file.write(made.key + made.certificate)
        }
        guard let signer = CertificateAuthority(pem: try file.read() ?? ""), signer.expirySeconds > now else {
            throw file.failure("it must hold a key and then its certificate, which has not expired", status: 65)
        }
        self.signer = signer
    }

    var certificateText: String { signer.certificateText }

    /// A new key and its certificate as PEM, and when that ends. It began yesterday: clocks differ.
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
