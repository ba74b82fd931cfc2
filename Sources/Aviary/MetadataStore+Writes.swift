internal import CoreTypes
internal import ZooKeeperWire

/// Writes: each returns when it is on stable storage and applied here. Those submitted together share a disk write.
///
/// One that throws was not done, but for two codes: `stopped`, and `outcomeUnknown`, which any write in a cluster may throw,
/// and any that is given a time (`withTimeout`).
extension MetadataStore {
    /// Creates a znode. An ephemeral one goes when this store is closed; see `openSession` for others. In a cluster it also
    /// goes when the process was killed, or cut off from the others, for longer than
    /// `ClusterConfiguration.sessionTimeoutMilliseconds`. Writes that waited in a store that was cut off so long throw
    /// `sessionExpired` and were not done; later ones are taken as ever.
    ///
    /// - Returns: its path, which for a sequential mode ends in a number, and its Stat.
    /// - Throws: `AviaryError`: `nodeExists`, `noNode` (no parent), `noChildrenForEphemerals`, `badArguments`,
    ///   `invalidAccess`, `tooLarge`, `diskFull`, `stopped`, `closed`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent, access: [AccessRule] = [.open]
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await create(path, data, mode: mode, access: access, in: own)
    }

    /// Sets the data of a znode, if it has the given version; nil for any.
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
        try checkSize(data, path)
        let body = try await write(.setData, path, in: session) { bytes in
            bytes.append(setDataRequest: path, data: data, version: version ?? -1)
        }
        return try stat(body)
    }

    /// Deletes a znode that has no children, if it has the given version; nil for any.
    ///
    /// - Throws: `AviaryError`: `noNode`, `notEmpty`, `badVersion`, `badArguments`, `diskFull`, `stopped`, `closed`.
    public func delete(_ path: String, version: Int32? = nil) async throws(AviaryError) {
        try await delete(path, version: version, in: own)
    }

    func delete(_ path: String, version: Int32?, in session: LocalSession) async throws(AviaryError) {
        _ = try await write(.delete, path, in: session) { $0.append(deleteRequest: path, version: version ?? -1) }
    }

    /// Sets the access rules of a znode, if it has the given access version; nil for any. They bind clients of a server and guests, not
    /// this program.
    ///
    /// - Throws: `AviaryError`: `noNode`, `badVersion`, `invalidAccess`, `diskFull`, `stopped`, `closed`.
    @discardableResult
    public func setAccess(
        _ path: String, _ access: [AccessRule], version: Int32? = nil
    ) async throws(AviaryError) -> NodeStat {
        try await setAccess(path, access, version: version, in: own)
    }

    func setAccess(_ path: String, _ access: [AccessRule], version: Int32?, in session: LocalSession)
        async throws(AviaryError) -> NodeStat
    {
        let body = try await write(.setACL, path, in: session) { bytes in
            bytes.append(setACLRequest: path, accessList: AccessList(access), version: version ?? -1)
        }
        return try stat(body)
    }

    // MARK: Inside

    func create(
        _ path: String, _ data: [UInt8]?, mode: NodeMode, access: [AccessRule], in session: LocalSession
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try checkSize(data, path)
        let body = try await write(mode.operation, path, mode: mode, in: session) { bytes in
            bytes.append(
                createRequest: path, data: data, accessList: AccessList(access), mode: mode.createMode,
                ttlMilliseconds: mode.timeToLiveMilliseconds)
        }
        do {
            var reader = JuteReader(body.bytes)
            let created = String(decoding: [UInt8](copying: try reader.string()), as: UTF8.self)
            return (created, NodeStat(try Stat(from: &reader)))
        } catch {
            throw AviaryError(.system, "\(path): the result cannot be read: \(error)")
        }
    }

    /// Hands a command to the engine and waits for its result: what follows the reply header.
    ///
    /// Inlined, since a task that wakes up on another processor fetches each of its frames from afar.
    @inline(__always)
    func write(
        _ operation: OpCode, _ path: String, mode: NodeMode? = nil, in session: LocalSession,
        _ fill: (ByteBuilder) -> Void
    ) async throws(AviaryError) -> ResultBody {
        if isReplica || CallLimit.isSet {
            return try await limitedWrite(operation, path, mode: mode, in: session, fill)
        }
        var isToYield = false
        let outcome = await withUnsafeContinuation { writer in
            isToYield = driver.submit(
                kind: operation.rawValue, session: session, completion: .writer(writer), body: fill)
        }
        if isToYield { await driver.yield() }
        return try outcome.body(of: path, mode: mode)
    }

    /// The same for one who may stop waiting before there is a result.
    @inline(never)
    private func limitedWrite(
        _ operation: OpCode, _ path: String, mode: NodeMode?, in session: LocalSession, _ fill: (ByteBuilder) -> Void
    ) async throws(AviaryError) -> ResultBody {
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let mayDrive = !CallLimit.isSet
        var isToYield = false
        let result = await LimitedCall.run(grace: CallLimit.graceOfWrites, holding: session) { call in
            isToYield = driver.submit(
                kind: operation.rawValue, session: session, completion: .limited(call), mayDrive: mayDrive, body: fill)
        }
        if isToYield { await driver.yield() }
        return try (result ?? .unknown("it has no result yet, and \(CallLimit.reason)")).body(of: path, mode: mode)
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
            throw AviaryError(.system, "the result cannot be read: \(error)")
        }
    }
}

extension MetadataStore {
    /// Builds and commits a transaction: all of its operations take effect, or none.
    ///
    /// - Returns: what each operation came to, in order.
    /// - Throws: what `build` throws, and then nothing was done; or `AviaryError` of the operation that failed, with its
    ///   path: as for the single operations.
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
        for case .create(let path, let data, _, _) in transaction.operations { try checkSize(data, path) }
        for case .set(let path, let data, _) in transaction.operations { try checkSize(data, path) }
        guard transaction.operations.count <= Limits.multiOperationCountMax else {
            throw AviaryError(
                .badArguments,
                "a transaction of \(transaction.operations.count) operations; the limit is "
                    + "\(Limits.multiOperationCountMax)")
        }
        let bytes = ByteBuilder()
        transaction.encode(into: bytes)
        let encoded = [UInt8](copying: bytes.bytes)
        let body = try await write(.multi, "transaction", in: session) { $0.append(encoded.span.bytes) }
        return try transaction.outcomes(body)
    }
}
