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
        let exceededQuota = output.exceededQuota
        beginUndo(output)
        let results = ByteBuilder()
        var failed: (index: Int, error: ErrorCode)?
        var reader = JuteReader(body)
        for index in 0..<count {
            if index.isMultiple(of: EntryPrefetch.capacity) { prefetchEntries(of: operations[index...], in: body) }
            do throws(TreeFailure) {
                try executeOperation(&reader, results: results, context: context, output: output)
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
            output.exceededQuota = exceededQuota
            throw .refused(.systemError)
        }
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

    /// Decodes all operations first, so that a malformed one is detected before anything changes.
    private func operations(of body: RawSpan) throws(TreeFailure) -> [MultiOperation] {
        var reader = JuteReader(body)
        var operations: [MultiOperation] = []
        operations.reserveCapacity(min(body.byteCount / 32, 1_024))
        do throws(JuteError) {
            while true {
                let header = try MultiHeader(from: &reader)
                if header.isDone { return operations }
                guard operations.count < Limits.multiOperationCountMax else {
                    throw JuteError(.unreasonableCount(0), offset: 0)
                }
                operations.append(MultiOperation(kind: header.operation, offset: Int32(reader.offset)))
                try skip(header.operation, &reader)
            }
        } catch {
            throw .refused(.marshallingError)
        }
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

    /// Skips the request of one operation of a multi.
    @_lifetime(reader: copy reader)
    func skip(_ operation: OpCode, _ reader: inout JuteReader) throws(JuteError) {
        switch operation {
        case .create, .create2, .createContainer: _ = try CreateRequest(from: &reader, hasTTL: false)
        case .createTTL: _ = try CreateRequest(from: &reader, hasTTL: true)
        case .delete: _ = try DeleteRequest(from: &reader)
        case .setData: _ = try SetDataRequest(from: &reader)
        case .check: _ = try PathNumberRequest(from: &reader)
        case .checkRead where meta.commandVersion >= CommandVersion.fifth: _ = try CheckReadRequest(from: &reader)
        case _ where hasKeeperOperations && operation.isKeeperWrite:
            try Self.skipKeeper(operation, &reader)
        default: throw JuteError(.unreasonableCount(operation.rawValue), offset: reader.offset)
        }
    }

    @_lifetime(reader: copy reader)
    private mutating func executeOperation(
        _ reader: inout JuteReader, results: ByteBuilder, context: borrowing CommandContext, output: ApplyOutput
    ) throws(TreeFailure) {
        do {
            let operation = try MultiHeader(from: &reader).operation
            var resultKind = operation
            switch operation {
            case .create, .create2, .createContainer, .createTTL:
                let request = try CreateRequest(from: &reader, hasTTL: operation == .createTTL)
                try create(request, kind: operation, context: context, output: output)
                if operation != .create { resultKind = .create2 }
            case .delete: try delete(try DeleteRequest(from: &reader), context: context, output: output)
            case .setData: try setData(try SetDataRequest(from: &reader), context: context, output: output)
            case .check:
                let request = try PathNumberRequest(from: &reader)
                try checkVersion(at: request.path, request.number, context: context)
                output.beginBody()
            case .checkRead:
                try checkRead(try CheckReadRequest(from: &reader), identities: context.identities)
                output.beginBody()
            case _ where operation.isKeeperWrite:
                try executeKeeper(operation, &reader, context: context, output: output)
            default: throw TreeFailure.refused(.marshallingError)
            }
            MultiHeader(operation: resultKind, error: .ok).encode(into: results)
            output.moveBody(to: results)
        } catch let failure as TreeFailure {
            throw failure
        } catch {
            throw .refused(.marshallingError)
        }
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
    var offset: Int32

    /// The bytes from the start of this operation's request to the end of the multi. Every request begins with a path.
    @_lifetime(copy body)
    func request(in body: RawSpan) -> RawSpan { body.extracting(droppingFirst: Int(offset)) }
}
