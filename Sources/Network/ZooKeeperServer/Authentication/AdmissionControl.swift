internal import Gateway
internal import Logging
internal import Login
internal import NIOCore
internal import NIOPosix
internal import Synchronization
internal import TLS
internal import ZooKeeperWire

/// Limits the resources of unauthenticated connections, and runs the slow part of authentication off the event loop.
///
/// Thread: the server's event loop.
final class AdmissionControl {
    private struct Check {
        var login: ConnectionLogin
        var work: @Sendable () -> LoginOutcome
        var header: RequestHeader
        /// Nil if the user is unknown.
        var user: String?
    }

    let protection: Protection
    private(set) var unauthenticated: UnauthenticatedConnections<ConnectionLogin>
    /// By address, which only orders the checks, and by user and address, which limits password guessing.
    private var failures = FailureBudget()
    private var waiting: [Check] = []
    private var running: Check?
    private let completionTarget: CompletionTarget
    private var reloading: RepeatedTask?
    private var lookAt: Int64 = 0
    /// The accounts at the last look, and whether the next look must check the connections.
    private var accounts: Accounts
    private var haveAccountsChanged = false
    /// All names that the users file has had since the start.
    private(set) var userNames: Set<String>

    init(_ settings: SecuritySettings, _ protection: Protection, eventLoop: any EventLoop) {
        self.protection = protection
        accounts = Accounts(protection)
        userNames = Set(accounts.users.keys)
        unauthenticated = UnauthenticatedConnections(
            countMax: settings.unauthenticatedCountMax, perAddressMax: settings.unauthenticatedPerAddressMax)
        completionTarget = CompletionTarget(eventLoop)
    }

    func start(_ server: ZooKeeperServer) {
        reloading = protection.clientKeys?.watch(on: server.eventLoop, logger: server.logger) { keys in
            for login in server.sockets.all.map(\.login) where login.certificate.map(keys.hasRevoked) == true {
                login.reject("certificate revoked", holder: login.certificate?.holder)
            }
        }
    }

    func setLimits(_ settings: SecuritySettings) {
        unauthenticated.countMax = settings.unauthenticatedCountMax
        unauthenticated.perAddressMax = settings.unauthenticatedPerAddressMax
    }

    func stop() {
        reloading.take()?.cancel()
        completionTarget.eventLoop.withLock { $0 = nil }
    }

    func passTime(_ server: ZooKeeperServer) {
        let milliseconds = server.configuration.connectTimeoutMilliseconds
        for entry in unauthenticated.entries.prefix(while: { server.now - $0.since >= Int64(milliseconds) * 1_000_000 })
        {
            entry.connection.reject("the TLS handshake or authentication did not complete within \(milliseconds) ms")
        }
        guard server.now >= lookAt else { return }
        lookAt = server.now + 1_000_000_000
        failures.forget(at: server.now)
        protection.handshakes.forget(at: server.now)
        enforceAccounts(server)
        protection.jaas?.scheduleReload(logger: server.logger)
        protection.users?.scheduleReload(logger: server.logger)
    }

    /// Closes the connections whose accounts are missing at two consecutive looks. One look can find a file that is being rewritten.
    private func enforceAccounts(_ server: ZooKeeperServer) {
        let previous = exchange(&accounts, with: Accounts(protection))
        let isDue = exchange(&haveAccountsChanged, with: accounts != previous)
        if haveAccountsChanged { userNames.formUnion(accounts.users.keys) }
        guard isDue else { return }
        for login in server.sockets.all.map(\.login) {
            guard let lost = login.accounts.first(where: { !previous.contains($0) && !accounts.contains($0) }) else {
                continue
            }
            login.reject("the user was removed, restored, or given another role", holder: lost.name)
        }
    }

    // MARK: Unauthenticated connections

    /// Registers a connection that starts a TLS handshake or an authentication, or that must authenticate.
    ///
    /// - Returns: false if the connection was closed instead.
    func admit(_ login: ConnectionLogin) -> Bool {
        let (address, now) = (login.connection.address.bytes, login.server.now)
        if login.isUnauthenticated { return true }
        let loser = unauthenticated.add(login, from: address, at: now)
        login.isUnauthenticated = loser !== login
        loser?.reject(
            "too many unauthenticated connections (aviary.maxUnauthenticated, aviary.maxUnauthenticatedPerAddress)")
        return loser !== login
    }

    /// Unregisters a connection that has authenticated or closed.
    func release(_ login: ConnectionLogin) {
        guard login.isUnauthenticated else { return }
        login.isUnauthenticated = false
        unauthenticated.remove(login)
        // A remembered password needs no check, so a client that abandons one has learned that its guess was wrong.
        for check in waiting where check.login === login { noteFailure(of: login, as: check.user) }
        waiting.removeAll { $0.login === login }
        guard login.isInHandshake else { return }
        protection.handshakes.noteFailure(of: login.connection.address.bytes, at: login.server.now)
    }

    // MARK: Failed authentications

    /// Closes the connection if its address has given too many wrong passwords for this user. Other users at the address
    /// are not affected.
    ///
    /// - Returns: false if the connection was closed.
    func mayAuthenticate(_ login: ConnectionLogin, as user: String?) -> Bool {
        guard let user, failures.isSpent(by: Self.key(user, login), at: login.server.now) else { return true }
        login.reject(
            "too many recent authentication failures of this user from this address", holder: String(user.prefix(200)))
        return false
    }

    func noteFailure(of login: ConnectionLogin, as user: String?) {
        for key in [login.connection.address.bytes, Self.key(user, login)] {
            failures.noteFailure(of: key, at: login.server.now)
        }
    }

    private static func key(_ user: String?, _ login: ConnectionLogin) -> [UInt8] {
        let address = login.connection.address.bytes
        return address + repeatElement(UInt8(address.count), count: 17 - address.count) + (user ?? "").utf8.prefix(256)
    }

    // MARK: Checks

    /// Verifies credentials on another thread, one check at a time. Meanwhile the connection counts as unauthenticated
    /// and processes no request.
    func check(
        _ login: ConnectionLogin, _ header: RequestHeader, user: String?,
        _ work: @escaping @Sendable () -> LoginOutcome
    ) {
        waiting.append(Check(login: login, work: work, header: header, user: user))
        beginNext(login.server)
    }

    private func beginNext(_ server: ZooKeeperServer) {
        guard running == nil else { return }
        // Addresses and users with fewer recent failures go first, so that password guessing does not delay other clients.
        let debts = waiting.map {
            failures.debtNanoseconds(of: $0.login.connection.address.bytes, at: server.now)
                + failures.debtNanoseconds(of: Self.key($0.user, $0.login), at: server.now)
        }
        guard let index = debts.min().flatMap(debts.firstIndex) else { return }
        let check = waiting.remove(at: index)
        running = check
        let bound = NIOLoopBound(self, eventLoop: server.eventLoop)
        NIOThreadPool.singleton.submit { [completionTarget, work = check.work] _ in
            let outcome = work()
            completionTarget.eventLoop.withLock { $0?.execute { bound.value.ended(outcome) } }
        }
    }

    private func ended(_ outcome: LoginOutcome) {
        guard let check = running.take() else { return }
        check.login.server.gateway.noteTime()
        check.login.checked(check.header, outcome)
        // The check may have used a file that was replaced meanwhile.
        if !check.login.accounts.allSatisfy(accounts.contains) { haveAccountsChanged = true }
        beginNext(check.login.server)
    }
}

/// The event loop that receives the results of credential checks from the thread pool. It is nil after `stop`, when the
/// event loop may no longer exist.
private final class CompletionTarget: Sendable {
    let eventLoop: Mutex<(any EventLoop)?>

    init(_ eventLoop: any EventLoop) { self.eventLoop = Mutex(eventLoop) }
}
