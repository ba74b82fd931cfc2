internal import CoreTypes
internal import FoundationEssentials
internal import Synchronization
package import ZnodeTransactions
internal import ZooKeeperWire

/// The reads and writes of one attempt of `TransactionalStore.write`.
///
/// Reads see the transaction's own writes, except for `stat`, because zxids and times are assigned at commit. The
/// closure may catch `noNode`, `nodeExists`, `notEmpty`, `noChildrenForEphemerals` and `badArguments`, and continue.
/// Any other error ends the attempt, even if the closure catches it.
///
/// A lock makes each read and write atomic, so the closure may pass the transaction to its child tasks.
public final class WriteTransaction: ZnodeReader, @unchecked Sendable {
    /// The data of a znode.
    public struct Content: Hashable, Sendable {
        /// The data, or nil if it is null.
        public var data: [UInt8]?
        let origin: DataOrigin

        /// The data as text, or nil if the data is null or is not valid UTF-8.
        public var text: String? { data.flatMap { String(validating: $0, as: UTF8.self) } }

        /// Decodes the data as JSON.
        ///
        /// - Throws: the decoder's error, whose description names the znode.
        public func decoded<Value: Decodable>(_ type: Value.Type) throws -> Value {
            try origin.decode(type, from: data)
        }
    }

    private let lock = Mutex(())
    package var draft: TransactionDraft
    private let remote: FetchedView?
    private let dataByteCountMax: Int
    private var writtenByteCount = 0
    /// An error that the commit cannot validate, so the attempt must not commit.
    private(set) var failure: AviaryError?
    private var hasEnded = false

    /// The zxid of the view, and later that of the commit.
    var zxid: Int64

    package init(_ draft: consuming TransactionDraft, zxid: Int64, remote: FetchedView? = nil, dataByteCountMax: Int) {
        self.draft = draft
        self.zxid = zxid
        self.remote = remote
        self.dataByteCountMax = dataByteCountMax
    }

    // MARK: Reads

    /// Returns the data of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`.
    public nonisolated(nonsending) func get(_ path: String) async throws(AviaryError) -> Content {
        try await perform(path) { draft, bytes throws(ViewFailure) in
            Content(data: try draft.data(at: bytes), origin: DataOrigin(path))
        }
    }

    /// Returns the data of a znode, or nil if the znode does not exist.
    public nonisolated(nonsending) func find(_ path: String) async throws(AviaryError) -> ZnodeValue? {
        try await perform(path) { draft, bytes throws(ViewFailure) in
            try draft.exists(bytes, wantsData: true) ? ZnodeValue(path: path, data: try draft.data(at: bytes)) : nil
        }
    }

    /// Like `find`, for several znodes. A client's reads share a round trip.
    public nonisolated(nonsending) func find(_ paths: [String]) async throws(AviaryError) -> [ZnodeValue?] {
        await prefetch(paths.map { Array($0.utf8) })
        var values: [ZnodeValue?] = []
        for path in paths { values.append(try await find(path)) }
        return values
    }

    /// Returns the Stat that a znode had before this transaction, or nil if it did not exist. The transaction then
    /// conflicts with any change of that Stat.
    public nonisolated(nonsending) func stat(_ path: String) async throws(AviaryError) -> NodeStat? {
        try await perform(path) { draft, path throws(ViewFailure) in try draft.stat(at: path).map { NodeStat($0) } }
    }

    /// Returns whether a znode exists.
    public nonisolated(nonsending) func exists(_ path: String) async throws(AviaryError) -> Bool {
        try await perform(path) { draft, path throws(ViewFailure) in try draft.exists(path) }
    }

    /// Returns the names of a range of children; see `ReadView.childNames`. The transaction then conflicts with the
    /// creation or deletion of a child in that range. A listing that reaches its limit ends at its last name.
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
        await prefetch([path, path.parentPath ?? path].map { Array($0.utf8) }, wantsData: false)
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

    /// Deletes a znode and its descendants, at most about 32,000. A client's request holds about 10,000.
    ///
    /// - Returns: the number of znodes deleted, which is 0 if the znode did not exist.
    /// - Throws: `AviaryError`: `tooLarge`.
    @discardableResult
    public nonisolated(nonsending) func deleteTree(_ path: String) async throws(AviaryError) -> Int {
        guard try await exists(path) else { return 0 }
        var (paths, next) = ([path], 0)
        while next < paths.count {
            let parent = paths[next]
            let children = try await childNames(of: parent, limit: Limits.multiOperationCountMax).map(
                parent.appendingName)
            await prefetch(children.map { Array($0.utf8) }, wantsData: false)
            // Touching them now enforces the limit before the list grows further.
            for child in children where try await exists(child) { paths.append(child) }
            next += 1
        }
        for path in paths.reversed() { try await delete(path) }
        return paths.count
    }

    // MARK: Internals

    /// Ends the attempt. The closure's result, or its error, counts only if `draft.request` then commits.
    func end<Value>(_ result: inout Result<Value, any Error>) {
        lock.withLock { _ in hasEnded = true }
        if case .failure = result { draft.discardWrites() }
        guard let error = failure, error.code == .tooLarge else { return }
        // The size of a write can depend on the reads, so this error needs validation too.
        draft.discardWrites()
        if draft.operationCount <= Limits.multiOperationCountMax { (result, failure) = (.failure(error), nil) }
    }

    /// Nil after the end.
    func reads(around path: String) -> CommitRequest? {
        lock.withLock { _ in hasEnded ? nil : draft.reads(around: Array(path.utf8)) }
    }

    /// Has the commit validate a read that was made outside the transaction.
    func expect(_ stat: Stat?, at path: String) {
        lock.withLock { _ in if !hasEnded { _ = draft.expect(stat, at: Array(path.utf8)) } }
    }

    var isRemote: Bool { remote != nil }

    /// Reads the committed state on which this attempt is based. The commit does not validate those reads.
    func unvalidatedReader() -> any ZnodeReader {
        let fetched = remote?.cache.map(FetchedView.init)
        return lock.withLock { _ in
            let reader = WriteTransaction(
                TransactionDraft(fetched ?? draft.source), zxid: zxid, remote: fetched, dataByteCountMax: 0)
            reader.hasEnded = hasEnded
            return reader
        }
    }

    /// For data that a step of `edit` has computed.
    func checkSize(of data: [UInt8], at path: @autoclosure () -> String) throws(AviaryError) {
        if data.count > dataByteCountMax { try check(data.count, atMost: dataByteCountMax, "bytes of data", path()) }
    }

    /// Lets a client fetch znodes in one round trip. The reads that follow report any error.
    @inline(__always)
    nonisolated(nonsending) func prefetch(_ paths: @autoclosure () -> [[UInt8]], wantsData: Bool = true) async {
        if let cache = remote?.cache { await cache.prefetch(paths(), wantsData: wantsData) }
    }

    /// Runs several reads and writes as one step. A client repeats the step after each read that it must fetch.
    package nonisolated(nonsending) func edit<Value: Sendable>(
        _ path: String, writing data: [UInt8]? = nil, _ step: (inout TransactionDraft) throws -> Value
    ) async throws -> Value {
        try await perform(path, writing: data) { draft, _ throws(ViewFailure) -> Result<Value, any Error> in
            do {
                return .success(try step(&draft))
            } catch {
                if let failure = error as? ViewFailure { throw failure }
                return .failure(error)
            }
        }.get()
    }

    @inline(__always)
    private nonisolated(nonsending) func perform<Value: Sendable>(
        _ path: String, writing data: [UInt8]? = nil,
        _ step: (inout TransactionDraft, [UInt8]) throws(ViewFailure) -> Value
    ) async throws(AviaryError) -> Value {
        while true {
            let (value, missing) = try lock.withLock { _ throws(AviaryError) in
                (try attempt(path, data?.count ?? 0, step), remote?.takeMissing())
            }
            if let value { return value }
            if let missing { await fetch(missing) }
        }
    }

    private nonisolated(nonsending) func fetch(_ request: ViewCache.Request) async {
        do throws(AviaryError) {
            try await remote?.cache?.fetch(request)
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
        let count = draft.operationCount
        try check(count, atMost: Limits.multiOperationCountMax, "paths and writes in one transaction", path)
    }

    private func check(_ count: Int, atMost limit: Int, _ unit: StaticString, _ path: String) throws(AviaryError) {
        guard count > limit else { return }
        let error = AviaryError(.tooLarge, "\(path.short): \(count) \(unit); the limit is \(limit)")
        failure = error
        throw error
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
