internal import CoreTypes
internal import Synchronization
internal import ZnodeTransactions
package import ZooKeeperWire

/// The task-local marker of a transaction's closure. It catches the calls that use the store directly, instead of the
/// transaction. It applies to one store, and is inert once the closure has ended.
package final class OpenAttempt: Sendable {
    /// The part of a znode that a direct read has revealed.
    package enum Aspect { case all, children, access }

    /// An admitted write. It counts as applied, unless its reply says otherwise.
    package struct DirectWrite: Sendable {
        fileprivate let attempt: OpenAttempt
        fileprivate let indexes: Range<Int>
        fileprivate let isMulti: Bool

        package func finish(_ error: ErrorCode, _ reply: ResultBody) {
            var reader = JuteReader(reply.bytes)
            let header = try? MultiHeader(from: &reader)
            if error != .ok || isMulti && header?.operation == .error { forget() }
        }

        package func forget() {
            attempt.state.withLock { state in
                for index in indexes where state.writes[index].take() != nil { state.appliedCount -= 1 }
            }
        }
    }

    private struct State {
        var transaction: WriteTransaction?
        /// Nil for a write that has failed.
        var writes: [OutsideWrite?] = []
        var appliedCount = 0
        /// For each path that was read directly, the number of `writes` that all those reads have seen.
        var seenCounts: [String: Int] = [:]
    }

    @TaskLocal static var innermost: OpenAttempt?

    private let scheduler: TransactionScheduler
    /// See `TransactionState.number`.
    private let number: Int
    private let outer = OpenAttempt.innermost?.firstOpen { _ in true }
    private let task = OpenAttempt.currentTask
    private let state: Mutex<State>

    private static let writeCountMax = 65_536
    private static var currentTask: Int { withUnsafeCurrentTask { $0?.hashValue ?? 0 } }

    init(_ transaction: WriteTransaction, number: Int, of scheduler: TransactionScheduler) {
        self.number = number
        self.scheduler = scheduler
        state = Mutex(State(transaction: transaction))
    }

    static func current(of scheduler: TransactionScheduler) -> OpenAttempt? {
        innermost?.firstOpen { $0.scheduler === scheduler }
    }

    private func firstOpen(where matches: (OpenAttempt) -> Bool) -> OpenAttempt? {
        matches(self) && transaction != nil ? self : outer?.firstOpen(where: matches)
    }

    private var transaction: WriteTransaction? { state.withLock { $0.transaction } }

    var isOfCurrentTask: Bool { task == Self.currentTask }

    var writeCount: Int { state.withLock { $0.writes.count } }

    func end() { state.withLock { $0.transaction = nil } }

    /// Runs the library's own reads, which reveal nothing to the closure, and may be stale.
    package static func ignoring<Value>(
        _ body: () async throws(AviaryError) -> Value
    ) async throws(AviaryError) -> Value {
        guard innermost != nil else { return try await Safeguards.skipping(body) }
        return try await $innermost.withValue(nil) { () -> Result<Value, AviaryError> in
            do throws(AviaryError) { return .success(try await Safeguards.skipping(body)) } catch {
                return .failure(error)
            }
        }.get()
    }

    /// Has the commit validate a direct read.
    ///
    /// `stat` is nil if the znode was absent, and must not be newer than what the read returned. A view passes the
    /// `writeCount` at which it opened.
    package func noteRead(_ aspect: Aspect = .all, of path: String, _ stat: NodeStat?, writeCount: Int? = nil) {
        // A server synthesizes these replies, so the tree cannot validate them.
        if path == "/zookeeper/config" || stat?.createdZxid == 0 && path.hasPrefix("/keeper/") { return }
        state.withLock { state in
            guard state.transaction != nil else { return }
            state.seenCounts[path] = min(state.seenCounts[path] ?? .max, writeCount ?? state.writes.count)
        }
        transaction?.expect(stat.map { Stat(aspect, of: $0) }, at: path)
    }

    func admit(_ operation: OpCode, _ body: ByteBuilder, to store: any TransactionHost) async throws(AviaryError)
        -> DirectWrite?
    {
        guard let transaction else { return nil }
        let writes = OutsideWrite.all(in: operation, body.bytes)
        for write in writes {
            let path = scheduler.clientPath(write.path)
            guard let request = transaction.reads(around: path)?.rooted(at: scheduler.root) else { return nil }
            guard let read = write.invalidatedPath(in: request) else { continue }
            if await willFail(writes[0], in: store) { break }
            try await refuse(
                """
                \(path.short): not written, because the enclosing transaction has read \(scheduler.clientPath(read).short) \
                and could never commit; write through the transaction instead
                """)
            return nil
        }
        return state.withLock { state in
            let start = state.writes.count
            for write in writes.prefix(Self.writeCountMax - state.appliedCount) { state.writes.append(write) }
            state.appliedCount += state.writes.count - start
            return DirectWrite(attempt: self, indexes: start..<state.writes.count, isMulti: operation == .multi)
        }
    }

    /// A write that fails invalidates nothing. `put` and `createIfMissing` make such writes.
    private func willFail(_ write: OutsideWrite, in store: any TransactionHost) async -> Bool {
        do throws(AviaryError) {
            let stat = try await store.statUnvalidated(scheduler.clientPath(write.path))
            return write.fails(on: stat.map { ($0.version, $0.aclVersion) })
        } catch {
            return false
        }
    }

    /// Whether a direct write has caused a conflict, because the transaction read the path only afterwards.
    func hasInvalidated(_ path: [UInt8], in request: CommitRequest) -> Bool {
        state.withLock { state in
            // Unlike the transaction's own reads, whose Stats are complete, a direct read has seen the earlier writes.
            var own = request
            own.stats.removeAll { $0.stat?.ctime ?? -1 == -1 }
            let seenCount = state.seenCounts[scheduler.clientPath(path)] ?? 0
            return state.appliedCount == Self.writeCountMax
                || state.writes.enumerated().contains { index, write in
                    guard let write, write.changes(path) else { return false }
                    return write.invalidatedPath(in: index < seenCount ? own : request) == path
                }
        }
    }

    /// Throws `badArguments`, unless the caller is another task and the closure ends within a second. An unstructured task
    /// inherits the marker although the closure does not wait for it.
    private func refuse(_ message: String) async throws(AviaryError) {
        if isOfCurrentTask { throw AviaryError(.badArguments, message) }
        // The closure is marked as ended before the coordinator learns of that, so no wake-up is missed.
        let call = scheduler.coordinate {
            transaction == nil ? nil : $0.awaitClosure(of: number, until: scheduler.now + .seconds(1), LimitedCall())
        }
        guard let call else { return }
        guard await call.value(grace: .zero) != nil else { throw CallLimit.error("a write inside a transaction") }
        if transaction != nil { throw AviaryError(.badArguments, message) }
    }
}

extension Stat {
    /// The fields that determine an aspect. All others are -1, which matches any value.
    fileprivate init(_ aspect: OpenAttempt.Aspect, of stat: NodeStat) {
        self.init()
        (ctime, mtime, version, cversion, ephemeralOwner, dataLength, numChildren) = (-1, -1, -1, -1, -1, -1, -1)
        czxid = stat.createdZxid
        mzxid = aspect == .all ? stat.modifiedZxid : -1
        pzxid = aspect == .access ? -1 : stat.childrenZxid
        aversion = aspect == .children ? -1 : stat.aclVersion
    }
}

/// Reads that an enclosing transaction does not validate. See `OpenAttempt.ignoring`.
extension CoordinationStore {
    package func statUnvalidated(_ path: String) async throws(AviaryError) -> NodeStat? {
        try await OpenAttempt.ignoring { () throws(AviaryError) in try await exists(path) }
    }

    func existsUnvalidated(_ path: String) async throws(AviaryError) -> Bool { try await statUnvalidated(path) != nil }

    func getUnvalidated(_ path: String) async throws(AviaryError) -> Znode {
        try await OpenAttempt.ignoring { () throws(AviaryError) in try await get(path) }
    }
}
