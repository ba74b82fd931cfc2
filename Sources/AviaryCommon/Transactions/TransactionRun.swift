internal import CoreTypes
internal import ZnodeTransactions
internal import ZooKeeperWire

/// The attempts of one call of `write`.
///
/// Invariant: whenever the caller's actor must run, the lock is either lent or not held.
// Only one task uses it, on one thread at a time.
final class TransactionRun: @unchecked Sendable {
    private let scheduler: TransactionScheduler
    private let host: any TransactionHost
    private let options: TransactionOptions
    private let actor: ObjectIdentifier?

    private var backend: (any AttemptBackend)?
    private var loan: Int?
    /// When the closure began, if its conflict would lead to priority.
    private var start: Duration?
    private var isRetry = false
    private var awaitsCommits = false
    private var expiries = ViewExpiries()
    private var conflictCount = 0
    private var recentConflicts: [[UInt8]] = []
    private var hasConflictedWithItself = false
    private var hasReservation = false
    private var priority: PriorityRequest?

    /// After this many conflicts, a transaction waits for its predecessors. They may fail in a way that the pipeline cannot
    /// predict, for example on a quota.
    private static let drainConflictCount = 8
    /// The default retry limit of a split commit. It has too many reads for priority to protect.
    private static let splitRetryLimit = 8
    private static let recentConflictCountMax = 256
    private static let epoch = ContinuousClock.now

    init(
        _ scheduler: TransactionScheduler, _ host: any TransactionHost, _ options: TransactionOptions,
        actor: ObjectIdentifier?
    ) {
        (self.scheduler, self.host, self.options, self.actor) = (scheduler, host, options, actor)
    }

    @inline(never)
    static var now: Duration { epoch.duration(to: .now) }

    /// Starts an attempt. Returns nil if the caller must call this again.
    func begin() async throws(AviaryError) -> WriteTransaction? {
        if CallLimit.isSet && CallLimit.isOver || isRetry && Task.isCancelled { throw CallLimit.error("transaction") }
        let (backend, lock, isInTurn) = (try host.makeAttempt(), scheduler.lock, options.lockMilliseconds > 0)
        if isInTurn, try await !lock.lock(for: actor) { return nil }
        let transaction: WriteTransaction
        do throws(AviaryError) {
            transaction = try await backend.begin(isInTurn: isInTurn, awaitsCommits: awaitsCommits)
        } catch {
            if isInTurn { lock.unlock() }
            throw error
        }
        (self.backend, isRetry) = (backend, true)
        if conflictCount + 1 >= TicketQueue.conflictCount { start = Self.now }
        if isInTurn {
            loan = lock.lend(to: actor, milliseconds: min(options.lockMilliseconds, scheduler.viewLifetimeMilliseconds))
        }
        return transaction
    }

    /// Commits the attempt after its closure has ended. Returns false if the closure must run again.
    func commit(_ transaction: WriteTransaction, _ attempt: OpenAttempt) async throws -> Bool {
        guard let backend = backend.take() else { return false }
        let keepsTurn = loan.take().map(scheduler.lock.reclaim) ?? false
        var turn = keepsTurn ? TransactionTurn(lock: scheduler.lock) : nil
        defer { turn?.end() }
        backend.closeView()
        var duration = start.map { Self.now - $0 }
        guard try mayCommit(transaction) else { return false }
        let whole = transaction.draft.request.rooted(at: scheduler.root)
        var (checks, request) = ([CommitRequest](), whole)
        let isSpeculative = transaction.draft.isSpeculative
        if request.writes.isEmpty, request.stats.isEmpty, backend.isViewCurrent, !isSpeculative { return true }
        let body = ByteBuilder(capacity: 1_024)
        var sizeError = encode(request, into: body)
        if sizeError != nil, !whole.stats.isEmpty {
            // The checks take too long for the lock.
            turn.take()?.end()
            let parts = transaction.draft.splitRequest
            checks = parts.checks.rooted(at: scheduler.root).statBatches(byteCountMax: scheduler.commitByteCountMax)
            request = parts.commit.rooted(at: scheduler.root)
            sizeError = encode(request, into: body)
            reserveReads(of: whole)
        }
        if sizeError != nil {
            // A commit includes the uncommitted data that it has read. It may fit once its predecessors have committed.
            if isSpeculative, !exchange(&awaitsCommits, with: true) { return false }
            // The size of the writes can depend on the reads, so this error needs validation too.
            transaction.draft.discardWrites()
            request.writes = []
            if let error = encode(request, into: body) { throw error }
        }
        let writer: WritePriority.Writer = priority?.hasTicket == true ? .holder : turn != nil ? .inTurn : .other
        var direct: OpenAttempt.DirectWrite?
        if let outer = scheduler.attempt {
            // For the closure that started this task, the commit is a direct write.
            turn.take()?.end()
            direct = try await outer.admit(.multi, body, to: host)
        } else if let pause = scheduler.reservations.pause(for: body, of: ObjectIdentifier(self))
            ?? scheduler.priority.pause(for: .multi, body, by: writer)
        {
            turn.take()?.end()
            _ = await pause.value()
        }
        var conflicting: [UInt8]?
        for check in checks where conflicting == nil { conflicting = try await validate(check, transaction, backend) }
        if !checks.isEmpty { duration = start.map { Self.now - $0 } }
        if conflicting == nil {
            if CallLimit.isSet, CallLimit.isOver { throw CallLimit.error("transaction") }
            let (reply, zxid) = try await backend.commit(
                transaction, as: body, isReadOnly: request.writes.isEmpty, turn: turn.take())
            direct?.finish(.ok, reply)
            (conflicting, transaction.zxid) = (try conflict(of: request, in: reply), zxid)
        }
        guard let path = conflicting else {
            guard let sizeError else { return true }
            let hint = "; direct reads of the znodes that it touches count too, so read those through the transaction"
            throw AviaryError(.tooLarge, sizeError.message + (checks.isEmpty ? "" : hint))
        }
        direct?.forget()
        try countConflict(at: path, isOwn: attempt.hasInvalidated(path, in: whole), isSplit: !checks.isEmpty)
        if !keepsTurn { reserveReads(of: whole) }
        guard let duration else { return false }
        priority = priority ?? PriorityRequest(scheduler.priority, host)
        await priority?.update(
            claiming: whole.claim(conflicts: recentConflicts), conflict: path, duration: duration,
            keepsTurn: keepsTurn && checks.isEmpty)
        return false
    }

    func end() {
        priority?.end()
        if hasReservation { scheduler.reservations.end(ObjectIdentifier(self)) }
    }

    private func reserveReads(of request: CommitRequest) {
        guard options.lockMilliseconds > 0 else { return }
        hasReservation = true
        scheduler.reservations.reserve(
            TicketClaim(request.claim(conflicts: recentConflicts, byteCountMax: .max)), for: ObjectIdentifier(self),
            lifetime: .milliseconds(min(scheduler.viewLifetimeMilliseconds, 1 << 40)))
    }

    /// Submits a request without writes, and returns the path of its conflict.
    private func validate(
        _ request: CommitRequest, _ transaction: WriteTransaction, _ backend: any AttemptBackend
    ) async throws(AviaryError) -> [UInt8]? {
        let body = ByteBuilder()
        if let error = encode(request, into: body) { throw error }
        while !CallLimit.isOver {
            do throws(AviaryError) {
                let result = try await backend.commit(transaction, as: body, isReadOnly: true, turn: nil)
                return try conflict(of: request, in: result.reply)
            } catch {
                guard error.code == .outcomeUnknown else { throw error }
            }
        }
        throw CallLimit.error("transaction")
    }

    private func mayCommit(_ transaction: WriteTransaction) throws -> Bool {
        if transaction.failure?.code == .conflict || transaction.draft.expectsOutdatedStat {
            awaitsCommits = true
            return false
        }
        if let failure = transaction.failure { try expiries.tolerate(failure) }
        return transaction.failure == nil
    }

    /// Returns an error if the request is too large.
    private func encode(_ request: CommitRequest, into body: ByteBuilder) -> AviaryError? {
        guard request.operationCount <= Limits.multiOperationCountMax else {
            return AviaryError(
                .tooLarge,
                "transaction: \(request.operationCount) paths and writes; the limit is \(Limits.multiOperationCountMax)"
            )
        }
        body.removeAll()
        request.encode(into: body)
        let limit = scheduler.commitByteCountMax
        guard body.count > limit else { return nil }
        return AviaryError(.tooLarge, "transaction: a commit of \(body.count) bytes; the limit is \(limit)")
    }

    private func conflict(of request: CommitRequest, in reply: ResultBody) throws(AviaryError) -> [UInt8]? {
        switch try? request.outcome(reply.bytes) {
        case .committed: return nil
        case .conflict(let path): return path
        case .failed(let code, let path): throw AviaryError(code, path: scheduler.clientPath(path))
        case nil: throw AviaryError(.system, "cannot decode the result of the transaction")
        }
    }

    private func countConflict(at path: [UInt8], isOwn: Bool, isSplit: Bool) throws(AviaryError) {
        conflictCount += 1
        recentConflicts = recentConflicts.suffix(Self.recentConflictCountMax - 1) + [path]
        if conflictCount >= Self.drainConflictCount { awaitsCommits = true }
        let name = scheduler.clientPath(path).short
        // An idempotent write conflicts only once.
        if isOwn, exchange(&hasConflictedWithItself, with: true) {
            throw AviaryError(
                .badArguments,
                """
                \(name): the transaction cannot commit, because its closure changes this znode directly and then reads \
                it; the direct writes were applied; write through the transaction instead
                """)
        }
        guard let limit = options.retryLimit ?? (isSplit ? Self.splitRetryLimit : nil), conflictCount > limit else {
            return
        }
        let remedy = isSplit ? "move the direct reads out of the closure" : "shorten the closure"
        throw AviaryError(
            .conflict,
            """
            \(name): the transaction was not applied, because another writer changed this znode or its children, and \
            the retry limit of \(limit) is reached; try again, or \(remedy)
            """)
    }
}
