package import CoreTypes
internal import Synchronization
internal import ZnodeTransactions
package import ZooKeeperWire

/// Runs the transactions of one store or client. It is the asynchronous shell of their `TransactionCoordinator`.
package final class TransactionScheduler: Sendable {
    typealias Coordinator = TransactionCoordinator<LimitedCall<Bool>>

    private let state = Mutex((coordinator: Coordinator(), isTicking: false))
    // Copies that a write reads without the mutex.
    private let hasClaim = Atomic(false)
    private let hasReservation = Atomic(false)
    private let transactionCount = Atomic(0)
    let runtime: any LibraryRuntime
    /// The chroot, or empty.
    let root: [UInt8]
    let commitByteCountMax: Int
    let viewLifetimeMilliseconds: Int
    /// All tickets of a store or client have one path, so that lost deletes cannot fill the queue.
    let ticketPath: String

    package init(
        root: String = "", commitByteCountMax: Int, viewLifetimeMilliseconds: Int,
        runtime: any LibraryRuntime = TaskRuntime()
    ) {
        self.root = Array(root.utf8)
        self.commitByteCountMax = commitByteCountMax
        self.viewLifetimeMilliseconds = viewLifetimeMilliseconds
        self.runtime = runtime
        ticketPath = "\(TicketQueue.parent)/\(TicketQueue.prefix)\(String(runtime.randomNumber(), radix: 16))"
    }

    // MARK: The coordinator

    var now: Duration { .nanoseconds(runtime.nanoseconds) }

    /// Gives the coordinator an input, resumes the calls that it wakes, and keeps its timer running.
    @inline(__always)
    func coordinate<Value: Sendable>(isTick: Bool = false, _ input: (inout Coordinator) -> Value) -> Value {
        let (value, startsTimer) = state.withLock { state in
            let value = input(&state.coordinator)
            publish(&state.coordinator)
            if isTick { state.isTicking = false }
            return (value, state.coordinator.needsTicks && !exchange(&state.isTicking, with: true))
        }
        if startsTimer { scheduleTick() }
        return value
    }

    private func publish(_ coordinator: inout Coordinator) {
        hasClaim.store(coordinator.hasClaim, ordering: .relaxed)
        hasReservation.store(coordinator.hasReservation, ordering: .relaxed)
        guard !coordinator.waits.wakeUps.isEmpty else { return }
        for (call, isGranted) in coordinator.waits.wakeUps { call.end(isGranted) }
        coordinator.waits.wakeUps.removeAll(keepingCapacity: true)
    }

    private func scheduleTick() {
        runtime.schedule(afterNanoseconds: Int64(Coordinator.tickMilliseconds) * 1_000_000) { [self] in
            coordinate(isTick: true) { $0.tick(now: now) }
        }
    }

    /// Returns the call to wait for, or nil if the write may proceed.
    func pause(for operation: OpCode, _ body: ByteBuilder, by writer: Coordinator.Writer) -> LimitedCall<Bool>? {
        guard hasClaim.load(ordering: .relaxed) || hasReservation.load(ordering: .relaxed) else { return nil }
        return coordinate { $0.admit(operation, body.bytes, by: writer) { LimitedCall() } }
    }

    /// See `TransactionWait.foreignClaim`.
    package func setForeignClaim(_ claim: TicketClaim?) { coordinate { $0.replaceForeignClaim(with: claim) } }

    /// For the simulator.
    package var lostWakeUp: TransactionWait? { coordinate { $0.lostWakeUp } }

    package func plantLostWakeUp(of wait: TransactionWait?) { coordinate { $0.waits.ignoredWait = wait } }

    // MARK: Transactions and writes

    /// The attempt inside whose closure the calling task runs.
    package var attempt: OpenAttempt? { OpenAttempt.current(of: self) }

    /// The locks of this store under which the calling task writes; nil if there are none.
    package var fence: Fence? { LockScope.fence(of: self) }

    /// Runs a closure until it commits.
    package func run<Value>(
        on host: any TransactionHost, _ options: TransactionOptions, isolation: isolated (any Actor)? = #isolation,
        _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        guard options.retryLimit ?? 0 >= 0, options.lockMilliseconds >= 0 else {
            throw AviaryError(.badArguments, "retryLimit and lockMilliseconds must not be negative")
        }
        if attempt?.isOfCurrentTask == true {
            throw AviaryError(.badArguments, "transactions cannot be nested; pass the outer transaction instead")
        }
        let initial = TransactionState(
            number: transactionCount.wrappingAdd(1, ordering: .relaxed).newValue,
            actor: isolation.map { ObjectIdentifier($0) },
            turnMilliseconds: min(options.lockMilliseconds, viewLifetimeMilliseconds))
        let run = TransactionRun(initial, scheduler: self, host: host, retryLimit: options.retryLimit)
        defer { run.end() }
        let fence = fence
        while true {
            guard let transaction = try await run.begin() else { continue }
            let attempt = OpenAttempt(transaction, number: initial.number, of: self)
            var result: Result<Value, any Error>
            do {
                result = .success(
                    try await OpenAttempt.$innermost.withValue(attempt) {
                        _ = isolation
                        try await fence?.check(in: transaction)
                        return try await body(transaction)
                    })
            } catch {
                result = .failure(error)
            }
            attempt.end()
            transaction.end(&result)
            if Task.isCancelled {
                run.move(to: .preparing)
                // Cancellation ends a loop over a stream without an error, so the closure may have done only a part.
                if case .failure(let error as CancellationError) = result { throw error }
                throw CallLimit.error("transaction")
            }
            if try await run.commit(transaction, attempt) { return try result.get() }
        }
    }

    /// Commits a request that was built without a view, and so needs no lock.
    ///
    /// - Returns: false if nothing was written. The caller then uses `run`, which also finds the precise error.
    func commit(_ request: CommitRequest, on host: any TransactionHost) async throws(AviaryError) -> Bool {
        guard !checksWrites, fence == nil, !Task.isCancelled, !hasReservation.load(ordering: .relaxed),
            request.operationCount <= Limits.multiOperationCountMax
        else {
            return false
        }
        let body = ByteBuilder(capacity: 512)
        request.rooted(at: root).encode(into: body)
        guard body.count <= commitByteCountMax, let reply = try await host.submitCommit(body) else { return false }
        guard let outcome = try? request.outcome(reply.bytes) else {
            throw AviaryError(.system, "cannot decode the result of the transaction")
        }
        return outcome == .committed
    }

    /// Whether a direct write must call `admit`.
    package var checksWrites: Bool { hasClaim.load(ordering: .relaxed) || attempt != nil }

    /// Returns when a direct write may be submitted. The caller passes its reply to the result.
    ///
    /// - Throws: `badArguments` if the write would make the enclosing transaction conflict.
    @inline(never)
    package func admit(_ operation: OpCode, to store: any TransactionHost, _ fill: (ByteBuilder) -> Void)
        async throws(AviaryError) -> OpenAttempt.DirectWrite?
    {
        let body = ByteBuilder()
        let attempt = attempt
        fill(body)
        let direct = try await attempt?.admit(operation, body, to: store)
        _ = await pause(for: operation, body, by: .direct(isInClosure: attempt != nil))?.value()
        return direct
    }

    func clientPath(_ path: [UInt8]) -> String {
        path.count > root.count ? String(utf8: Array(path[root.count...])) : "/"
    }
}
