/// A distributed job queue. Each job goes to one worker at a time, and to another worker if the first does not finish
/// it.
///
/// ```swift
/// let jobs = ZnodeQueue(store, "/jobs")
/// try await jobs.add(Array("resize 7".utf8))
/// try await jobs.withNext { job in try await resize(job.data) }
/// ```
///
/// A job stays in the queue until its closure returns. If the worker dies first, or is partitioned for longer than the
/// session timeout, another worker receives the job. A job can therefore be started more than once, but is completed
/// only once.
///
/// The znodes have the layout of kazoo's `LockingQueue`, so kazoo clients can share the queue.
public struct ZnodeQueue: Sendable {
    /// A job that a worker has claimed.
    public struct Job: Sendable {
        /// The name of the job's znode.
        public let name: String
        /// The data that was passed to `add`.
        public let data: [UInt8]
        /// The fencing token, which is higher than that of every earlier claim of this job.
        public let fencingToken: Int64
    }

    private let store: any CoordinationStore
    private let path: String
    private let sessionTimeoutMilliseconds: Int

    private var entries: String { path.appendingName("entries") }
    private var taken: String { path.appendingName("taken") }

    /// Creates a handle for a queue.
    ///
    /// - Parameters:
    ///   - store: the store or client to use.
    ///   - path: the queue's root znode, which is created if it is missing.
    ///   - sessionTimeoutMilliseconds: how long a dead worker keeps its job. An embedded cluster uses at least 1,000.
    public init(_ store: some CoordinationStore, _ path: String, sessionTimeoutMilliseconds: Int = 10_000) {
        self.store = store
        self.path = path
        self.sessionTimeoutMilliseconds = sessionTimeoutMilliseconds
    }

    /// Adds a job.
    ///
    /// - Parameters:
    ///   - data: the job's payload.
    ///   - priority: from 0 to 999. Lower values are taken first, and jobs of equal priority are taken oldest first.
    /// - Throws: the same errors as `CoordinationStore.create`.
    public func add(_ data: [UInt8], priority: Int = 100) async throws(AviaryError) {
        guard (0...999).contains(priority) else {
            throw AviaryError(.badArguments, "\(path.short): invalid priority \(priority): it must be from 0 to 999")
        }
        let digits = String(String(1_000 + priority).dropFirst())
        try await store.create(
            entries.appendingName("entry-\(digits)-"), data, mode: .persistentSequential, withParents: true)
    }

    /// Returns the number of jobs, including those in progress.
    public func count() async throws(AviaryError) -> Int { try await store.exists(entries)?.childCount ?? 0 }

    /// Waits for a job and passes it to a closure. If the closure returns, the job is removed. If it throws, or its
    /// task is cancelled, the job becomes available again.
    ///
    /// - Parameter body: processes the job. Its task is cancelled if the claim is lost.
    /// - Throws: the error that `body` throws; `sessionExpired` if the claim was lost before the job finished;
    ///   `timedOut` or `cancelled` if no job arrived in time. A deadline set with `CoordinationStore.withTimeout` also
    ///   covers the calls in `body`.
    @discardableResult
    public func withNext<Value: Sendable>(
        _ body: @escaping @Sendable (Job) async throws -> Value
    ) async throws -> Value {
        let (session, job) = try await store.inNewSession(
            for: path, timeoutMilliseconds: sessionTimeoutMilliseconds
        ) { session throws(AviaryError) in (session, try await take(in: session)) }
        // Closing the session releases the claim if the job was not completed.
        defer { session.closeSoon() }
        let value: Value
        do {
            value = try await session.run { [path] in
                let value = try await body(job)
                // Cancellation ends a loop over a stream without an error, so the job may be unfinished.
                if Task.isCancelled { throw CallLimit.error(path.short) }
                return value
            }.get()
        } catch {
            let isCancellation = error is CancellationError || AviaryError.Code.cancelled ~= error
            throw isCancellation && !session.isOpen && !Task.isCancelled ? lostClaim(on: job) : error
        }
        var transaction = Transaction()
        transaction.delete(taken.appendingName(job.name))
        transaction.delete(entries.appendingName(job.name))
        let finished = transaction
        let result = await CallLimit.runEnding { () -> Result<Void, AviaryError> in
            do throws(AviaryError) {
                _ = try await session.commit(finished)
                return .success(())
            } catch {
                guard error.code == .noNode || error.code == .sessionExpired else { return .failure(error) }
                return .failure(lostClaim(on: job))
            }
        }
        try result.get()
        return value
    }

    private func lostClaim(on job: Job) -> AviaryError {
        AviaryError(.sessionExpired, "\(path.short): the claim on \(job.name) was lost before the job finished")
    }

    /// Waits for a job and claims it for the lifetime of the session.
    private func take(in session: any CoordinationSession) async throws(AviaryError) -> Job {
        for part in [entries, taken] where try await store.exists(part) == nil { try await store.createIfMissing(part) }
        while true {
            // Set the watch before reading, so that no later change is missed.
            let changes = try await store.watch(path, .subtree)
            defer { changes.cancel() }
            if let job = try await takeFirst(in: session) { return job }
            try await changes.waitForOne(in: session, path)
        }
    }

    /// The number of jobs to list in the first attempt to find an unclaimed one. A short list is enough, because one of
    /// the first two jobs is usually unclaimed.
    private static let firstLookCount = 4

    private func takeFirst(in session: any CoordinationSession) async throws(AviaryError) -> Job? {
        var (count, looked) = (Self.firstLookCount, 0)
        while true {
            let names = try await store.childNames(of: entries, limit: count)
            let others = Set(try await store.childNames(of: taken, limit: .max))
            for name in names.dropFirst(looked) where !others.contains(name) {
                if let job = try await take(name, in: session) { return job }
            }
            if names.count < count { return nil }
            looked = names.count
            count = count.multipliedReportingOverflow(by: 8).partialValue
        }
    }

    /// Tries to claim the named job by creating an ephemeral znode for it.
    ///
    /// - Returns: nil if another worker has already claimed or completed the job.
    private func take(_ name: String, in session: any CoordinationSession) async throws(AviaryError) -> Job? {
        var transaction = Transaction()
        transaction.check(entries.appendingName(name))
        transaction.create(taken.appendingName(name), mode: .ephemeral)
        do throws(AviaryError) {
            guard case .created(_, let stat) = try await session.commit(transaction).last else { return nil }
            let data = try await store.get(entries.appendingName(name)).data ?? []
            return Job(name: name, data: data, fencingToken: stat.createdZxid)
        } catch {
            if error.code == .nodeExists || error.code == .noNode { return nil }
            throw error
        }
    }
}
