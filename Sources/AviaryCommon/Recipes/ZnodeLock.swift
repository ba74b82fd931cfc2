internal import Synchronization

/// A distributed read-write lock. It has one exclusive holder, or any number of shared holders.
///
/// ```swift
/// let lock = ZnodeLock(store, "/locks/report")
/// try await lock.withLock { holding in
///     try await write(report, fencedBy: holding.fencingToken)
/// }
/// ```
///
/// Waiters are served in arrival order. Each watches only its predecessor, so there is no herd effect. The lock is an
/// ephemeral znode with its own session. It is released when its program ends, or has been partitioned for longer than
/// the session timeout.
///
/// No lock can stop a suspended program from resuming after it has lost the lock. To guard against that, make the
/// protected resource reject any `fencingToken` that is lower than one it has already seen.
///
/// The znodes are named like those of kazoo's locks, so kazoo clients can share the lock.
public struct ZnodeLock: Sendable {
    private let store: any CoordinationStore
    private let path: String
    private let sessionTimeoutMilliseconds: Int

    private static let exclusive = "__lock__"
    private static let shared = "__rlock__"

    /// Creates a handle for a lock.
    ///
    /// - Parameters:
    ///   - store: the store or client to use.
    ///   - path: the parent of the contenders' znodes, which is created if it is missing.
    ///   - sessionTimeoutMilliseconds: how long a dead program keeps the lock.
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
        let kind = isShared ? Self.shared : Self.exclusive
        var random = SystemRandomNumberGenerator()
        let name = path.appendingName(String(random.next(), radix: 16) + kind)
        let place = try await place(name, text, in: session)
        let holding = Holding(session, path: place.path, fencingNumber: place.stat.createdZxid)
        while let other = try await before(holding, isShared) { try await waitForEnd(of: other, holding) }
        return holding
    }

    private func place(
        _ name: String, _ text: String, in session: any CoordinationSession
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        while true {
            do throws(AviaryError) {
                return try await session.create(
                    name, Array(text.utf8), mode: .ephemeralSequential, access: [.open])
            } catch {
                guard error.code == .noNode else { throw error }
                try await store.createIfMissing(path)
            }
        }
    }

    /// A holder or waiter, parsed from the name of its znode.
    private struct Contender {
        var name: String
        var isShared: Bool
        /// The sequence number, which wraps around on overflow.
        var number: Int32

        init?(_ name: String) {
            for (kind, isShared) in [(ZnodeLock.exclusive, false), (ZnodeLock.shared, true)] {
                guard let range = name.firstRange(of: kind), let number = Int32(name[range.upperBound...]) else {
                    continue
                }
                (self.name, self.isShared, self.number) = (name, isShared, number)
                return
            }
            return nil
        }

        func isBefore(_ other: Contender) -> Bool { number &- other.number < 0 }
    }

    /// Returns the holders and waiters, in queue order.
    private func contenders() async throws(AviaryError) -> [Contender] {
        do throws(AviaryError) {
            return try await store.childNames(of: path, limit: .max).compactMap { Contender($0) }
                .sorted { $0.isBefore($1) }
        } catch {
            if error.code == .noNode { return [] }
            throw error
        }
    }

    /// Returns the znode to wait for: the last earlier contender that conflicts with this one. Nil means that the lock
    /// is acquired.
    private func before(_ holding: Holding, _ isShared: Bool) async throws(AviaryError) -> String? {
        var contenders = try await contenders()
        func own() -> Int? { contenders.firstIndex { path.appendingName($0.name) == holding.path } }
        if own() == nil, holding.isHeld, store.readsMayBeOld {
            // This contender's own znode is missing from the list, perhaps because the read was stale. The lock's
            // session created the znode, and may be connected to a server that is ahead of the one that served the
            // read. Sync and read again.
            try await store.sync()
            contenders = try await self.contenders()
        }
        guard let own = own(), holding.isHeld else {
            throw AviaryError(
                .sessionExpired, "\(path.short): this contender's znode was lost while it waited for the lock")
        }
        return contenders[..<own].last { !isShared || !$0.isShared }.map { path.appendingName($0.name) }
    }

    private func waitForEnd(of other: String, _ holding: Holding) async throws(AviaryError) {
        let events = try await store.watch(other, .nextChange)
        if try await store.exists(other) == nil { return }
        try await events.waitForOne(in: holding.session, path)
    }

    /// Returns the `text` of each holder and waiter, in queue order.
    ///
    /// - Throws: the same errors as `CoordinationStore.get`.
    public func holders() async throws(AviaryError) -> [String] {
        var texts: [String] = []
        for place in try await contenders() {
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
        let session: any CoordinationSession
        fileprivate let path: String
        private let isReleased = Atomic<Bool>(false)

        /// The fencing token, which is higher than that of every earlier holder. The same as `fencingToken`.
        public let fencingNumber: Int64

        init(_ session: any CoordinationSession, path: String, fencingNumber: Int64) {
            self.session = session
            self.path = path
            self.fencingNumber = fencingNumber
        }

        deinit { session.closeSoon() }

        /// Whether the lock is still held. This is false after a release, or when this program is partitioned and
        /// another may soon acquire the lock.
        public var isHeld: Bool { session.isOpen }

        /// Waits until the lock is lost or released, or the task is cancelled.
        public func waitForLoss() async { await session.waitForEnd() }

        /// Releases the lock. When this call returns, the lock has passed to the next waiter.
        ///
        /// - Throws: the same errors as `Session.close`. The lock is released even then, at the latest after the
        ///   session timeout.
        public func release() async throws(AviaryError) {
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
                try await body(self)
            }
            if isReleased.load(ordering: .relaxed) { return result }
            guard session.isOpen else { return nil }
            _ = await CallLimit.runEnding { try? await release() }
            return result
        }
    }
}

extension CoordinationSession {
    /// Runs a closure in a task that is cancelled when the session ends. The task is not cancelled if `isWanted`
    /// returns true, which means that the caller ended the session on purpose.
    func run<Value: Sendable>(
        unless isWanted: @escaping @Sendable () -> Bool = { false },
        _ body: @escaping @Sendable () async throws -> Value
    ) async -> Result<Value, any Error> {
        let work = Task { try await body() }
        let guardian = Task {
            await waitForEnd()
            if !Task.isCancelled, !isWanted() { work.cancel() }
        }
        defer { guardian.cancel() }
        return await withTaskCancellationHandler {
            await work.result
        } onCancel: {
            work.cancel()
        }
    }
}

extension CoordinationStore {
    /// Opens a new session and passes it to `take`, which acquires a lock or claims a job with an ephemeral znode of
    /// that session. If the session expires before `take` returns, retries with another session.
    ///
    /// - Parameter path: the path to name in errors.
    func inNewSession<Value>(
        for path: String, timeoutMilliseconds: Int,
        _ take: (any CoordinationSession) async throws(AviaryError) -> Value
    ) async throws(AviaryError) -> Value {
        while true {
            var session: (any CoordinationSession)?
            do throws(AviaryError) {
                let opened = try await openSession(timeoutMilliseconds: timeoutMilliseconds)
                session = opened
                return try await OpenAttempt.ignoring { () throws(AviaryError) in try await take(opened) }
            } catch {
                // Closing the session deletes its znodes, including any whose creation had an unknown outcome.
                session?.closeSoon()
                // The session expired while waiting, for example during a partition. Retry with a new session, which
                // loses this caller's place among the waiters.
                if error.code == .sessionExpired, !Task.isCancelled, !CallLimit.isOver { continue }
                let isGivenUp = error.code == .outcomeUnknown && (Task.isCancelled || CallLimit.isOver)
                throw isGivenUp ? CallLimit.error(path.short) : error
            }
        }
    }
}

extension ZnodeEvents {
    /// Waits for the next watch event. Also returns if the watch may have lost events, so the caller must read the
    /// znodes again in either case. Throws if the task times out or is cancelled, `session` ends, or the store is
    /// closed.
    func waitForOne(in session: (any CoordinationSession)?, _ name: String) async throws(AviaryError) {
        let result = await LimitedCall.run { [self] () -> Result<Bool, AviaryError> in
            let guardian = session.map { session in
                Task {
                    await session.waitForEnd()
                    if !Task.isCancelled { cancel() }
                }
            }
            defer { guardian?.cancel() }
            do {
                for try await _ in self { return .success(true) }
                return .success(false)
            } catch AviaryError.Code.overflow {
                return .success(true)
            } catch AviaryError.Code.notReady {
                return .success(true)
            } catch {
                return .failure(error as? AviaryError ?? AviaryError(.system, "\(error)"))
            }
        }
        guard let result else {
            cancel()
            throw CallLimit.error(name.short)
        }
        if try result.get() { return }
        throw session?.isOpen == false
            ? AviaryError(.sessionExpired, "\(name.short): the session has ended")
            : AviaryError(.closed, "\(name.short): the store was closed")
    }
}
