internal import CBenchmark
import TLS

/// The load generator's TLS client.
///
/// The context never changes after creation, and OpenSSL allows threads to share such a context.
package final class TLSClient: @unchecked Sendable, Equatable {
    private let context: OpaquePointer
    private let settings: TLSSettings

    package init(keyStore: String?, trustStore: String, revoked: String?) throws {
        settings = TLSSettings(keyStore: keyStore, trustStore: trustStore, password: nil, revoked: revoked)
        // This names the file and its fault, which OpenSSL does not.
        _ = try TLSKeys.load(settings)
        guard let made = benchmark_tls_context_create(trustStore, keyStore) else {
            throw BenchmarkError("cannot use \(trustStore): \(Self.failure); convert the TLS files to PEM")
        }
        context = made
    }

    /// Offers one version and one cipher, so that no server in a comparison can choose a cheaper one.
    convenience init(_ version: TLSVersion, _ certificates: Certificates) throws {
        try self.init(keyStore: certificates.clientPath, trustStore: certificates.caPath, revoked: nil)
        guard benchmark_tls_context_restrict(context, version.wireNumber, version.cipher) else {
            throw BenchmarkError("cannot offer \(version.name): \(Self.failure); choose another --tls-version")
        }
    }

    deinit { benchmark_tls_context_free(context) }

    package static func == (left: TLSClient, right: TLSClient) -> Bool { left === right }

    private static var failure: String { String(cString: benchmark_tls_failure()) }

    /// Uses up a new connection to validate the server's certificate as aviaryctl does, which includes revocations.
    func validate(host: String, on socket: Socket) throws {
        var buffer = [UInt8](repeating: 0, count: 16384)
        _ = try BlockingTLSClient(settings, host: host, write: socket.sendAll) {
            let count = try socket.receive(into: &buffer, buffer.indices)
            return Array(buffer[..<count])
        }
    }

    /// Performs the TLS handshake on a blocking socket, and checks the certificate's chain and host.
    func connect(_ descriptor: Int32, host: String) throws -> Transport {
        let name = host.hasSuffix(".") ? String(host.dropLast()) : host
        guard let tls = benchmark_tls_connect(context, descriptor, name) else {
            throw BenchmarkError("TLS handshake failed: \(Self.failure)")
        }
        return Transport(descriptor: descriptor, tls: tls)
    }
}
