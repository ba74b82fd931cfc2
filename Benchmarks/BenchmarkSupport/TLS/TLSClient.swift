internal import CBenchmark

/// The generator's side of TLS. It offers one version and one cipher, so that no server can choose a cheaper one.
///
/// The context never changes once it is made, and OpenSSL lets threads share such a one.
final class TLSClient: @unchecked Sendable, Equatable {
    private static let isLoaded = benchmark_tls_load() != 0

    private let context: OpaquePointer
    private let version: TLSVersion
    private let certificates: Certificates

    /// - Parameter directory: where the certificates are made.
    init(_ version: TLSVersion, directory: String) throws {
        guard Self.isLoaded else { throw BenchmarkError("TLS needs libssl.so.3: apt-get install openssl") }
        self.version = version
        certificates = try Certificates(directory: directory)
        let made = benchmark_tls_context_create(
            version.wireNumber, version.cipher, certificates.authorityPath, certificates.clientPath)
        guard let made else { throw BenchmarkError("OpenSSL: \(String(cString: benchmark_tls_failure()))") }
        context = made
    }

    deinit { benchmark_tls_context_free(context) }

    static func == (left: TLSClient, right: TLSClient) -> Bool { left === right }

    /// The lines of `zoo.cfg` with which a server serves this client.
    func serverConfiguration(port: UInt16) -> String {
        """
        secureClientPort=\(port)
        secureClientPortAddress=127.0.0.1
        ssl.keyStore.location=\(certificates.serverPath)
        ssl.trustStore.location=\(certificates.authorityPath)
        ssl.clientAuth=need
        ssl.enabledProtocols=\(version.name)
        ssl.ciphersuites=\(version.cipher)

        """
    }

    /// Shakes hands on a blocking socket.
    func connect(_ descriptor: Int32) throws -> Transport {
        guard let tls = benchmark_tls_connect(context, descriptor) else {
            throw BenchmarkError("handshake of \(version.name): \(String(cString: benchmark_tls_failure()))")
        }
        return Transport(descriptor: descriptor, tls: tls)
    }
}
