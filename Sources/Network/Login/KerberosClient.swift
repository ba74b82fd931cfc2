internal import CKerberos

/// The client's side of GSSAPI (RFC 4752), with mutual authentication and without a security layer.
// Sendable because only one thread uses it at a time: a connection starts no step before the previous one has returned.
package final class KerberosClient: SASLClient, @unchecked Sendable {
    private enum Awaited { case start, proof, offerOfLayers, acceptance }

    private let login = aviary_kerberos_new()
    private let server: String
    private var awaited = Awaited.start

    /// - Parameter server: the server's principal.
    package init(server: String) { self.server = server }

    deinit { aviary_kerberos_free(login) }

    package func respond(to challenge: [UInt8]) throws(LoginError) -> [UInt8]? {
        switch awaited {
        case .start:
            awaited = .proof
            do throws(LoginError) {
                return try output(aviary_kerberos_initiate(login, server, [0], 0))
            } catch {
                throw LoginError(
                    "\(error); check the server's principal \(server), and run kinit or set KRB5_CLIENT_KTNAME")
            }
        case .proof:
            guard !challenge.isEmpty else {
                throw LoginError("the server rejected the ticket for \(server); see its log")
            }
            awaited = .offerOfLayers
            return try output(aviary_kerberos_initiate(login, server, challenge, challenge.count))
        case .offerOfLayers:
            let layers = try output(aviary_kerberos_unwrap(login, challenge, challenge.count)).first ?? 0
            guard layers & Kerberos.noSecurityLayer != 0 else {
                throw LoginError("the server requires a SASL security layer, which is not supported: use TLS")
            }
            awaited = .acceptance
            return try output(aviary_kerberos_wrap(login, [Kerberos.noSecurityLayer, 0, 0, 0], 4))
        case .acceptance: return nil
        }
    }

    private func output(_ hasSucceeded: Bool) throws(LoginError) -> [UInt8] {
        try Kerberos.output(of: login, hasSucceeded)
    }
}
