import ControlSocket
import CoreTypes
import Gateway
import HTTPPort
import Logging
import Login
import NIOCore
import PosixIO
import ReplicaEngine
import TLS

/// Answers `/commands/snapshot` for a superuser or an administrator. Sends the file unless `streaming=false`.
final class HTTPSnapshots {
    private struct Refusal: Error {
        let status: Int
        let reason: String

        static let unauthenticated = Refusal(status: 401, reason: "Not authenticated")
        static let busy = Refusal(status: 429, reason: "another snapshot request is in progress; try again later")
    }

    /// An election fits into it.
    private static let confirmationNanoseconds: Int64 = 10_000_000_000

    private var isTakingSnapshot = false
    private var passwordCheck: BackgroundResult<UserFile.User>?
    private var failures = FailureBudget()
    private var refusals = LogRateLimiter(countPerPeriod: 120)
    private let command = ControlMessage(("command", "snapshot"), ("over", "HTTP"))

    func respond(to request: HTTPRequest, _ server: ZooKeeperServer) -> EventLoopFuture<HTTPResponse> {
        server.gateway.noteTime()
        let client = ClientAddress(request.client)
        var caller = AdminCaller(user: "", ip: client.ip)
        let isSent = (request["streaming"] ?? "true").lowercased() == "true"
        return authenticate(request, server).flatMapThrowing { [self] identities in
            let names = identities.proven.filter { $0 != .init("super", "") && !$0.scheme.elementsEqual("ip".utf8) }
            let name = names.first?.id.prefix { $0 != UInt8(ascii: ":") } ?? []
            caller = AdminCaller(user: ClientNames.text(name), ip: client.ip)
            try authorize(identities, server)
        }.flatMap { [self] in
            isSent ? requireCurrent(server) : server.eventLoop.makeSucceededVoidFuture()
        }.flatMapThrowing { [self] in
            if isTakingSnapshot { throw Refusal.busy }
        }.flatMap { [self] in
            takeSnapshot(for: caller, isSent: isSent, server)
        }.recover { [self] error in
            let refusal = error as? Refusal ?? Refusal(status: 500, reason: "\(error)")
            server.gateway.endings.note("HTTP snapshot request refused", refusal.reason, client: client.endpoint)
            if !server.isAuditBehind, let suppressed = refusals.admit(at: server.now) {
                caller.record(command, result: "refused", suppressedCount: suppressed, server)
            }
            return ServerOpening.json("snapshot", error: refusal.reason, status: refusal.status)
        }.nonisolated()
    }

    /// The identities that the header `Authorization: scheme credentials` proves.
    private func authenticate(_ request: HTTPRequest, _ server: ZooKeeperServer)
        -> EventLoopFuture<ClientIdentities>.Isolated
    {
        let loop = server.eventLoop
        // The header alone must grant no access that it does not grant on the client port.
        guard server.configuration.allowsUnauthenticated else {
            let reason =
                "Not authorized: clients must authenticate or present a certificate, which this command does not support; use aviaryctl snapshot"
            return loop.makeFailedFuture(Refusal(status: 403, reason: reason)).assumeIsolated()
        }
        guard let words = request.authorization?.split(separator: " ", maxSplits: 1, omittingEmptySubsequences: false)
        else {
            return loop.makeFailedFuture(Refusal(status: 401, reason: "Auth info is missing for the command"))
                .assumeIsolated()
        }
        let address = request.client?.addressBytes ?? []
        let credentials = Array((words.dropFirst().first ?? "").utf8)
        let name = credentials.prefix { $0 != UInt8(ascii: ":") }
        if ["digest", "user"].contains(words[0]), let users = server.admissionControl.protection.users?.value,
            let user = users[String(decoding: name, as: UTF8.self)]
        {
            let password = Array(credentials.dropFirst(name.count + 1))
            return checkPassword(from: address, server) { try users.verify(user.name, password: password) }
        }
        var identities = ClientIdentities(address: address)
        guard !credentials.isEmpty || words == ["ip"], !credentials.contains(UInt8(ascii: " ")),
            server.authenticator.prove(scheme: Array(words[0].utf8), credentials: credentials, to: &identities)
        else { return loop.makeFailedFuture(Refusal.unauthenticated).assumeIsolated() }
        return loop.makeSucceededIsolatedFuture(identities)
    }

    /// Runs one slow check at a time, off the event loop.
    private func checkPassword(
        from address: [UInt8], _ server: ZooKeeperServer, _ verify: @escaping @Sendable () throws -> UserFile.User
    ) -> EventLoopFuture<ClientIdentities>.Isolated {
        failures.forget(at: server.now)
        guard passwordCheck == nil || passwordCheck?.result != nil, !failures.isSpent(by: address, at: server.now)
        else {
            return server.eventLoop.makeFailedFuture(Refusal(status: 429, reason: "too many logins; try again later"))
                .assumeIsolated()
        }
        let check = BackgroundResult(verify)
        passwordCheck = check
        return server.wait(nanoseconds: 30_000_000_000) { check.result != nil }.assumeIsolated().flatMapThrowing {
            [self] in
            var identities = ClientIdentities(address: address)
            guard let user = try? check.result?.get(), identities.add(.init("user", user.name)),
                !user.isSuper || identities.add(.init("super", ""))
            else {
                failures.noteFailure(of: address, at: server.now)
                server.gateway.statistics.failedAuthentications += 1
                throw Refusal.unauthenticated
            }
            return identities
        }
    }

    private func authorize(_ identities: ClientIdentities, _ server: ZooKeeperServer) throws {
        if let reason = server.stopReason { throw Refusal(status: 500, reason: reason) }
        guard
            try identities.proven.contains(.init("super", ""))
                || ClientAdministration.isAdministrator(identities, server)
        else {
            throw Refusal(
                status: 403,
                reason:
                    "Not authorized: authenticate as a superuser or as the administrator of aviary.closedRoot")
        }
        guard server.configuration.isSnapshotCommandEnabled else {
            throw Refusal(status: 503, reason: "admin.snapshot.enabled is false")
        }
        if server.isAuditBehind {
            throw Refusal(status: 503, reason: "the audit log cannot be written; check its disk")
        }
    }

    /// Waits until the server has every write that the cluster acknowledged before this call.
    private func requireCurrent(_ server: ZooKeeperServer) -> EventLoopFuture<Void> {
        let start = MonotonicClock.tick
        let isCurrent = { (server.engine.unconfirmedMilliseconds(at: start) ?? 0) == 0 }
        return server.wait(nanoseconds: Self.confirmationNanoseconds, until: isCurrent).assumeIsolated()
            .flatMapThrowing {
                if isCurrent() { return }
                throw Refusal(
                    status: 503,
                    reason: "this server is cut off from its cluster or behind it; download from another server")
            }.nonisolated()
    }

    private func takeSnapshot(for caller: AdminCaller, isSent: Bool, _ server: ZooKeeperServer) -> EventLoopFuture<
        HTTPResponse
    > {
        isTakingSnapshot = true
        caller.record(command, result: "invoked", server)
        let promise = server.eventLoop.makePromise(of: Result<SnapshotReport, MaintenanceFailure>.self)
        server.engine.requestSnapshot { promise.succeed($0) }
        return promise.futureResult.assumeIsolated().map { [self] result -> HTTPResponse in
            isTakingSnapshot = false
            switch result {
            case .success(let report):
                caller.record(command, result: "success", server)
                var answer = ServerOpening.json("snapshot")
                if isSent { answer = .file(.init(path: report.path, byteCount: Int(report.byteCount)), headers: []) }
                answer.headers = [
                    ("last_zxid", hexadecimal(report.zxid.rawValue)), ("snapshot_size", "\(report.byteCount)"),
                ]
                return answer
            case .failure(let failure):
                caller.record(command, result: "failure", server)
                return ServerOpening.json("snapshot", error: failure.message, status: 500)
            }
        }.nonisolated()
    }
}
