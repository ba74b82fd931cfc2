internal import CoreTypes
internal import Logging
internal import Login
internal import NIOCore
internal import PeerTransport
internal import ReplicaEngine
internal import TLS
internal import ZooKeeperWire

/// The authentication state of a connection.
struct LoginState {
    /// The connection lacks a required identity, so only authentication requests are answered.
    var isRequired: Bool
    /// The connection is in `AdmissionControl`'s list of unauthenticated connections.
    var isUnauthenticated = false
    var isEncrypted = false
    var isInHandshake = false
    /// Another thread is verifying the connection's credentials.
    var isBeingChecked = false
    var certificate: X509Certificate?
    var exchange: (any SASLExchange)?
}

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

/// Authentication with certificates, passwords and Kerberos tickets.
///
/// Invariant: a request is processed only after all earlier authentications have completed, so it is checked against
/// exactly those identities.
extension ClientConnection {
    private var security: SecuritySettings { server.configuration.security }

    // MARK: TLS

    func take(_ event: TLSEvent) {
        server.noteTime()
        switch event {
        case .plain: break
        case .beginning:
            // From now on, no read or write may bypass the TLS handler.
            descriptor = nil
            directWrite = context.flatMap { try? DirectWrite.install(in: $0.channel) }
            (login.isEncrypted, login.isInHandshake) = (true, true)
            _ = server.admissionControl.admit(self)
        case .established(let certificate):
            (login.isInHandshake, login.certificate) = (false, certificate)
            if let certificate, let reason = refusal(of: certificate) {
                return reject(reason, holder: certificate.holder)
            }
            server.statistics.handshakes += 1
            noteIdentities()
        case .refused(let reason, let holder):
            if machine.phase != .closed { server.statistics.failedHandshakes += 1 }
            reject("TLS: \(reason)", holder: holder)
        }
    }

    /// Adds the identity of a trusted certificate. Returns the reason if the certificate is refused, and otherwise nil.
    private func refusal(of certificate: X509Certificate) -> String? {
        let host =
            (try? SocketAddress(packedIPAddress: ByteBuffer(bytes: identities.address), port: 0))?.ipAddress ?? ""
        if let keys = server.admissionControl.protection.clientKeys?.value, keys.settings.checksHost,
            !keys.finds(host: host, in: certificate)
        {
            return "certificate is not for the client's address" + certificate.remedy(forHost: host)
        }
        guard let name = certificate.names(security.certificateField).first, become(.init("x509", name)) else {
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
        guard machine.phase != .closed else { return }
        server.statistics.rejectedConnections += 1
        server.endings.note(
            "client refused", reason, client: endpoint + (holder.map { ", \($0)" } ?? ""), level: .warning)
        closeChannel()
    }

    // MARK: Requests

    /// Handles an authentication request, or any request that arrives before a required authentication.
    func takeLogin(_ header: RequestHeader, body: RawSpan) {
        var reader = JuteReader(body)
        do throws(JuteError) {
            switch header.operation {
            case .auth:
                let packet = try AuthPacket(from: &reader)
                authenticate(header, scheme: [UInt8](copying: packet.scheme), [UInt8](copying: packet.credentials))
            case .sasl:
                guard let section = server.admissionControl.protection.jaas?.value, !section.isEmpty else {
                    noteFailure("sasl", LoginError("SASL is not configured: no JAAS file defines a user or a keytab"))
                    return refuse(header, with: .unimplemented)
                }
                step(header, token: [UInt8](copying: try reader.string()), section)
            default:
                let schemes = security.requiredSchemes.joined(separator: " or ")
                noteFailure(schemes, LoginError("the client sent a request before the required authentication"))
                refuse(header, with: .sessionClosedRequireSASLAuth)
            }
        } catch {
            cutOff("truncated auth packet")
        }
    }

    private func authenticate(_ header: RequestHeader, scheme: [UInt8], _ credentials: [UInt8]) {
        // The auth scheme `reads` sets the session's read consistency and adds no identity. The option uses an auth
        // packet because every client library can send one, and resends it after reconnecting.
        if scheme == ReadSetting.scheme, let reads = ReadSetting(credentials) {
            readsAreLinearizable = reads == .linearizable && engine.isClustered
            machine.readsAreLinearizable = readsAreLinearizable
            return accept(header)
        }
        let nameBytes = credentials.prefix { $0 != UInt8(ascii: ":") }
        let name = String(decoding: nameBytes, as: UTF8.self)
        // Many clients support only the `digest` scheme, so that scheme also authenticates the users of the users file.
        // Such a user gets a `user` identity but no `digest` identity, because a digest is a fast hash of the password
        // and is therefore easy to crack.
        if let users = server.admissionControl.protection.users?.value,
            scheme.elementsEqual("user".utf8) || scheme.elementsEqual("digest".utf8) && users[name] != nil
        {
            let password = Array(credentials.dropFirst(nameBytes.count + 1).prefix(Self.loginFrameByteCountMax))
            let (control, known) = (server.admissionControl, users[name]?.name)
            guard control.mayAuthenticate(self, as: known), control.admit(self) else { return }
            if let user = users.recall(name, password: password) { return conclude(header, .user(user)) }
            let shortName = String(decoding: nameBytes.prefix(256), as: UTF8.self)
            return check(header, user: known) { () throws(LoginError) in
                .user(try users.verify(shortName, password: password))
            }
        }
        if server.authenticator.prove(scheme: scheme, credentials: credentials, to: &identities) {
            return accept(header)
        }
        noteFailure(
            String(decoding: scheme.prefix(64), as: UTF8.self),
            LoginError("the scheme is unknown or disabled, or the identity cannot be added"))
        refuse(header, with: .authFailed)
    }

    /// The size limit for the frames of a client that has yet to authenticate. It is large enough for a Kerberos ticket
    /// that lists many groups.
    static let loginFrameByteCountMax = 65_536

    private func step(_ header: RequestHeader, token: [UInt8], _ section: JAASSection) {
        guard token.count <= Self.loginFrameByteCountMax else {
            return reject("a SASL token of \(token.count) bytes is too large")
        }
        guard server.admissionControl.admit(self) else { return }
        let exchange = login.exchange.take() ?? section.exchange(beginningWith: token, naming: security.kerberosNaming)
        check(header) { () throws(LoginError) in
            var exchange = exchange
            let step = try exchange.step(token)
            return .sasl(step, exchange)
        }
    }

    private func check(
        _ header: RequestHeader, user: String? = nil, _ work: @escaping @Sendable () throws(LoginError) -> LoginOutcome
    ) {
        login.isBeingChecked = true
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
        login.isBeingChecked = false
        // This applies to right credentials too, so that a refusal does not reveal them.
        guard server.admissionControl.mayAuthenticate(self, as: outcome.userName) else { return }
        if case .failed = outcome { server.admissionControl.noteFailure(of: self, as: outcome.userName) }
        guard machine.phase == .served else { return }
        conclude(header, outcome)
        server.noteInput(of: self)
    }

    private func conclude(_ header: RequestHeader, _ outcome: LoginOutcome) {
        switch outcome {
        case .user(let user):
            guard become(.init("user", user.name), isSuper: user.isSuper) else {
                return refuse(header, with: .authFailed)
            }
            server.audit?.note(login: self, scheme: "user", user: user.name, hasSucceeded: true)
            accept(header)
        case .sasl(let step, let exchange):
            if let name = step.name {
                let isSuper = name == "super" && security.superPassword != nil && exchange is DigestMD5
                guard become(.init("sasl", name), isSuper: isSuper) else { return refuse(header, with: .authFailed) }
                server.audit?.note(login: self, scheme: "sasl", user: name, hasSucceeded: true)
                noteIdentities()
            } else {
                login.exchange = exchange
            }
            answer(header, token: step.token)
        case .failed(let error):
            let isSASL = header.operation == .sasl
            noteFailure(isSASL ? "sasl" : "user", error)
            if isSASL, security.requiredSchemes.contains("sasl") {
                return refuse(header, with: .sessionClosedRequireSASLAuth)
            }
            guard isSASL, security.keepsFailedSASLClients else { return refuse(header, with: .authFailed) }
            noteIdentities()
            answer(header, token: nil)
        }
    }

    // MARK: Outcomes

    /// - Returns: false if the connection already has the maximum number of identities.
    private func become(_ identity: ClientIdentities.Identity, isSuper: Bool = false) -> Bool {
        identities.add(identity)
            && (!isSuper && !security.superUsers.contains(identity) || identities.add(.init("super", "")))
    }

    private func noteIdentities() {
        // If the configuration requires the `digest` scheme, a `user` identity also satisfies it: a user of the users
        // file can authenticate with a `digest` auth packet, and that password is verified.
        let schemes = security.requiredSchemes.flatMap { $0 == "digest" ? [$0, "user"] : [$0] }.map { Array($0.utf8) }
        if identities.proven.contains(where: { schemes.contains($0.scheme) }) { login.isRequired = false }
        if !login.isRequired, login.exchange == nil { server.admissionControl.release(self) }
    }

    private func noteFailure(_ scheme: String, _ error: LoginError) {
        server.statistics.failedAuthentications += 1
        let name = error.name.map { String($0.prefix(200)) }
        server.endings.note(
            "authentication failed", error.description,
            client: "\(endpoint), \(scheme)" + (name.map { ":\($0)" } ?? ""),
            level: .warning)
        if let name { server.audit?.note(login: self, scheme: scheme, user: name, hasSucceeded: false) }
    }

    private func accept(_ header: RequestHeader) {
        noteIdentities()
        act(machine.receivedAuth(header, isProven: true, at: server.now), on: header, body: RawSpan())
    }

    private func refuse(_ header: RequestHeader, with error: ErrorCode) {
        act(machine.refuse(header, with: error, at: server.now), on: header, body: RawSpan())
    }

    private func answer(_ header: RequestHeader, token: [UInt8]?) {
        let body = ByteBuilder()
        if let token { body.append(juteBytes: token) } else { body.append(bigEndian: Int32(-1)) }
        act(machine.receivedSASLStep(header, at: server.now), on: header, body: body.bytes)
    }
}

/// A session's read consistency, set with `addauth reads linearizable` or `addauth reads local`.
private enum ReadSetting {
    case linearizable
    case local

    static let scheme = Array("reads".utf8)

    init?(_ credentials: [UInt8]) {
        switch credentials {
        case Array("linearizable".utf8): self = .linearizable
        case Array("local".utf8): self = .local
        default: return nil
        }
    }
}
