internal import Synchronization

/// A lock that programs share: one of them has it, or several that only read.
///
/// ```swift
/// let lock = ZnodeLock(store, "/locks/report")
/// try await lock.withLock { holding in
///     try await write(report, fencedBy: holding.fencingNumber)
/// }
/// ```
///
/// Whoever waits is served in the order of coming, and nobody is woken in vain. The lock is an ephemeral znode of a session
/// of its own: it goes when its program ends, or was cut off from the others for longer than the session's timeout.
///
/// No lock can stop a program that was suspended and wakes up late. What the lock guards can: it refuses whoever comes with a
/// lower `fencingNumber` than somebody before.
///
/// The znodes are named as those of kazoo's locks, so its clients can take part.
public struct ZnodeLock: Sendable {
    private let store: any CoordinationStore
    private let path: String
    private let sessionTimeoutMilliseconds: Int

    private static let exclusive = "__lock__"
    private static let shared = "__rlock__"

    /// - Parameters:
    ///   - store: where the lock is.
    ///   - path: of the znode whose children are those who wait; made if it is missing.
    ///   - sessionTimeoutMilliseconds: how long a program that is gone still has the lock.
    public init(_ store: some CoordinationStore, _ path: String, sessionTimeoutMilliseconds: Int = 10_000) {
        self.store = store
        self.path = path
        self.sessionTimeoutMilliseconds = sessionTimeoutMilliseconds
    }

    /// Runs a closure while nobody else has the lock.
    ///
    /// - Parameters:
    ///   - timeout: how long to wait for the lock; nil for as long as it takes.
    ///   - body: its task is cancelled if the lock is lost meanwhile.
    /// - Throws: what `body` throws; `timedOut` or `cancelled` if it was not begun; `sessionExpired` if the lock was lost before
    ///   it had ended.
    public func withLock<Value: Sendable>(
        timeout: Duration? = nil, _ body: @escaping @Sendable (Holding) async throws -> Value
    ) async throws -> Value {
        try await acquire(timeout: timeout).run(body)
    }

    /// Runs a closure while nobody has the lock but others that came by this function.
    ///
    /// The parameters and errors are those of `withLock`.
    public func withSharedLock<Value: Sendable>(
        timeout: Duration? = nil, _ body: @escaping @Sendable (Holding) async throws -> Value
    ) async throws -> Value {
        try await acquire(shared: true, timeout: timeout).run(body)
    }

    /// Waits for the lock. Who gets it gives it back by `Holding.release`, or by dropping the holding.
    ///
    /// - Parameters:
    ///   - shared: others may have it too who ask for this.
    ///   - timeout: how long to wait; nil for as long as it takes.
    ///   - text: what others read in the znode.
    /// - Throws: `AviaryError`: `timedOut`, `cancelled`, and as `CoordinationStore.create`.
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

    /// A place in the line, as its name tells.
    private struct Place {
        var name: String
        var isShared: Bool
        /// Begins anew behind the greatest number.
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

        func isBefore(_ other: Place) -> Bool { number &- other.number < 0 }
    }

    /// Those who have the lock or wait for it, in their order.
    private func places() async throws(AviaryError) -> [Place] {
        do throws(AviaryError) {
            return try await store.childNames(of: path, limit: .max).compactMap { Place($0) }
                .sorted { $0.isBefore($1) }
        } catch {
            if error.code == .noNode { return [] }
            throw error
        }
    }

    /// The one to wait for: the last that came before and does not get along with this one.
    private func before(_ holding: Holding, _ isShared: Bool) async throws(AviaryError) -> String? {
        var places = try await places()
        func own() -> Int? { places.firstIndex { path.appendingName($0.name) == holding.path } }
        if own() == nil, holding.isHeld, store.readsMayBeOld {
            // The session is at another server, which is ahead.
            try await store.sync()
            places = try await self.places()
        }
        guard let own = own(), holding.isHeld else {
            throw AviaryError(.sessionExpired, "\(path.short): the place in the line was lost")
        }
        return places[..<own].last { !isShared || !$0.isShared }.map { path.appendingName($0.name) }
    }

    private func waitForEnd(of other: String, _ holding: Holding) async throws(AviaryError) {
        let events = try await store.watch(other, .nextChange)
        if try await store.exists(other) == nil { return }
        try await events.waitForOne(in: holding.session, path)
    }

    /// Who has the lock, and who waits for it, in their order: the texts that they gave.
    ///
    /// - Throws: as `CoordinationStore.get`.
    public func holders() async throws(AviaryError) -> [String] {
        var texts: [String] = []
        for place in try await places() {
            do throws(AviaryError) {
                texts.append(try await store.get(path.appendingName(place.name)).text ?? "")
            } catch {
                // It is gone already.
                if error.code != .noNode { throw error }
            }
        }
        return texts
    }

    /// A lock that was got.
    public final class Holding: Sendable {
        let session: any CoordinationSession
        fileprivate let path: String
        private let isReleased = Atomic<Bool>(false)

        /// Higher than that of whoever had the lock before.
        public let fencingNumber: Int64

        init(_ session: any CoordinationSession, path: String, fencingNumber: Int64) {
            self.session = session
            self.path = path
            self.fencingNumber = fencingNumber
        }

        deinit { session.closeSoon() }

        /// False when it was released, or when others may have the lock soon because this program was cut off from them.
        public var isHeld: Bool { session.isOpen }

        /// Returns when the lock is lost or released, or the task is cancelled.
        public func waitForLoss() async { await session.waitForEnd() }

        /// Gives the lock to the next one. It has it when this returns.
        ///
        /// - Throws: as `Session.close`. The lock is given back all the same, at the latest after the session's timeout.
        public func release() async throws(AviaryError) {
            isReleased.store(true, ordering: .relaxed)
            do throws(AviaryError) {
                try await session.close()
            } catch {
                session.closeSoon()
                throw error
            }
        }

        /// Runs a closure, which is cancelled if the lock is lost, and releases the lock.
        func run<Value: Sendable>(
            _ body: @escaping @Sendable (Holding) async throws -> Value
        ) async throws -> Value {
            guard let result = await runUnlessLost(body) else {
                throw AviaryError(.sessionExpired, "\(path.short): the lock was lost before the work was done")
            }
            return try result.get()
        }

        /// The same; nil if the lock was lost.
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
    /// Runs a closure in a task that is cancelled when the session ends, unless it was ended on purpose.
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
    /// Takes something that lasts as long as a session, and begins anew with another one when the session is lost before.
    ///
    /// - Parameter path: what errors name.
    func inNewSession<Value>(
        for path: String, timeoutMilliseconds: Int,
        _ take: (any CoordinationSession) async throws(AviaryError) -> Value
    ) async throws(AviaryError) -> Value {
        while true {
            var session: (any CoordinationSession)?
            do throws(AviaryError) {
                let opened = try await openSession(timeoutMilliseconds: timeoutMilliseconds)
                session = opened
                return try await take(opened)
            } catch {
                // And with it what it took, also that of which nobody knows.
                session?.closeSoon()
                // Who was cut off and is back begins anew, at the end of the line.
                if error.code == .sessionExpired, !Task.isCancelled, !CallLimit.isOver { continue }
                let isGivenUp = error.code == .outcomeUnknown && (Task.isCancelled || CallLimit.isOver)
                throw isGivenUp ? CallLimit.error(path.short) : error
            }
        }
    }
}

extension ZnodeEvents {
    /// Waits until there may be something new, no longer than the task has time and the session lasts.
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
            ? AviaryError(.sessionExpired, "\(name.short): the session is over")
            : AviaryError(.closed, "\(name.short): the store was closed")
    }
}
