internal import CoreTypes
internal import DequeModule
internal import ZnodeTransactions
internal import ZooKeeperWire

/// The attempts of one call of `write`.
///
/// Invariant: whenever the caller's actor must run, the transaction either has no turn or is `running`.
// Only one task uses it, on one thread at a time.
final class TransactionRun: @unchecked Sendable {
    /// An attempt's requests.
    private struct Commit {
        let whole: CommitRequest
        /// What `body` encodes.
        var request: CommitRequest
        let body = ByteBuilder(capacity: 1_024)
        /// The direct reads that do not fit, and that are validated first.
        var checks: [CommitRequest] = []
        /// Thrown if the reads prove valid.
        var sizeError: AviaryError?
    }

    private let scheduler: TransactionScheduler
    private let host: any TransactionHost
    private var state: TransactionState
    private var history: ConflictHistory
    /// The running attempt, and when it began if its conflict would lead to priority.
    private var current: (backend: any AttemptBackend, start: Duration?)?
    private var priority: PriorityRequest?

    init(_ state: TransactionState, scheduler: TransactionScheduler, host: any TransactionHost, retryLimit: Int?) {
        self.state = state
        self.scheduler = scheduler
        self.host = host
        history = ConflictHistory(retryLimit: retryLimit)
    }

    var hasSuccessor: Bool { scheduler.coordinate { !$0.waits[.turn].isEmpty } }

    func move(to stage: TransactionStage) {
        guard stage != state.stage else { return }
        scheduler.coordinate { $0.move(&state, to: stage) { scheduler.now } }
    }

    func end() {
        priority?.deleteTicket()
        move(to: .finished)
    }

    // MARK: Beginning

    /// Starts an attempt. Returns nil if the caller must return to its actor, and call this again.
    func begin() async throws(AviaryError) -> WriteTransaction? {
        if CallLimit.isGivenUp { throw CallLimit.error("transaction") }
        let backend = try host.makeAttempt()
        defer { if state.stage != .running { move(to: .idle) } }
        if state.turnMilliseconds > 0,
            let call = scheduler.coordinate({ $0.requestTurn(for: &state) { LimitedCall() } })
        {
            guard let isGranted = await call.value() else { throw CallLimit.error("transaction") }
            guard isGranted else { return nil }
        }
        move(to: .opening)
        let transaction = try await backend.begin(isInTurn: state.hasTurn, awaitsCommits: history.awaitsCommits)
        current = (backend, history.count + 1 >= TicketQueue.conflictCount ? scheduler.now : nil)
        move(to: .running)
        return transaction
    }

    // MARK: Committing

    /// Commits the attempt after its closure has ended. Returns false if the closure must run again.
    func commit(_ transaction: WriteTransaction, _ attempt: OpenAttempt) async throws -> Bool {
        guard let (backend, start) = current.take() else {
            invariantBroken("a commit without an attempt", #fileID, #line)
        }
        move(to: .preparing)
        defer { move(to: .idle) }
        let keepsTurn = state.hasTurn
        backend.closeView()
        var duration = start.map { scheduler.now - $0 }
        guard try mayCommit(transaction) else { return false }
        let whole = transaction.draft.request.rooted(at: scheduler.root)
        if whole.writes.isEmpty, whole.stats.isEmpty, backend.isViewCurrent, !transaction.draft.isSpeculative {
            return true
        }
        guard let commit = try prepare(whole, of: transaction) else { return false }
        let writer = TransactionScheduler.Coordinator.Writer.commit(state, hasTicket: priority?.hasTicket == true)
        var direct: OpenAttempt.DirectWrite?
        if let outer = scheduler.attempt {
            // For the closure that started this task, the commit is a direct write.
            move(to: .committing)
            direct = try await outer.admit(.multi, commit.body, to: host)
        } else if let pause = scheduler.pause(for: .multi, commit.body, by: writer) {
            move(to: .committing)
            _ = await pause.value()
        }
        var conflicting: [UInt8]?
        for check in commit.checks where conflicting == nil {
            conflicting = try await validate(check, transaction, backend)
        }
        if !commit.checks.isEmpty { duration = start.map { scheduler.now - $0 } }
        if conflicting == nil {
            if CallLimit.isGivenUp { throw CallLimit.error("transaction") }
            if !state.hasTurn { move(to: .committing) }
            let (reply, zxid) = try await backend.commit(
                transaction, as: commit.body, isReadOnly: commit.request.writes.isEmpty,
                turn: state.hasTurn ? TransactionTurn(run: self) : nil)
            invariant(state.stage == .committing, "a backend has kept the turn")
            direct?.finish(.ok, reply)
            conflicting = try conflict(of: commit.request, in: reply)
            transaction.zxid = zxid
        }
        guard let path = conflicting else {
            guard let error = commit.sizeError else { return true }
            let hint = "; direct reads of the znodes that it touches count too, so read those through the transaction"
            throw AviaryError(.tooLarge, error.message + (commit.checks.isEmpty ? "" : hint))
        }
        direct?.forget()
        try history.add(
            path, name: scheduler.clientPath(path).short, isOwn: attempt.hasInvalidated(path, in: whole),
            isSplit: !commit.checks.isEmpty)
        await protectReads(of: commit, duration: duration, keepsTurn: keepsTurn)
        return false
    }

    /// Encodes the commit, and splits one that is too large. Returns nil if the closure must run again.
    private func prepare(_ whole: CommitRequest, of transaction: WriteTransaction) throws(AviaryError) -> Commit? {
        var commit = Commit(whole: whole, request: whole)
        commit.sizeError = encode(whole, into: commit.body)
        if commit.sizeError != nil, !whole.stats.isEmpty {
            // The checks take too long for a turn.
            move(to: .committing)
            let parts = transaction.draft.splitRequest
            commit.checks = parts.checks.rooted(at: scheduler.root).statBatches(
                byteCountMax: scheduler.commitByteCountMax)
            commit.request = parts.commit.rooted(at: scheduler.root)
            commit.sizeError = encode(commit.request, into: commit.body)
            reserveReads(of: whole)
        }
        guard commit.sizeError != nil else { return commit }
        // A commit includes the uncommitted data that it has read. It may fit once its predecessors have committed.
        if transaction.draft.isSpeculative, !exchange(&history.awaitsCommits, with: true) { return nil }
        // The size of the writes can depend on the reads, so this error needs validation too.
        transaction.draft.discardWrites()
        commit.request.writes = []
        if let error = encode(commit.request, into: commit.body) { throw error }
        return commit
    }

    /// After a conflict, makes other writers wait for the next attempt.
    private func protectReads(of commit: Commit, duration: Duration?, keepsTurn: Bool) async {
        if !keepsTurn { reserveReads(of: commit.whole) }
        guard let duration else { return }
        priority = priority ?? PriorityRequest(for: state.number, scheduler: scheduler, host: host)
        await priority?.update(
            for: commit.whole, conflicts: history.paths, duration: duration,
            keepsTurn: keepsTurn && commit.checks.isEmpty)
    }

    private func reserveReads(of request: CommitRequest) {
        guard state.turnMilliseconds > 0 else { return }
        let claim = TicketClaim(request.claim(conflicts: history.paths, byteCountMax: .max))
        let deadline = scheduler.now + .milliseconds(min(scheduler.viewLifetimeMilliseconds, 1 << 40))
        scheduler.coordinate { $0.reserve(claim, for: state.number, until: deadline) }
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
            history.awaitsCommits = true
            return false
        }
        if let failure = transaction.failure { try history.expiries.tolerate(failure) }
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
}
