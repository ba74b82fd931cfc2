/// A queue of jobs: each is done by one program, and by another one if that does not finish it.
///
/// ```swift
/// let jobs = ZnodeQueue(store, "/jobs")
/// try await jobs.add(Array("resize 7".utf8))
/// try await jobs.withNext { job in try await resize(job.data) }
/// ```
///
/// A job is there until its closure has returned. If the program ends before, or is cut off from the others for longer than
/// the session's timeout, somebody else gets it: so a job may be begun more than once, and is finished once.
///
/// The znodes are those of kazoo's `LockingQueue`, so its clients can take part.
public struct ZnodeQueue: Sendable {
    /// A job that was taken.
    public struct Job: Sendable {
        /// Its name in the queue.
        public let name: String
        /// What was added.
        public let data: [UInt8]
        /// Higher than that of whoever had this job before.
        public let fencingNumber: Int64
    }

    private let store: any CoordinationStore
    private let path: String
    private let sessionTimeoutMilliseconds: Int

    private var entries: String { path.appendingName("entries") }
    private var taken: String { path.appendingName("taken") }

    /// - Parameters:
    ///   - store: where the queue is.
    ///   - path: of the znode that the queue lies in; made if it is missing.
    ///   - sessionTimeoutMilliseconds: how long the jobs of a program that is gone wait for another one.
    public init(_ store: some CoordinationStore, _ path: String, sessionTimeoutMilliseconds: Int = 10_000) {
        self.store = store
        self.path = path
        self.sessionTimeoutMilliseconds = sessionTimeoutMilliseconds
    }

    /// Adds a job.
    ///
    /// - Parameters:
    ///   - data: what the job is.
    ///   - priority: 0 to 999; those with a lower one are taken first, and of equals the oldest.
    /// - Throws: as `CoordinationStore.create`.
    public func add(_ data: [UInt8], priority: Int = 100) async throws(AviaryError) {
        guard (0...999).contains(priority) else {
            throw AviaryError(.badArguments, "\(path.short): a priority of \(priority); it is from 0 to 999")
        }
        let digits = String(String(1_000 + priority).dropFirst())
        try await store.create(
            entries.appendingName("entry-\(digits)-"), data, mode: .persistentSequential, withParents: true)
    }

    /// How many jobs there are, those that are worked on included.
    public func count() async throws(AviaryError) -> Int { try await store.exists(entries)?.childCount ?? 0 }

    /// Waits for a job and runs a closure with it. The job is done when that returns; when it throws, somebody else gets it.
    ///
    /// - Parameter body: its task is cancelled if the job is lost meanwhile.
    /// - Throws: what `body` throws; `sessionExpired` if the job was lost before it was done; `timedOut` and `cancelled` if
    ///   there was none in time (`CoordinationStore.withTimeout`, which also holds for the calls in `body`).
    @discardableResult
    public func withNext<Value: Sendable>(
        _ body: @escaping @Sendable (Job) async throws -> Value
    ) async throws -> Value {
        let (session, job) = try await store.inNewSession(
            for: path, timeoutMilliseconds: sessionTimeoutMilliseconds
        ) { session throws(AviaryError) in (session, try await take(in: session)) }
        // Whatever happens: at the latest this lets others have the job, if it is still there.
        defer { session.closeSoon() }
        let value = try await session.run { try await body(job) }.get()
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
                let text = "\(path.short): \(job.name) was lost before it was done"
                return .failure(AviaryError(.sessionExpired, text))
            }
        }
        try result.get()
        return value
    }

    /// Waits for a job, which is this program's as long as the session lasts.
    private func take(in session: any CoordinationSession) async throws(AviaryError) -> Job {
        for part in [entries, taken] where try await store.exists(part) == nil { try await store.createIfMissing(part) }
        while true {
            // Before the look: whatever comes behind it is told.
            let changes = try await store.watch(path, .subtree)
            defer { changes.cancel() }
            if let job = try await takeFirst(in: session) { return job }
            try await changes.waitForOne(in: session, path)
        }
    }

    /// Most often the first one or two can be had.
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

    /// - Returns: nil if somebody else was faster.
    private func take(_ name: String, in session: any CoordinationSession) async throws(AviaryError) -> Job? {
        var transaction = Transaction()
        transaction.check(entries.appendingName(name))
        transaction.create(taken.appendingName(name), mode: .ephemeral)
        do throws(AviaryError) {
            guard case .created(_, let stat) = try await session.commit(transaction).last else { return nil }
            let data = try await store.get(entries.appendingName(name)).data ?? []
            return Job(name: name, data: data, fencingNumber: stat.createdZxid)
        } catch {
            if error.code == .nodeExists || error.code == .noNode { return nil }
            throw error
        }
    }
}
