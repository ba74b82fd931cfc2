internal import CoreTypes
internal import Gateway
internal import Logging
internal import Login
internal import NIOCore
internal import TLS
internal import ZooKeeperWire

/// The result of verifying credentials.
enum LoginOutcome: Sendable {
    case user(UserFile.User)
    case sasl(SASLStep, any SASLExchange)
    case failed(LoginError)

    /// The user whose credentials were checked; nil if there is no such user, or the exchange is incomplete.
    var userName: String? {
        switch self {
        case .user(let user): user.name
        case .sasl(let step, _): step.name
        case .failed(let error): error.name
        }
    }
}

/// The authentication of one connection, with certificates, passwords and Kerberos tickets.
final class ConnectionLogin {
    let connection: Connection
    let server: ZooKeeperServer
    private var replies: LoginReplies { LoginReplies(connection) }
    private var gateway: WireGateway { server.gateway }
    /// The connection is in `AdmissionControl`'s list of unauthenticated connections.
    var isUnauthenticated = false
    private(set) var isEncrypted = false
    private(set) var isInHandshake = false
    private(set) var certificate: X509Certificate?
    private(set) var accounts: [Account] = []
    private var exchange: (any SASLExchange)?

    init(_ connection: Connection, _ server: ZooKeeperServer) { (self.connection, self.server) = (connection, server) }

    private var security: SecuritySettings { server.configuration.security }

    // MARK: TLS

    func take(_ event: TLSEvent) {
        gateway.noteTime()
        switch event {
        case .plain: break
        case .beginning:
            (isEncrypted, isInHandshake) = (true, true)
            _ = server.admissionControl.admit(self)
        case .established(let certificate):
            (isInHandshake, self.certificate) = (false, certificate)
            if let certificate, let reason = refusal(of: certificate) {
                return reject(reason, holder: certificate.holder)
            }
            gateway.statistics.handshakes += 1
            noteIdentities()
        case .refused(let reason, let holder):
            if connection.phase != .closed { gateway.statistics.failedHandshakes += 1 }
            reject("TLS: \(reason)", holder: holder)
        }
    }

    /// Adds the identity of a trusted certificate. Returns the reason if the certificate is refused, and otherwise nil.
    private func refusal(of certificate: X509Certificate) -> String? {
        let packed = ByteBuffer(bytes: connection.address.bytes)
        let host = (try? SocketAddress(packedIPAddress: packed, port: 0))?.ipAddress ?? ""
        if let keys = server.admissionControl.protection.clientKeys?.value, keys.settings.checksHost,
            !keys.finds(host: host, in: certificate)
        {
            return "certificate is not for the client's address" + certificate.remedy(forHost: host)
        }
        let field = security.certificateField
        let name = certificate.names(field).first ?? (field == .subject ? certificate.alternativeIdentity : nil)
        guard let name, become(.init("x509", name)) else {
            return
                """
                certificate has no \(security.certificateField.rawValue) to use as the client's identity \
                (aviary.x509Identity)
                """
        }
        return nil
    }

    /// Closes a connection that is refused, and counts and logs the refusal.
    func reject(_ reason: String, holder: String? = nil) {
        guard connection.phase != .closed else { return }
        gateway.statistics.rejectedConnections += 1
        gateway.endings.note(
            "client refused", reason, client: connection.endpoint + (holder.map { ", \($0)" } ?? ""), level: .warning)
        connection.close()
    }

    // MARK: Requests

    /// Handles an authentication request, or any request that arrives before a required authentication.
    func take(_ header: RequestHeader, body: RawSpan) {
        var reader = JuteReader(body)
        do throws(JuteError) {
            switch header.operation {
            case .auth:
                let packet = try AuthPacket(from: &reader)
                authenticate(header, scheme: [UInt8](copying: packet.scheme), [UInt8](copying: packet.credentials))
            case .sasl:
                guard let section = server.admissionControl.protection.jaas?.value, !section.isEmpty else {
                    noteFailure("sasl", LoginError("SASL is not configured: no JAAS file defines a user or a keytab"))
                    return replies.refuse(header, with: .unimplemented)
                }
                step(header, token: [UInt8](copying: try reader.string()), section)
            default:
                let schemes = security.requiredSchemes.joined(separator: " or ")
                noteFailure(schemes, LoginError("the client sent a request before the required authentication"))
                replies.refuse(header, with: .sessionClosedRequireSASLAuth)
            }
        } catch {
            connection.cutOff("truncated auth packet")
        }
    }

    private func authenticate(_ header: RequestHeader, scheme: [UInt8], _ credentials: [UInt8]) {
        if replies.takeReadSetting(scheme: scheme, credentials) { return accept(header) }
        let nameBytes = credentials.prefix { $0 != UInt8(ascii: ":") }
        let name = String(decoding: nameBytes, as: UTF8.self)
        // Many clients support only the `digest` scheme, so that scheme also authenticates the users of the users file.
        // Such a user gets a `user` identity but no `digest` identity, because a digest is a fast hash of the password
        // and is therefore easy to crack.
        if let users = server.admissionControl.protection.users?.value,
            scheme.elementsEqual("user".utf8) || scheme.elementsEqual("digest".utf8) && users[name] != nil
        {
            let password = Array(
                credentials.dropFirst(nameBytes.count + 1).prefix(GatewaySettings.loginFrameByteCountMax))
            let (control, known) = (server.admissionControl, users[name]?.name)
            guard control.mayAuthenticate(self, as: known), control.admit(self) else { return }
            if let user = users.recall(name, password: password) { return conclude(header, .user(user)) }
            let shortName = String(decoding: nameBytes.prefix(256), as: UTF8.self)
            return check(header, user: known) { () throws(LoginError) in
                .user(try users.verify(shortName, password: password))
            }
        }
        if server.authenticator.prove(scheme: scheme, credentials: credentials, to: &connection.identities) {
            if scheme.elementsEqual("digest".utf8), server.admissionControl.userNames.contains(name) {
                remember(.formerUser(name))
            }
            return accept(header)
        }
        noteFailure(
            String(decoding: scheme.prefix(64), as: UTF8.self),
            LoginError("the scheme is unknown or disabled, or the identity cannot be added"))
        replies.refuse(header, with: .authFailed)
    }

    private func step(_ header: RequestHeader, token: [UInt8], _ section: JAASSection) {
        guard token.count <= GatewaySettings.loginFrameByteCountMax else {
            return reject("a SASL token of \(token.count) bytes is too large")
        }
        guard server.admissionControl.admit(self) else { return }
        let exchange =
            self.exchange.take() ?? section.exchange(beginningWith: token, naming: security.kerberosNaming)
        check(header) { () throws(LoginError) in
            var exchange = exchange
            let step = try exchange.step(token)
            return .sasl(step, exchange)
        }
    }

    private func check(
        _ header: RequestHeader, user: String? = nil, _ work: @escaping @Sendable () throws(LoginError) -> LoginOutcome
    ) {
        replies.beginCheck()
        server.admissionControl.check(self, header, user: user) {
            do throws(LoginError) {
                return try work()
            } catch {
                return .failed(error)
            }
        }
    }

    /// Called when another thread has finished checking the connection's credentials. The requests that arrived after
    /// the authentication request are processed at the end of the event-loop iteration.
    func checked(_ header: RequestHeader, _ outcome: LoginOutcome) {
        replies.endCheck()
        // This applies to right credentials too, so that a refusal does not reveal them.
        guard server.admissionControl.mayAuthenticate(self, as: outcome.userName) else { return }
        if case .failed = outcome { server.admissionControl.noteFailure(of: self, as: outcome.userName) }
        guard connection.phase == .served else { return }
        conclude(header, outcome)
    }

    private func conclude(_ header: RequestHeader, _ outcome: LoginOutcome) {
        switch outcome {
        case .user(let user):
            guard become(.init("user", user.name), isSuper: user.isSuper) else {
                return replies.refuse(header, with: .authFailed)
            }
            remember(.user(user.name, isSuper: user.isSuper))
            server.audit?.note(login: connection, scheme: "user", user: user.name, hasSucceeded: true)
            accept(header)
        case .sasl(let step, let exchange):
            if let name = step.name {
                let isSuper = name == "super" && security.superPassword != nil && exchange is DigestMD5
                guard become(.init("sasl", name), isSuper: isSuper) else {
                    return replies.refuse(header, with: .authFailed)
                }
                if exchange is DigestMD5 { remember(.sasl(name)) }
                server.audit?.note(login: connection, scheme: "sasl", user: name, hasSucceeded: true)
                noteIdentities()
            } else {
                self.exchange = exchange
            }
            replies.answer(header, token: step.token)
        case .failed(let error):
            let isSASL = header.operation == .sasl
            noteFailure(isSASL ? "sasl" : "user", error)
            if isSASL, security.requiredSchemes.contains("sasl") {
                return replies.refuse(header, with: .sessionClosedRequireSASLAuth)
            }
            guard isSASL, security.keepsFailedSASLClients else { return replies.refuse(header, with: .authFailed) }
            noteIdentities()
            replies.answer(header, token: nil)
        }
    }

    // MARK: Outcomes

    /// - Returns: false if the connection already has the maximum number of identities.
    private func become(_ identity: ClientIdentities.Identity, isSuper: Bool = false) -> Bool {
        connection.identities.add(identity)
            && (!isSuper && !security.superUsers.contains(identity) || connection.identities.add(.init("super", "")))
    }

    private func remember(_ account: Account) { if !accounts.contains(account) { accounts.append(account) } }

    private func noteIdentities() {
        // If the configuration requires the `digest` scheme, a `user` identity also satisfies it: a user of the users
        // file can authenticate with a `digest` auth packet, and that password is verified.
        let schemes = security.requiredSchemes.flatMap { $0 == "digest" ? [$0, "user"] : [$0] }.map { Array($0.utf8) }
        if connection.identities.proven.contains(where: { schemes.contains($0.scheme) }) {
            connection.isLoginRequired = false
        }
        if !connection.isLoginRequired, exchange == nil { server.admissionControl.release(self) }
    }

    private func noteFailure(_ scheme: String, _ error: LoginError) {
        gateway.statistics.failedAuthentications += 1
        let name = error.name.map { String($0.prefix(200)) }
        gateway.endings.note(
            "authentication failed", error.description,
            client: "\(connection.endpoint), \(scheme)" + (name.map { ":\($0)" } ?? ""),
            level: .warning)
        if let name { server.audit?.note(login: connection, scheme: scheme, user: name, hasSucceeded: false) }
    }

    private func accept(_ header: RequestHeader) {
        noteIdentities()
        replies.accept(header)
    }
}
