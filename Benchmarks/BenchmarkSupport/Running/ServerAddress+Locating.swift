import Glibc

extension ServerAddress {
    /// Returns a copy with the first of the host's addresses that accepts a connection, and validates its certificate.
    /// A server that is still starting gets three seconds.
    func located() throws -> ServerAddress {
        let endpoints = try Endpoint.all(host: host, port: port)
        let end = monotonicNanoseconds() + 3_000_000_000
        var candidate = self
        candidate.tls = nil
        var failures: [String] = []
        repeat {
            for endpoint in endpoints {
                try Interruption.check()
                candidate.resolved = endpoint
                switch Result(catching: { try Socket(connectingTo: candidate) }) {
                case .failure(let error): failures.append("\(error)")
                case .success(let socket):
                    try validateCertificate(on: socket)
                    candidate.tls = tls
                    return candidate
                }
            }
            usleep(100_000)
        } while monotonicNanoseconds() < end
        throw BenchmarkError(
            "cannot \(failures.distinct.joined(separator: ", or ")); start that server, or remove it from the list")
    }

    private func validateCertificate(on socket: Socket) throws {
        do {
            try tls?.validate(host: host, on: socket)
        } catch {
            throw BenchmarkError(
                "TLS handshake with \(self) failed", error, remedy: "check --tls, and that the port is secureClientPort"
            )
        }
    }
}
