extension CoordinationStore {
    /// Keeps an ephemeral znode for as long as a closure runs. If the session ends, for example after a partition or a
    /// suspension, the znode is created again.
    ///
    /// While another session owns the path, such as that of this program before it was killed, the call waits. The parent must exist.
    ///
    /// - Parameters:
    ///   - path: the znode.
    ///   - data: its data.
    ///   - sessionTimeoutMilliseconds: how long the znode outlives a killed program.
    ///   - body: the closure to run.
    /// - Throws: the error that `body` throws, or that of `create`. If the znode cannot be created again, `body` is cancelled.
    public func withRegistration<Value: Sendable>(
        _ path: String, _ data: [UInt8]? = [], sessionTimeoutMilliseconds: Int = 10_000,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let registration = Registration(
            store: self, path: path, data: data, timeoutMilliseconds: sessionTimeoutMilliseconds)
        let first = try await registration.create()
        return try await withThrowingTaskGroup(of: Value?.self) { group in
            group.addTask { try await .some(body()) }
            group.addTask {
                try await registration.keep(first)
                return nil
            }
            defer { group.cancelAll() }
            for try await case let value? in group { return value }
            throw CallLimit.error(path.short)
        }
    }
}

/// An ephemeral znode with a session of its own, so that closing the session removes exactly this znode.
private struct Registration: Sendable {
    let store: any CoordinationStore
    let path: String
    let data: [UInt8]?
    let timeoutMilliseconds: Int

    func create() async throws(AviaryError) -> any CoordinationSession {
        try await store.inNewSession(for: path, timeoutMilliseconds: timeoutMilliseconds) {
            session throws(AviaryError) in
            while true {
                let events = try await store.watch(path, .nextChange)
                do throws(AviaryError) {
                    try await session.create(path, data)
                    return session
                } catch {
                    if error.code == .outcomeUnknown { throw AviaryError(.sessionExpired, error.message) }
                    guard error.code == .nodeExists, try await store.exists(path)?.ephemeralOwner != 0 else {
                        throw error
                    }
                }
                try await events.waitForOne(in: session, path)
            }
        }
    }

    /// Returns once its task is cancelled.
    func keep(_ first: any CoordinationSession) async throws(AviaryError) {
        var session = first
        while true {
            await session.waitForEnd()
            if Task.isCancelled, (try? await session.close()) != nil { return }
            session.closeSoon()
            do throws(AviaryError) {
                if Task.isCancelled { return }
                session = try await create()
            } catch {
                if Task.isCancelled { return }
                throw error
            }
        }
    }
}
