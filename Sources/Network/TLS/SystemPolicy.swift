internal import COpenSSL
internal import CoreTypes
internal import Logging
internal import Synchronization

/// Warns where Aviary, which accepts what ZooKeeper accepts, is less strict than the system's OpenSSL policy.
///
/// The policy belongs to the process, so each warning is logged once, through the process's logging backend.
final class SystemPolicy: Sendable {
    static let shared = SystemPolicy()

    private static let securityBitsByLevel: [Int32] = [0, 80, 112, 128, 192, 256]
    /// The algorithms that `set_algorithms` always enables, each with all its names.
    private static let groups = ["x25519", "p-256 prime256v1 secp256r1", "p-384 secp384r1", "p-521 secp521r1"]
    private static let signatures =
        ["ed25519"]
        + [(256, 256), (384, 384), (512, 521)].flatMap { (hash: Int, curve: Int) in
            [
                "ecdsa+sha\(hash) ecdsa_secp\(curve)r1_sha\(hash)", "rsa+sha\(hash) rsa_pkcs1_sha\(hash)",
                "rsa_pss_rsae_sha\(hash) rsa-pss+sha\(hash) pss+sha\(hash)",
            ]
        }
    private static let reportedCountMax = 1_000

    private let logger = Logger(label: "aviary.tls")
    private let level = min(max(Int(aviary_system_security_level()), 0), 5)
    private let reported = Mutex<Set<String>>([])

    /// Called for each `aviary_context`.
    func note(context: OpaquePointer) {
        let settings = PEMBlock.gather { aviary_system_settings($0, $1) }.blocks
        let excluded =
            PEMBlock.gather { aviary_system_exclusions(context, $0, $1) }.blocks.map(\.label)
            + Self.missing(Self.groups, from: ["groups", "curves"], in: settings)
            + Self.missing(Self.signatures, from: ["signaturealgorithms"], in: settings)
        let list = excluded.joined(separator: ",")
        guard !excluded.isEmpty, isFirstReport(of: list) else { return }
        logger.warning(
            "enabling TLS algorithms that the system's openssl.cnf excludes; see ssl.enabledProtocols and ssl.ciphersuites",
            metadata: ["algorithms": "\(list)"])
    }

    /// The algorithms that the last setting with one of these keys does not list. A key may have a prefix and a dot.
    private static func missing(_ algorithms: [String], from keys: [Substring], in settings: [PEMBlock]) -> [String] {
        guard
            let setting = settings.last(where: { keys.contains($0.label.lowercased().split(separator: ".").last ?? "") }
            )
        else { return [] }
        let listed = String(decoding: setting.bytes, as: UTF8.self).lowercased().split(whereSeparator: ":/?* ".contains)
        return algorithms.compactMap { algorithm in
            let names = algorithm.split(separator: " ")
            let isDefault = listed.contains("default") && !names.contains { listed.contains("-" + $0) }
            return isDefault || names.contains(where: listed.contains) ? nil : String(names[0])
        }
    }

    private func isFirstReport(of subject: String) -> Bool {
        reported.withLock { $0.count < Self.reportedCountMax && $0.insert(subject).inserted }
    }

    /// Called for each certificate that is loaded or accepted.
    func note(_ certificate: X509Certificate, securityBits: Int32) {
        guard securityBits < Self.securityBitsByLevel[level] else { return }
        let holder = certificate.holder.printable()
        guard isFirstReport(of: holder) else { return }
        logger.warning(
            "accepting a certificate below the system's OpenSSL security level; reissue its chain with stronger keys and signatures",
            metadata: ["subject": "\(holder)", "security_bits": "\(securityBits)", "security_level": "\(level)"])
    }
}
