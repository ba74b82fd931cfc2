internal import CoreTypes
internal import ZooKeeperWire

/// A write returns after it is synced to disk and applied locally. Concurrent writes share one sync.
///
/// A write that throws was not applied, unless the code is `stopped` or `outcomeUnknown`. Any write in a cluster or
/// inside `withTimeout` can throw `outcomeUnknown`. A write waits while the earlier ones in flight exceed 16 MiB,
/// or what the disk completes in half a second. In a cancelled task, it throws `cancelled`.
extension MetadataStore {
    /// Creates a znode.
    ///
    /// An ephemeral znode is deleted when this store is closed. Use `openSession` for a different lifetime. In a
    /// cluster, the znode is also deleted if the process is dead or partitioned for longer than
    /// `ClusterConfiguration.sessionTimeoutMilliseconds`. Writes that were waiting during such a partition throw
    /// `sessionExpired` and were not applied. Later writes work normally.
    ///
    /// - Returns: the znode's path and Stat. In a sequential mode, the path ends in the sequence number.
    /// - Throws: `AviaryError`: `nodeExists`, `noNode` (no parent), `noChildrenForEphemerals`, `badArguments`,
    ///   `invalidAccess`, `tooLarge`, `diskFull`, `stopped`, `closed`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await create(path, data, mode: mode, access: access, in: own)
    }

    /// Sets the data of a znode if its version matches. A nil `version` matches any version.
    ///
    /// - Throws: `AviaryError`: `noNode`, `badVersion`, `badArguments`, `tooLarge`, `diskFull`, `stopped`, `closed`.
    @discardableResult
    public func set(_ path: String, _ data: [UInt8]?, version: Int32? = nil) async throws(AviaryError) -> NodeStat {
        try await set(path, data, version: version, in: own)
    }

    @inline(__always)
    func set(_ path: String, _ data: [UInt8]?, version: Int32?, in session: LocalSession) async throws(AviaryError)
        -> NodeStat
    {
        if isFenced {
            return try await commit(Transaction(.set(path, data, version ?? -1)), in: session).onlyResult(at: path).stat
        }
        try checkSize(data, path)
        let body = try await write(.setData, path, in: session) { bytes in
            bytes.append(setDataRequest: path, data: data, version: version ?? -1)
        }
        return try stat(body)
    }

    /// Deletes a childless znode if its version matches. A nil `version` matches any version.
    ///
    /// - Throws: `AviaryError`: `noNode`, `notEmpty`, `badVersion`, `badArguments`, `diskFull`, `stopped`, `closed`.
    public func delete(_ path: String, version: Int32? = nil) async throws(AviaryError) {
        try await delete(path, version: version, in: own)
    }

    func delete(_ path: String, version: Int32?, in session: LocalSession) async throws(AviaryError) {
        if isFenced {
            _ = try await commit(Transaction(.delete(path, version ?? -1)), in: session)
        } else {
            _ = try await write(.delete, path, in: session) { $0.append(deleteRequest: path, version: version ?? -1) }
        }
    }

    /// Sets the ACL of a znode if its ACL version matches. A nil `version` matches any version.
    ///
    /// ACLs restrict a server's clients and ACL-checked sessions. They do not restrict this store's own calls.
    ///
    /// - Throws: `AviaryError`: `noNode`, `badVersion`, `invalidAccess`, `diskFull`, `stopped`, `closed`.
    @discardableResult
    public func setACL(
        _ path: String, _ access: [AccessRule], version: Int32? = nil
    ) async throws(AviaryError) -> NodeStat {
        try await setACL(path, access, version: version, in: own)
    }

    func setACL(_ path: String, _ access: [AccessRule], version: Int32?, in session: LocalSession)
        async throws(AviaryError) -> NodeStat
    {
        func send(_ version: Int32) async throws(AviaryError) -> NodeStat {
            let body = try await write(.setACL, path, in: session) { bytes in
                bytes.append(setACLRequest: path, acl: ACL(access), version: version)
            }
            return try stat(body)
        }
        guard let fence = transactions.fence else { return try await send(version ?? -1) }
        return try await fence.setACL(of: path, version: version, in: self, with: send)
    }

    // MARK: Internals

    private var isFenced: Bool { driver.transactions.fence != nil }

    func create(
        _ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule], in session: LocalSession
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        if isFenced {
            return try await commit(Transaction(.create(path, data, mode, access)), in: session).onlyResult(at: path)
        }
        try checkSize(data, path)
        let body = try await write(mode.operation, path, mode: mode, in: session) { bytes in
            bytes.append(
                createRequest: path, data: data, acl: ACL(access), mode: mode.createMode,
                ttlMilliseconds: mode.timeToLiveMilliseconds)
        }
        do {
            var reader = JuteReader(body.bytes)
            let created = String(decoding: [UInt8](copying: try reader.string()), as: UTF8.self)
            return (created, NodeStat(try Stat(from: &reader)))
        } catch {
            throw AviaryError(.system, "\(path): cannot decode the result: \(error)")
        }
    }

    /// Submits a command to the engine and waits for its result, which is the ZooKeeper reply without its header.
    ///
    /// This is inlined to avoid one async frame: a task that resumes on another core takes a cache miss for each of its
    /// async frames.
    @inline(__always)
    func write(
        _ operation: OpCode, _ path: String, mode: NodeMode? = nil, in session: LocalSession,
        _ fill: (ByteBuilder) -> Void
    ) async throws(AviaryError) -> ResultBody {
        var direct: OpenAttempt.DirectWrite?
        if driver.transactions.checksWrites { direct = try await driver.transactions.admit(operation, to: self, fill) }
        let outcome = try await submit(operation, path, in: session, fill)
        if let direct {
            switch outcome {
            case .applied(let error, let reply): direct.finish(error, reply)
            case .diskFull, .tooLarge, .leftOut, .sessionOver: direct.forget()
            case .unknown, .stopped: break
            }
        }
        return try outcome.body(of: path, mode: mode)
    }

    @inline(__always)
    func submit(
        _ operation: OpCode, _ path: String, in session: LocalSession, _ fill: (ByteBuilder) -> Void
    ) async throws(AviaryError) -> WriteOutcome {
        if operation != .closeSession, Task.isCancelled || driver.mailbox.isFull { try await waitForRoom(path) }
        if isReplica || CallLimit.isSet { return try await submitLimited(operation, path, in: session, fill) }
        var shouldYield = false
        let outcome = await withUnsafeContinuation { writer in
            shouldYield = driver.submit(
                kind: operation.rawValue, session: session, completion: .writer(writer), body: fill)
        }
        if shouldYield { await driver.yield() }
        return outcome
    }

    /// The variant of `submit` for callers that can time out or be cancelled before the result arrives.
    @inline(never)
    private func submitLimited(
        _ operation: OpCode, _ path: String, in session: LocalSession, _ fill: (ByteBuilder) -> Void
    ) async throws(AviaryError) -> WriteOutcome {
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let mayDrive = !CallLimit.isSet
        var shouldYield = false
        let result = await LimitedCall.run(grace: CallLimit.writeGrace, holding: session) { call in
            shouldYield = driver.submit(
                kind: operation.rawValue, session: session, completion: .limited(call), mayDrive: mayDrive, body: fill)
        }
        if shouldYield { await driver.yield() }
        if case .applied = result { await driver.staleness?.awaitConfirmation() }
        return result ?? .unknown("no result has arrived yet, and \(CallLimit.reason)")
    }

    /// Returns once the writes in flight leave room for another one.
    @inline(never)
    package func waitForRoom(_ name: String) async throws(AviaryError) {
        if !Task.isCancelled, driver.mailbox.isFull {
            _ = await LimitedCall.run(grace: .zero) { driver.mailbox.waitForRoom($0) }
        }
        if CallLimit.isGivenUp { throw CallLimit.error(name.short) }
    }

    func checkSize(_ data: [UInt8]?, _ path: String) throws(AviaryError) {
        guard let data, data.count > options.dataByteCountMax else { return }
        throw AviaryError(
            .tooLarge, "\(path.short): \(data.count) bytes of data; the limit is \(options.dataByteCountMax)")
    }

    private func stat(_ body: ResultBody) throws(AviaryError) -> NodeStat {
        do {
            var reader = JuteReader(body.bytes)
            return NodeStat(try Stat(from: &reader))
        } catch {
            throw AviaryError(.system, "cannot decode the result: \(error)")
        }
    }
}

extension MetadataStore {
    /// Builds and commits a transaction: all of its operations take effect, or none.
    ///
    /// - Returns: the outcome of each operation, in order.
    /// - Throws: the error that `build` throws, in which case nothing was applied. Otherwise, the `AviaryError` of the
    ///   operation that failed, with that operation's path.
    @discardableResult
    public nonisolated(nonsending) func transaction(_ build: (inout Transaction) throws -> Void) async throws
        -> [Transaction.Outcome]
    {
        var transaction = Transaction()
        try build(&transaction)
        return try await commit(transaction, in: own)
    }

    func commit(_ transaction: Transaction, in session: LocalSession) async throws(AviaryError) -> [Transaction.Outcome]
    {
        guard let fence = transactions.fence else { return try await send(transaction, in: session) }
        return try await fence.commit(transaction) { all throws(AviaryError) in try await send(all, in: session) }
    }

    private func send(_ transaction: Transaction, in session: LocalSession) async throws(AviaryError)
        -> [Transaction.Outcome]
    {
        for case .create(let path, let data, _, _) in transaction.operations { try checkSize(data, path) }
        for case .set(let path, let data, _) in transaction.operations { try checkSize(data, path) }
        guard transaction.operations.count <= Limits.multiOperationCountMax else {
            throw AviaryError(
                .badArguments,
                "a transaction of \(transaction.operations.count) operations; the limit is "
                    + "\(Limits.multiOperationCountMax)")
        }
        let bytes = ByteBuilder(capacity: 256 * min(transaction.operations.count + 1, 256))
        transaction.encode(into: bytes)
        let body = try await write(.multi, "transaction", in: session) { $0.append(bytes.bytes) }
        return try transaction.outcomes(body)
    }
}
