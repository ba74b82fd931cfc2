internal import CoreTypes
internal import FoundationEssentials
internal import Synchronization
package import ZnodeTransactions
internal import ZooKeeperWire

/// The reads and writes of one attempt of `TransactionalStore.write`.
///
/// Reads see the transaction's own writes. They return no Stat, because zxids and times are assigned at commit. The
/// closure may catch `noNode`, `nodeExists`, `notEmpty`, `noChildrenForEphemerals` and `badArguments`, and continue.
/// Any other error ends the attempt, even if the closure catches it.
///
/// A lock makes each read and write atomic, so the closure may pass the transaction to its child tasks.
public final class WriteTransaction: @unchecked Sendable {
    /// The data of a znode.
    public struct Content: Hashable, Sendable {
        /// The data, or nil if it is null.
        public var data: [UInt8]?

        /// The data as text, or nil if the data is null or is not valid UTF-8.
        public var text: String? { data.flatMap { String(validating: $0, as: UTF8.self) } }

        /// Decodes the data as JSON.
        ///
        /// - Throws: the decoder's error.
        public func decoded<Value: Decodable>(_ type: Value.Type) throws -> Value {
            try JSONDecoder().decode(type, from: Data(data ?? []))
        }
    }

    private let lock = Mutex(())
    package var draft: TransactionDraft
    private var remote: FetchedView?
    private let dataByteCountMax: Int
    private var writtenByteCount = 0
    /// An error that the commit cannot validate, so the attempt must not commit.
    package private(set) var failure: AviaryError?
    private var hasEnded = false

    package init(_ draft: consuming TransactionDraft, dataByteCountMax: Int) {
        self.draft = draft
        self.dataByteCountMax = dataByteCountMax
    }

    package convenience init(reading backend: any ViewBackend, dataByteCountMax: Int) {
        let remote = FetchedView(backend)
        self.init(TransactionDraft(remote), dataByteCountMax: dataByteCountMax)
        self.remote = remote
    }

    // MARK: Reads

    /// Returns the data of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`.
    public nonisolated(nonsending) func get(_ path: String) async throws(AviaryError) -> Content {
        try await perform(path) { draft, path throws(ViewFailure) in Content(data: try draft.data(at: path)) }
    }

    /// Returns whether a znode exists.
    public nonisolated(nonsending) func exists(_ path: String) async throws(AviaryError) -> Bool {
        try await perform(path) { draft, path throws(ViewFailure) in try draft.exists(path) }
    }

    /// Returns the names of a range of children; see `ReadView.childNames`. The transaction then conflicts with the
    /// creation or deletion of any child, even outside the range.
    ///
    /// - Throws: `AviaryError`: `noNode`.
    public nonisolated(nonsending) func childNames(
        of path: String, after: String? = nil, before: String? = nil, limit: Int = .max, descending: Bool = false
    ) async throws(AviaryError) -> [String] {
        let range = try ChildRange(after, before, limit, descending, .names)
        return try await perform(path) { draft, path throws(ViewFailure) in
            try draft.childNames(of: path, in: range).map(String.init(utf8:))
        }
    }

    // MARK: Writes

    /// Creates a znode. An ephemeral znode belongs to the built-in session of the store or client.
    ///
    /// - Returns: the path, which ends in the sequence number in a sequential mode.
    /// - Throws: `AviaryError`: `nodeExists`, `noNode` (no parent), `noChildrenForEphemerals`, `tooLarge`.
    @discardableResult
    public nonisolated(nonsending) func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> String {
        let ttl = mode.timeToLiveMilliseconds
        guard (1...Limits.ttlMillisecondsMax).contains(ttl ?? 1) else {
            throw AviaryError(ErrorCode.badArguments, path: path, mode: mode)
        }
        return try await perform(path, writing: data) { draft, path throws(ViewFailure) in
            String(utf8: try draft.create(path, data, mode: mode.createMode, ttlMilliseconds: ttl, acl: ACL(access)))
        }
    }

    /// Creates a znode that holds UTF-8 text.
    @discardableResult
    public nonisolated(nonsending) func create(
        _ path: String, _ text: String, mode: NodeMode = .persistent
    ) async throws(AviaryError) -> String {
        try await create(path, Array(text.utf8), mode: mode)
    }

    /// Sets the data of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `tooLarge`.
    public nonisolated(nonsending) func set(_ path: String, _ data: [UInt8]?) async throws(AviaryError) {
        try await perform(path, writing: data) { draft, path throws(ViewFailure) in
            try draft.perform(.set(data), at: path)
        }
    }

    /// Sets the data of a znode to UTF-8 text.
    public nonisolated(nonsending) func set(_ path: String, _ text: String) async throws(AviaryError) {
        try await set(path, Array(text.utf8))
    }

    /// Sets the data of a znode, creating the znode and its ancestors if necessary.
    ///
    /// - Throws: the errors of `set` and `create`.
    public nonisolated(nonsending) func put(_ path: String, _ data: [UInt8]?) async throws(AviaryError) {
        if try await exists(path) { return try await set(path, data) }
        if let parent = path.parentPath, try await !exists(parent) { try await put(parent, []) }
        try await create(path, data)
    }

    /// Stores UTF-8 text in a znode. See `put`.
    public nonisolated(nonsending) func put(_ path: String, _ text: String) async throws(AviaryError) {
        try await put(path, Array(text.utf8))
    }

    /// Stores a value in a znode as JSON. See `put`.
    public nonisolated(nonsending) func put(_ path: String, json value: some Encodable) async throws {
        try await put(path, Array(try JSONEncoder().encode(value)))
    }

    /// Deletes a childless znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `notEmpty`.
    public nonisolated(nonsending) func delete(_ path: String) async throws(AviaryError) {
        try await perform(path) { draft, path throws(ViewFailure) in try draft.perform(.delete, at: path) }
    }

    // MARK: Internals

    /// Runs the closure. Its result, or its error, counts only if `draft.request` then commits.
    package nonisolated(nonsending) func run<Value>(
        _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async -> Result<Value, any Error> {
        var result: Result<Value, any Error>
        do {
            result = .success(try await body(self))
        } catch {
            result = .failure(error)
        }
        lock.withLock { _ in hasEnded = true }
        // The size of a write can depend on the reads, so this error needs validation too.
        if let error = failure, error.code == .tooLarge, draft.request.reads.count <= Limits.multiOperationCountMax {
            (result, failure) = (.failure(error), nil)
        }
        if case .failure = result { draft.discardWrites() }
        return result
    }

    @inline(__always)
    private nonisolated(nonsending) func perform<Value: Sendable>(
        _ path: String, writing data: [UInt8]? = nil,
        _ step: (inout TransactionDraft, [UInt8]) throws(ViewFailure) -> Value
    ) async throws(AviaryError) -> Value {
        while true {
            let value = try lock.withLock { _ throws(AviaryError) in try attempt(path, data?.count ?? 0, step) }
            if let value { return value }
            await fetch()
        }
    }

    private nonisolated(nonsending) func fetch() async {
        do throws(AviaryError) {
            try await remote?.fetch()
        } catch {
            lock.withLock { _ in if !hasEnded { failure = error } }
        }
    }

    /// Returns nil if a response must be fetched first.
    private func attempt<Value>(
        _ path: String, _ dataByteCount: Int, _ step: (inout TransactionDraft, [UInt8]) throws(ViewFailure) -> Value
    ) throws(AviaryError) -> Value? {
        if hasEnded { throw AviaryError(.badArguments, "the transaction has ended; use it only inside its closure") }
        if let failure { throw failure }
        try check(dataByteCount, atMost: dataByteCountMax, "bytes of data", path)
        let value: Value
        do throws(ViewFailure) {
            value = try step(&draft, Array(path.utf8))
        } catch {
            if error == .notFetched { return nil }
            let catchable: [ErrorCode] = [.noNode, .nodeExists, .notEmpty, .noChildrenForEphemerals, .badArguments]
            if !catchable.contains(where: { error == .refused($0) }) { failure = AviaryError(error, path: path) }
            try checkOperationCount(path)
            throw AviaryError(error, path: path)
        }
        writtenByteCount += dataByteCount
        try check(writtenByteCount, atMost: Limits.embeddedWriteByteCountMax, "bytes in one transaction", path)
        try checkOperationCount(path)
        return value
    }

    private func checkOperationCount(_ path: String) throws(AviaryError) {
        let count = draft.request.reads.count + draft.request.writes.count
        try check(count, atMost: Limits.multiOperationCountMax, "paths and writes in one transaction", path)
    }

    private func check(_ count: Int, atMost limit: Int, _ unit: StaticString, _ path: String) throws(AviaryError) {
        guard count > limit else { return }
        let error = AviaryError(.tooLarge, "\(path.short): \(count) \(unit); the limit is \(limit)")
        failure = error
        throw error
    }
}

extension CommitRequest {
    /// Returns the index of the read that was out of date, or nil if the transaction has committed.
    ///
    /// - Throws: the error of the operation that failed.
    package func conflict(in reply: ResultBody) throws(AviaryError) -> Int? {
        switch try? outcome(reply.bytes) {
        case .committed: return nil
        case .conflict(let index): return index
        case .failed(let code, let path): throw AviaryError(code, path: String(utf8: path))
        case nil: throw AviaryError(.system, "cannot decode the result of the transaction")
        }
    }
}

extension AviaryError {
    /// A tree below command version 5 rejects a multi with `checkRead` as malformed.
    package static var transactionsNeedUpgrade: AviaryError {
        AviaryError(
            .notReady,
            "the transaction was not applied, because command version 5 is not active; upgrade and start every replica")
    }
}
