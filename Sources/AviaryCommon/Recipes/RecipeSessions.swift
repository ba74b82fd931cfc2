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
        // The guardian is quicker, but needs a free task thread.
        let check = Watchdog.add { [self] in if !isOpen, !isWanted() { work.cancel() } }
        defer { Watchdog.remove(check) }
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
                let value = try await OpenAttempt.ignoring { () throws(AviaryError) in try await take(opened) }
                guard opened.isOpen else { throw AviaryError(.sessionExpired, "\(path.short): the session has ended") }
                return value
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
        let result = await withTaskGroup(of: Void.self) { group -> Result<Bool, AviaryError> in
            defer { group.cancelAll() }
            if let session {
                group.addTask {
                    await session.waitForEnd()
                    if !Task.isCancelled { cancel() }
                }
            }
            if let deadline = CallLimit.deadline {
                group.addTask { if (try? await Task.sleep(until: deadline, clock: .continuous)) != nil { cancel() } }
            }
            do {
                for try await _ in self { return .success(true) }
                return .success(false)
            } catch AviaryError.Code.overflow, AviaryError.Code.notReady {
                return .success(true)
            } catch {
                return .failure(error as? AviaryError ?? AviaryError(.system, "\(error)"))
            }
        }
        if try result.get() { return }
        if Task.isCancelled || CallLimit.isOver { throw CallLimit.error(name.short) }
        throw session?.isOpen == false
            ? AviaryError(.sessionExpired, "\(name.short): the session has ended")
            : AviaryError(.closed, "\(name.short): the store was closed")
    }
}
