internal import COpenSSL
internal import CoreTypes
internal import Logging
internal import Synchronization

/// Warns where Aviary, which accepts what ZooKeeper accepts, may be less strict than the system's OpenSSL policy.
///
/// The policy belongs to the process, so each warning is logged once, through the process's logging backend.
final class SystemPolicy: Sendable {
    static let shared = SystemPolicy()

    private static let securityBitsByLevel: [Int32] = [0, 80, 112, 128, 192, 256]
    private static let overriddenSettings = [
        "minprotocol", "maxprotocol", "cipherstring", "ciphersuites", "groups", "curves", "signaturealgorithms",
    ]
    private static let reportedCountMax = 1_000

    private let logger = Logger(label: "aviary.tls")
    private let level = min(max(Int(aviary_system_security_level()), 0), 5)
    private let reported = Mutex<Set<String>>([])

    private init() {
        let settings = PEMBlock.gather { aviary_system_settings($0, $1) }.blocks.filter { setting in
            Self.overriddenSettings.contains(String(setting.label.lowercased().split(separator: ".").last ?? ""))
        }
        guard let path = settings.first?.bytes else { return }
        logger.warning(
            "the system's OpenSSL settings do not apply to Aviary; restrict TLS with ssl.enabledProtocols and ssl.ciphersuites",
            metadata: [
                "file": "\(String(decoding: path, as: UTF8.self))",
                "settings": "\(settings.map(\.label).joined(separator: ","))",
            ])
    }

    /// Called for each certificate that is loaded or accepted.
    func note(_ certificate: X509Certificate, securityBits: Int32) {
        guard securityBits < Self.securityBitsByLevel[level] else { return }
        let holder = certificate.holder.printable()
        guard reported.withLock({ $0.count < Self.reportedCountMax && $0.insert(holder).inserted }) else { return }
        logger.warning(
            "accepting a certificate below the system's OpenSSL security level; reissue its chain with stronger keys and signatures",
            metadata: ["subject": "\(holder)", "security_bits": "\(securityBits)", "security_level": "\(level)"])
    }
}
