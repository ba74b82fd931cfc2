public import AviaryCommon
internal import CoreTypes
internal import ZnodeTransactions
internal import ZooKeeperWire

extension ZooKeeperClient: TransactionalStore {
    /// Opens a view on the connected server. Prefer `read`, which also closes the view.
    ///
    /// The view checks ACLs as they were at its zxid. It expires if the connection is lost.
    ///
    /// - Throws: `AviaryError`: `unsupported` if the server has no views; `tooLarge` if the client has 256 open views;
    ///   `timedOut`, `cancelled`, `closed`.
    public func openView() async throws(AviaryError) -> ReadView { ReadView(try await RemoteView(self)) }

    /// Runs a serializable transaction. See `MetadataStore.write`.
    ///
    /// The closures of one client run one at a time. The client needs read permission on every znode that the
    /// transaction touches, including the parent of a znode that it creates or deletes. Competing writers
    /// pause for a transaction that keeps conflicting.
    ///
    /// - Throws: the error that `body` throws, in which case nothing was written; or the errors of `openView` and `commit`.
    @discardableResult
    public nonisolated(nonsending) func write<Value>(
        _ body: nonisolated(nonsending) (WriteTransaction) async throws -> Value
    ) async throws -> Value {
        try await transactionLock.lock()
        var (conflicts, expiries, priority) = ([[UInt8]](), ViewExpiries(), RemotePriority(session, path: ticketPath))
        defer {
            priority.release()
            transactionLock.unlock()
        }
        repeat {
            let view = try await RemoteView(self)
            let transaction = WriteTransaction(reading: view, dataByteCountMax: options.requestByteCountMax)
            var result = await transaction.run(body)
            view.close()
            if let failure = transaction.failure {
                try expiries.tolerate(failure)
                continue
            }
            var sent = try withServerPaths(transaction.draft.request)
            var bytes: [UInt8]
            do throws(AviaryError) {
                bytes = try encode(sent)
            } catch {
                // The size of the writes can depend on the reads, so this error needs validation too.
                transaction.draft.discardWrites()
                (sent.writes, result) = ([], .failure(error))
                bytes = try encode(sent)
            }
            guard let index = try await submit(transaction.draft.request, as: bytes) else { return try result.get() }
            conflicts.append(sent.reads[index].path)
            if conflicts.count >= TicketQueue.conflictCount {
                priority.request(claiming: sent.claim(conflicts: conflicts))
            }
        } while !Task.isCancelled
        throw CallLimit.error("transaction")
    }

    private func withServerPaths(_ request: CommitRequest) throws(AviaryError) -> CommitRequest {
        func serverPath(_ path: [UInt8]) throws(AviaryError) -> [UInt8] {
            Array(try chroot.serverPath(String(utf8: path)).utf8)
        }
        var sent = request
        for index in sent.reads.indices { sent.reads[index].path = try serverPath(sent.reads[index].path) }
        for index in sent.writes.indices { sent.writes[index].path = try serverPath(sent.writes[index].path) }
        return sent
    }

    private func encode(_ request: CommitRequest) throws(AviaryError) -> [UInt8] {
        let bytes = ByteBuilder()
        request.encode(into: bytes)
        try checkSize(bytes, "transaction")
        return [UInt8](copying: bytes.bytes)
    }

    /// Returns the index of the read that conflicted, if any.
    private func submit(_ request: CommitRequest, as bytes: [UInt8]) async throws(AviaryError) -> Int? {
        if CallLimit.isOver { throw CallLimit.error("transaction") }
        let outcome = await session.call(.multi, isRead: request.writes.isEmpty, bytes)
        if case .reply(.marshallingError, _, _) = outcome { throw .transactionsNeedUpgrade }
        return try request.conflict(in: outcome.body("transaction"))
    }
}
