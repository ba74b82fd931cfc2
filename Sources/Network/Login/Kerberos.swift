internal import CKerberos

/// SASL authentication with GSSAPI (RFC 4752), without a security layer.
// Sendable because only one thread uses it at a time: a connection starts no step before the previous one has returned.
package final class Kerberos: SASLExchange, @unchecked Sendable {
    /// The server's Kerberos identity.
    package struct Service: Equatable, Sendable {
        var keytab: String
        var principal: String
    }

    /// Which parts of `name/host@REALM` form the identity in ACLs.
    package struct Naming: Equatable, Sendable {
        package var removesHost = false
        package var removesRealm = false

        package init() {}

        /// The ACL identity of a client's principal. `removesRealm` applies only to the server's own realm, because
        /// otherwise users of another realm could impersonate local ones.
        func name(of principal: String, at server: String) throws(LoginError) -> String {
            let halves = principal.unicodeScalars.split(separator: "@", omittingEmptySubsequences: false)
            guard halves.count == 2, halves[0].first ?? "/" != "/", !principal.unicodeScalars.contains("\\") else {
                throw LoginError("the principal is not name@REALM or name/host@REALM", name: principal)
            }
            let realm = "@" + String(halves[1])
            let name = String(removesHost ? halves[0].prefix { $0 != "/" } : halves[0])
            return removesRealm && server.hasSuffix(realm) ? name : name + realm
        }
    }

    private enum Awaited { case ticket, acknowledgement, choiceOfLayer }

    static let noSecurityLayer: UInt8 = 1

    private let login = aviary_kerberos_new()
    private let service: Service
    private let naming: Naming
    private var awaited = Awaited.ticket
    private var server = ""

    package init(_ service: Service, naming: Naming = Naming()) {
        self.service = service
        self.naming = naming
    }

    deinit { aviary_kerberos_free(login) }

    /// Finds the server's key in its keytab.
    func begin() throws(LoginError) {
        server = String(
            decoding: try output(aviary_kerberos_begin(login, service.keytab, service.principal)), as: UTF8.self)
    }

    package func step(_ token: [UInt8]) throws(LoginError) -> SASLStep {
        switch awaited {
        case .ticket:
            guard !token.isEmpty else { throw LoginError("the client uses a SASL mechanism other than GSSAPI") }
            try begin()
            let answer = try output(aviary_kerberos_accept(login, token, token.count))
            awaited = .acknowledgement
            return answer.isEmpty ? try step([]) : SASLStep(token: answer)
        case .acknowledgement:
            awaited = .choiceOfLayer
            return SASLStep(token: try output(aviary_kerberos_wrap(login, [Self.noSecurityLayer, 0, 0, 0], 4)))
        case .choiceOfLayer:
            // An authorization ID follows the chosen layer. It is ignored: the identity always comes from the ticket.
            guard try output(aviary_kerberos_unwrap(login, token, token.count)).first == Self.noSecurityLayer else {
                throw LoginError("the client requests a SASL security layer, which is not supported: use TLS")
            }
            let principal = String(validating: try output(aviary_kerberos_client(login)), as: UTF8.self) ?? ""
            return SASLStep(name: try naming.name(of: principal, at: server))
        }
    }

    private func output(_ hasSucceeded: Bool) throws(LoginError) -> [UInt8] { try Self.output(of: login, hasSucceeded) }

    /// Returns the output of the last call to `CKerberos`, or throws its error message.
    static func output(of login: OpaquePointer, _ hasSucceeded: Bool) throws(LoginError) -> [UInt8] {
        var count = 0
        let start = aviary_kerberos_output(login, &count)
        let bytes = Array(UnsafeBufferPointer(start: start, count: count))
        guard hasSucceeded else { throw LoginError("Kerberos: " + String(decoding: bytes.prefix(300), as: UTF8.self)) }
        return bytes
    }
}
