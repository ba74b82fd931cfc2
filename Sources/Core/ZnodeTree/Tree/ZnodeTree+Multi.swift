internal import CoreTypes
internal import ZooKeeperWire

/// Multi: a list of operations that take effect atomically under one zxid.
extension ZnodeTree {
    /// Executes a multi. If an operation fails, the multi itself still succeeds: the reply header says OK, and the body
    /// has an error code for every operation.
    mutating func multi(_ body: RawSpan, context: borrowing CommandContext, output: ApplyOutput) throws(TreeFailure) {
        let operations = if let multi = large.trial.multi { multi.operations } else { try operations(of: body) }
        let count = operations.count
        if count > large.stepSize, large.trial.isRunning, large.trial.multi == nil {
            large.trial.requestPreload(of: operations)
            throw .refused(.systemError)
        }
        var commit = large.commit.take() ?? beginCommit(ofCount: count, output)
        defer {
            if let view = commit.view, large.commit == nil {
                views.close(view)
                // A reader whose view was closed meanwhile may have cached an ID that a rollback frees.
                removals.noteAll()
            }
        }
        let results = commit.results
        var failed: (index: Int, error: ErrorCode)?
        for index in commit.nextIndex..<count {
            if index - commit.nextIndex >= large.stepSize, commit.view?.isOpen == true, mayPause {
                commit.nextIndex = index
                large.commit = commit
                throw .refused(.systemError)
            }
            if index.isMultiple(of: EntryPrefetch.capacity) { prefetchEntries(of: operations[index...], in: body) }
            do throws(TreeFailure) {
                try execute(operations[index], in: body, results: results, context: context, output: output)
            } catch {
                guard case .refused(let code) = error else {
                    rollBack(output)
                    throw error
                }
                failed = (index, code)
                break
            }
        }
        large.cost += count
        if large.trial.needsSteps {
            rollBack(output)
            output.exceededQuota = commit.exceededQuota
            throw .refused(.systemError)
        }
        transactionCounts.count(operations, failed: failed)
        if let failed {
            rollBack(output)
            output.beginBody()
            appendErrors(count: count, failed: failed.index, failed.error, to: output.bytes)
        } else {
            commitUndo()
            output.beginBody()
            output.bytes.append(results.bytes)
        }
        MultiHeader.end.encode(into: output.bytes)
    }

    private mutating func beginCommit(ofCount count: Int, _ output: ApplyOutput) -> MultiCommit {
        var commit = MultiCommit(exceededQuota: output.exceededQuota)
        if count / MultiCommit.stepCountMin >= large.stepSize, let byteCount = large.trial.multi?.imageByteCount,
            large.trial.isRunning, mayPause, views.hasRoom(for: byteCount)
        {
            let view = TreeView(of: self, until: Tick(rawValue: .max), byteCountMax: nil)
            views.register(view)
            commit.view = view
        }
        beginUndo(output)
        return commit
    }

    /// A reader could otherwise complete a quota count in the middle of the multi.
    private var mayPause: Bool { large.count == nil && !large.trial.needsSteps }

    /// Decodes all operations first, so that a malformed one is detected before anything changes.
    private func operations(of body: RawSpan) throws(TreeFailure) -> [MultiOperation] {
        var all = RequestOperations(.multi, body: body)
        var operations: [MultiOperation] = []
        operations.reserveCapacity(min(body.byteCount / 32, 1_024))
        while let next = all.next() {
            guard operations.count < Limits.multiOperationCountMax, let write = next.traits.write,
                next.traits.commandVersion <= meta.commandVersion
            else { throw .refused(.marshallingError) }
            operations.append(MultiOperation(kind: next.code, write: write, offset: Int32(next.fields.lowerBound)))
        }
        guard !all.isMalformed else { throw .refused(.marshallingError) }
        return operations
    }

    /// Brings the active delta's entries for the next operations into the CPU cache.
    private func prefetchEntries(of operations: ArraySlice<MultiOperation>, in body: RawSpan) {
        guard operations.count > 1, var entries = EntryPrefetch(self) else { return }
        for operation in operations.prefix(EntryPrefetch.capacity) {
            var request = JuteReader(operation.request(in: body))
            if let path = try? request.string() { entries.add(path: path, self) }
        }
        entries.finish(self)
    }

    private mutating func execute(
        _ operation: MultiOperation, in body: RawSpan, results: ByteBuilder, context: borrowing CommandContext,
        output: ApplyOutput
    ) throws(TreeFailure) {
        let kind = operation.kind
        try execute(operation.write, as: kind, operation.request(in: body), context: context, output: output)
        let hasStat = operation.write == .create && kind != .create
        MultiHeader(operation: hasStat ? .create2 : kind, error: .ok).encode(into: results)
        output.moveBody(to: results)
    }

    /// Appends the results of a failed multi. Earlier operations get 0 (rolled back), and later ones get -2 (not
    /// attempted).
    private func appendErrors(count: Int, failed: Int, _ error: ErrorCode, to bytes: ByteBuilder) {
        for index in 0..<count {
            let code = index < failed ? ErrorCode.ok : index == failed ? error : .runtimeInconsistency
            MultiHeader(operation: .error, error: code).encode(into: bytes)
            bytes.append(bigEndian: code.rawValue)
        }
    }
}

/// One well-formed operation of a multi.
struct MultiOperation {
    var kind: OpCode
    var write: WriteOperation
    var offset: Int32

    /// The bytes from the start of this operation's request to the end of the multi. Every request begins with a path.
    @_lifetime(copy body)
    func request(in body: RawSpan) -> RawSpan { body.extracting(droppingFirst: Int(offset)) }
}
