internal import CoreTypes
internal import Synchronization

/// A distributed read-write lock. It has one exclusive holder, or any number of shared holders.
///
/// ```swift
/// let lock = ZnodeLock(store, "/locks/report")
/// try await lock.withLock { holding in
///     try await holding.set("/report", text)
/// }
/// ```
///
/// Waiters are served in arrival order. Each watches only its predecessor, so there is no herd effect. The lock is an
/// ephemeral znode with its own session. It is released when its program ends, or has been partitioned for longer than
/// the session timeout.
///
/// No lock can stop a suspended program from resuming after it has lost the lock, or a delayed write from arriving. So the closure's
/// writes to the lock's store commit only while the lock is held, as do those through the ``Holding``.
/// Make any other resource reject a `fencingToken` that is lower than one it has already seen.
///
/// The znodes are named like those of kazoo's locks, so kazoo clients can share the lock.
public struct ZnodeLock: Sendable {
    private let store: any CoordinationStore
    private let path: String
    private let sessionTimeoutMilliseconds: Int

    /// Creates a handle for a lock.
    ///
    /// - Parameters:
    ///   - store: the store or client to use.
    ///   - path: the parent of the contenders' znodes, which is created if it is missing.
    ///   - sessionTimeoutMilliseconds: how long a dead program keeps the lock. An embedded cluster uses at least 1,000.
    public init(_ store: some CoordinationStore, _ path: String, sessionTimeoutMilliseconds: Int = 10_000) {
        self.store = store
        self.path = path
        self.sessionTimeoutMilliseconds = sessionTimeoutMilliseconds
    }

    /// Runs a closure while holding the lock exclusively.
    ///
    /// - Parameters:
    ///   - timeout: how long to wait for the lock, or nil to wait indefinitely.
    ///   - body: the closure to run. Its task is cancelled if the lock is lost.
    /// - Throws: the error that `body` throws; `timedOut` or `cancelled` if the lock was not acquired; `sessionExpired`
    ///   if the lock was lost before `body` returned.
    public func withLock<Value: Sendable>(
        timeout: Duration? = nil, _ body: @escaping @Sendable (Holding) async throws -> Value
    ) async throws -> Value {
        try await acquire(timeout: timeout).run(body)
    }

    /// Runs a closure while holding the lock in shared mode, which excludes only exclusive holders.
    ///
    /// The parameters and errors are the same as for `withLock`.
    public func withSharedLock<Value: Sendable>(
        timeout: Duration? = nil, _ body: @escaping @Sendable (Holding) async throws -> Value
    ) async throws -> Value {
        try await acquire(shared: true, timeout: timeout).run(body)
    }

    /// Waits for the lock and acquires it. To release it, call `Holding.release` or drop the returned object.
    ///
    /// - Parameters:
    ///   - shared: whether to acquire the lock in shared mode.
    ///   - timeout: how long to wait, or nil to wait indefinitely.
    ///   - text: the data of the contender's znode, which `holders()` returns.
    /// - Throws: `AviaryError`: `timedOut`, `cancelled`, and the errors of `CoordinationStore.create`.
    public func acquire(
        shared: Bool = false, timeout: Duration? = nil, text: String = ""
    ) async throws(AviaryError) -> Holding {
        let outcome: Result<Holding, AviaryError>
        if let timeout {
            outcome = await CallLimit.run(timeout) { await take(shared, text) }
        } else {
            outcome = await take(shared, text)
        }
        return try outcome.get()
    }

    private func take(_ isShared: Bool, _ text: String) async -> Result<Holding, AviaryError> {
        do throws(AviaryError) {
            return .success(
                try await store.inNewSession(for: path, timeoutMilliseconds: sessionTimeoutMilliseconds) {
                    session throws(AviaryError) in try await wait(isShared, text, in: session)
                })
        } catch {
            return .failure(error)
        }
    }

    private func wait(_ isShared: Bool, _ text: String, in session: any CoordinationSession) async throws(AviaryError)
        -> Holding
    {
        let runtime = (store as? any TransactionHost)?.transactions.runtime ?? TaskRuntime()
        let prefix = path.appendingName(
            String(runtime.randomNumber(), radix: 16) + LockContender.marker(isShared: isShared))
        var contender = LockContender()
        var holding: Holding?
        while true {
            switch contender.step {
            case .create:
                holding = try await create(prefix, text: text, in: session)
                contender.created(holding?.path.lastName)
            case .createParent:
                try await store.createIfMissing(path)
                contender.proceed()
            case .list(let syncsFirst):
                if syncsFirst { try await store.sync() }
                contender.listed(try await names(), isSessionOpen: session.isOpen, mayBeStale: store.readsMayBeStale)
            case .watch(let name):
                try await waitForChange(of: path.appendingName(name), in: session)
                contender.proceed()
            case .hold:
                guard let holding else { invariantBroken("a lock is held without a znode", #fileID, #line) }
                return holding
            case .fail:
                throw AviaryError(
                    .sessionExpired, "\(path.short): this contender's znode was lost while it waited for the lock")
            }
        }
    }

    /// Returns nil if the parent is missing.
    private func create(_ prefix: String, text: String, in session: any CoordinationSession) async throws(AviaryError)
        -> Holding?
    {
        do throws(AviaryError) {
            let znode = try await session.create(prefix, Array(text.utf8), mode: .ephemeralSequential, access: [.open])
            return Holding(session, of: store, path: znode.path, fencingToken: znode.stat.createdZxid)
        } catch {
            if error.code == .noNode { return nil }
            throw error
        }
    }

    private func names() async throws(AviaryError) -> [String] {
        do throws(AviaryError) {
            return try await store.childNames(of: path, limit: .max)
        } catch {
            if error.code == .noNode { return [] }
            throw error
        }
    }

    private func waitForChange(of other: String, in session: any CoordinationSession) async throws(AviaryError) {
        let events = try await store.watch(other, .nextChange)
        if try await store.exists(other) == nil { return }
        try await events.waitForOne(in: session, path)
    }

    /// Returns the `text` of each holder and waiter, in queue order.
    ///
    /// - Throws: the same errors as `CoordinationStore.get`.
    public func holders() async throws(AviaryError) -> [String] {
        var texts: [String] = []
        for place in LockContender.Place.queue(of: try await names()) {
            do throws(AviaryError) {
                texts.append(try await store.get(path.appendingName(place.name)).text ?? "")
            } catch {
                // The contender has left since the children were listed.
                if error.code != .noNode { throw error }
            }
        }
        return texts
    }

    /// A handle for an acquired lock.
    public final class Holding: Sendable {
        package let session: any CoordinationSession
        let store: any CoordinationStore
        /// The znode, which exists until the lock passes on.
        let path: String
        package let scope: LockScope
        private let isReleased = Atomic<Bool>(false)

        /// The fencing token, which is higher than that of every earlier holder.
        public let fencingToken: Int64

        init(_ session: any CoordinationSession, of store: any CoordinationStore, path: String, fencingToken: Int64) {
            self.store = store
            self.session = session
            self.path = path
            self.fencingToken = fencingToken
            scope = LockScope(path, in: store)
        }

        deinit { session.closeSoon() }

        /// Whether the lock is still held. This is false once a release has begun, or when the store is partitioned or
        /// blocked and another program may soon acquire the lock.
        ///
        /// Release or drop a lost lock too. Its session may have survived, and then keeps other programs waiting.
        public var isHeld: Bool { !isReleased.load(ordering: .relaxed) && session.isOpen }

        /// Waits until the lock is lost or released, or the task is cancelled.
        public func waitForLoss() async { await session.waitForEnd() }

        /// Releases the lock. When this call returns, the lock has passed to the next waiter.
        ///
        /// - Throws: the same errors as `Session.close`. The lock is released even then, at the latest after the
        ///   session timeout.
        public func release() async throws(AviaryError) {
            if session.isOpen { scope.lift() }
            isReleased.store(true, ordering: .relaxed)
            do throws(AviaryError) {
                try await session.close()
            } catch {
                session.closeSoon()
                throw error
            }
        }

        /// Runs a closure and then releases the lock. The closure is cancelled if the lock is lost.
        func run<Value: Sendable>(
            _ body: @escaping @Sendable (Holding) async throws -> Value
        ) async throws -> Value {
            guard let result = await runUnlessLost(body) else {
                throw AviaryError(.sessionExpired, "\(path.short): the lock was lost before the work finished")
            }
            return try result.get()
        }

        /// Like `run`, but returns nil instead of throwing if the lock was lost.
        func runUnlessLost<Value: Sendable>(
            _ body: @escaping @Sendable (Holding) async throws -> Value
        ) async -> Result<Value, any Error>? {
            let result = await session.run(unless: { [self] in isReleased.load(ordering: .relaxed) }) { [self] in
                try await scope.run { try await body(self) }
            }
            if isReleased.load(ordering: .relaxed) { return result }
            guard session.isOpen else {
                // The session may have survived, and the closure may have kept this handle.
                session.closeSoon()
                return nil
            }
            _ = await CallLimit.runEnding { try? await release() }
            return result
        }
    }
}
