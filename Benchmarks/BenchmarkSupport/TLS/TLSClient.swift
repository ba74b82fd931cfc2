internal import CBenchmark

/// The load generator's TLS client. It offers one version and one cipher, so that no server can choose a cheaper one.
///
/// The context never changes after creation, and OpenSSL allows threads to share such a context.
final class TLSClient: @unchecked Sendable, Equatable {
    private let context: OpaquePointer
    private let version: TLSVersion
    private let certificates: Certificates

    /// - Parameter directory: the directory in which to create the certificates.
    init(_ version: TLSVersion, directory: String) throws {
        self.version = version
        certificates = try Certificates(directory: directory)
        let made = benchmark_tls_context_create(
            version.wireNumber, version.cipher, certificates.caPath, certificates.clientPath)
        guard let made else {
            throw BenchmarkError("cannot create an OpenSSL context: \(String(cString: benchmark_tls_failure()))")
        }
        context = made
    }

    deinit { benchmark_tls_context_free(context) }

    static func == (left: TLSClient, right: TLSClient) -> Bool { left === right }

    /// Returns the `zoo.cfg` lines that let a server accept this client.
    func serverConfiguration(port: UInt16) -> String {
        """
        secureClientPort=\(port)
        secureClientPortAddress=127.0.0.1
        ssl.keyStore.location=\(certificates.serverPath)
        ssl.trustStore.location=\(certificates.caPath)
        ssl.clientAuth=need
        ssl.enabledProtocols=\(version.name)
        ssl.ciphersuites=\(version.cipher)

        """
    }

    /// Performs the TLS handshake on a blocking socket.
    func connect(_ descriptor: Int32) throws -> Transport {
        guard let tls = benchmark_tls_connect(context, descriptor) else {
            throw BenchmarkError("\(version.name) handshake failed: \(String(cString: benchmark_tls_failure()))")
        }
        return Transport(descriptor: descriptor, tls: tls)
    }
}
