package import CoreTypes
internal import ZnodeTransactions
package import ZooKeeperWire

/// Coordinates the transactions of one store or client with each other, and with its direct reads and writes.
package final class TransactionScheduler: Sendable {
    package let priority = WritePriority()
    let lock = TransactionLock()
    let reservations = ReadReservations()
    /// The chroot, or empty.
    let root: [UInt8]
    let commitByteCountMax: Int
    let viewLifetimeMilliseconds: Int

    package init(root: String = "", commitByteCountMax: Int, viewLifetimeMilliseconds: Int) {
        self.root = Array(root.utf8)
        self.commitByteCountMax = commitByteCountMax
        self.viewLifetimeMilliseconds = viewLifetimeMilliseconds
    }

    /// The attempt inside whose closure the calling task runs.
    package var attempt: OpenAttempt? { OpenAttempt.current(of: self) }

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
        let run = TransactionRun(self, host, options, actor: isolation.map { ObjectIdentifier($0) })
        defer { run.end() }
        while true {
            guard let transaction = try await run.begin() else { continue }
            let attempt = OpenAttempt(transaction, of: self)
            var result: Result<Value, any Error>
            do {
                result = .success(
                    try await OpenAttempt.$innermost.withValue(attempt) {
                        _ = isolation
                        return try await body(transaction)
                    })
            } catch {
                result = .failure(error)
            }
            attempt.end()
            transaction.end(&result)
            if try await run.commit(transaction, attempt) { return try result.get() }
        }
    }

    /// Commits a request that was built without a view, and so needs no lock.
    ///
    /// - Returns: false if nothing was written. The caller then uses `run`, which also finds the precise error.
    func commit(_ request: CommitRequest, on host: any TransactionHost) async throws(AviaryError) -> Bool {
        guard !checksWrites, reservations.isEmpty, request.operationCount <= Limits.multiOperationCountMax else {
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
    package var checksWrites: Bool { priority.isHeld || attempt != nil }

    /// Returns when a direct write may be submitted. The caller passes its reply to the result.
    ///
    /// - Throws: `badArguments` if the write would make the enclosing transaction conflict.
    @inline(never)
    package func admit(_ operation: OpCode, to store: any CoordinationStore, _ fill: (ByteBuilder) -> Void)
        async throws(AviaryError) -> OpenAttempt.DirectWrite?
    {
        let (body, attempt) = (ByteBuilder(), attempt)
        fill(body)
        let direct = try await attempt?.admit(operation, body, to: store)
        _ = await priority.pause(for: operation, body, by: attempt == nil ? .other : .holder)?.value()
        return direct
    }

    func clientPath(_ path: [UInt8]) -> String {
        path.count > root.count ? String(utf8: Array(path[root.count...])) : "/"
    }
}
