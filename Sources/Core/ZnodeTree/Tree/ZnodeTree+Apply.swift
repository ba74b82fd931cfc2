package import CoreTypes
package import ZooKeeperWire

extension ZnodeTree {
    /// Executes the commands of a slot's proposal in order, and records their results, watch events and session events.
    ///
    /// Any input is safe and gives the same result on every replica. Execution of a proposal stops at its first
    /// malformed command.
    ///
    /// - Parameters:
    ///   - slot: the slot after `appliedSlot`.
    ///   - proposal: a proposal whose version the caller has verified to be supported.
    ///   - output: receives the results after its existing contents.
    /// - Throws: if the store could not be read. The slot then counts as not applied, but its earlier commands have
    ///   taken effect, so the tree must not be used again.
    package mutating func apply(slot: Slot, proposal: RawSpan, into output: ApplyOutput) throws(StorageFault) {
        invariant(!isWithinSlot, "a slot is partly applied")
        _ = try applyCommands(slot, proposal, output, isStepwise: false) { _, _, _ throws(StorageFault) in true }
    }

    /// Does the next step of a slot, with the same overall effect as `apply`. Between two steps, the tree holds the
    /// effects of whole commands, and may be read, unless it `isWithinCommand`.
    ///
    /// - Parameters:
    ///   - watches: decides which events a large write must produce, unless it `keepsAllEvents`.
    ///   - costMax: a lower limit than `stepCostMax` for this step.
    ///   - endIndex: the command before which this step ends at the latest.
    ///   - output: the same for all steps of the slot, and unchanged between them.
    package mutating func advance(
        slot: Slot, proposal: RawSpan, watches: inout WatchTable, keepsAllEvents: Bool, costMax: Int = .max,
        endIndex: Int32 = .max, into output: ApplyOutput
    ) throws(StorageFault) -> ApplyStep {
        try applyCommands(slot, proposal, output, isStepwise: true) { tree, command, index throws(StorageFault) in
            guard tree.large.cost < min(tree.large.costMax, costMax), index < endIndex else { return false }
            return try tree.prepare(
                command.header, proposal.extracting(command.body), index, &watches, keepsAllEvents: keepsAllEvents,
                output)
        }
    }

    /// Once this many changed znodes have an out-of-date row checksum, the checksums are recomputed at the end of the
    /// step. This bounds the time needed to freeze the delta or compute the digest.
    private static let staleEntryCountMax = 1_024
    /// Once this many sessions have an out-of-date row, the rows are encoded again at the end of the step. The limit is
    /// higher than that for znodes, because every write makes its session's row out of date again. Fewer sessions than
    /// this can keep writing between two checkpoints without any recomputation.
    private static let dirtySessionCountMax = 16_384

    /// - Parameter isReady: whether a command may be executed in this step.
    @inline(__always)
    private mutating func applyCommands(
        _ slot: Slot, _ proposal: RawSpan, _ output: ApplyOutput, isStepwise: Bool,
        isReady: (inout ZnodeTree, CommandReader.Command, _ index: Int32) throws(StorageFault) -> Bool
    ) throws(StorageFault) -> ApplyStep {
        invariant(slot == meta.appliedSlot.next, "slot \(slot.rawValue) after \(meta.appliedSlot.rawValue)")
        var position = large.position ?? CommandPosition()
        let firstIndex = position.index
        var (isLast, hasRunLargeMulti) = (true, false)
        (large.cost, large.isStepwise, isApplying) = (0, isStepwise, true)
        defer { isApplying = isWithinCommand }
        // A no-op that filled a gap in the log is an empty proposal.
        if proposal.byteCount > 0, let header = try? ProposalHeader(proposal),
            var reader = try? CommandReader(
                proposal, from: position.offset, count: header.commandCount - UInt32(position.index))
        {
            let isOfPastTerm = advanceClocks(to: header)
            if !isWithinSlot { adoptACLSetting(of: header) }
            isLast = try enter(version: header.version)
            while isLast {
                if Int(position.index).isMultiple(of: EntryPrefetch.capacity) {
                    prefetchEntries(of: reader, in: proposal)
                }
                guard var command = try? reader.next() else { break }
                if isOfPastTerm, command.header.isOfTerm { command.header.kind = InternalCommand.noOp.rawValue }
                if !isWithinCommand { isLast = try isReady(&self, command, position.index) }
                guard isLast else { break }
                try apply(
                    command.header, identities: proposal.extracting(command.identities),
                    body: proposal.extracting(command.body), position.index, header.enforcesQuotas, output)
                large.cost += 1 + command.body.count / 1_024
                isLast = !large.trial.needsSteps && !isWithinCommand
                guard isLast else { break }
                if !large.trial.isEmpty {
                    hasRunLargeMulti = large.trial.multi != nil
                    large.trial = CommandTrial()
                }
                position = CommandPosition(offset: reader.offset, index: position.index + 1)
            }
        }
        large.position = isLast ? nil : position
        if isLast { meta.appliedSlot = slot }
        let step = ApplyStep(commands: firstIndex..<position.index, isLast: isLast, cost: large.cost)
        if isWithinCommand { return step }
        // The commit of a large multi is long enough, so it leaves its checksums to the next step.
        if staleEntries.count >= Self.staleEntryCountMax, !hasRunLargeMulti {
            refreshEntries(countMax: large.cleanup.isEmpty ? .max : 4 * Self.staleEntryCountMax)
        }
        if dirtySessions.count >= Self.dirtySessionCountMax { refreshSessions() }
        return step
    }

    /// - Returns: whether a later leader's proposal precedes this one. A new leader can recover such a proposal from the
    ///   log of a replica that led long ago.
    private mutating func advanceClocks(to header: ProposalHeader) -> Bool {
        defer { meta.lastTime = max(meta.lastTime, header.time) }
        guard let trailer = header.trailer else { return false }
        var clock = meta.ttlClock ?? TTLClock(trailer, after: meta.lastTime)
        clock.advance(to: trailer)
        meta.ttlClock = clock
        return trailer.term < clock.term
    }

    private mutating func apply(
        _ header: CommandHeader, identities: RawSpan, body: RawSpan, _ commandIndex: Int32, _ enforcesQuotas: Bool,
        _ output: ApplyOutput
    ) throws(StorageFault) {
        switch InternalCommand(rawValue: header.kind) {
        case .openSession: openSession(header, body, commandIndex, output)
        case .attachSession: attachSession(header, body, commandIndex, output)
        case .expireSession: try expireSession(header, commandIndex, output)
        case .reap: try reap(body, commandIndex, output)
        case .noOp: break
        case .changeMembership:
            // For this command, `header.sequence` holds the version of the server list for which the leader planned the
            // membership change. Ignore the change if the list has changed since, because it could make the cluster
            // depend again on servers that were removed.
            if try header.sequence == servers()?.version ?? 0 { changeMembership(body) }
        case .setServers: try setServers(body, commandIndex, output)
        case nil:
            try applyClient(header, identities: identities, body: body, commandIndex, enforcesQuotas, output)
        }
    }

    /// Executes a session's command if it is the next in sequence from the attachment that holds the session. Each
    /// command thus takes effect exactly once and in order, even if proposals are duplicated or lost (article
    /// *Replication*).
    private mutating func applyClient(
        _ header: CommandHeader, identities: RawSpan, body: RawSpan, _ commandIndex: Int32, _ enforcesQuotas: Bool,
        _ output: ApplyOutput
    ) throws(StorageFault) {
        func skip(_ outcome: CommandOutcome, _ error: ErrorCode) {
            output.results.append(
                CommandResult(
                    header, commandIndex: commandIndex, zxid: meta.lastZxid, outcome: outcome, error: error))
        }
        guard let index = sessions.index(of: header.session) ?? adopt(header) else {
            return skip(.unknownSession, .sessionExpired)
        }
        let session = sessions[index].session
        guard session.attachment == header.attachment else { return skip(.moved, .sessionMoved) }
        if header.sequence < session.nextSequence { return skip(.repeated, .ok) }
        if header.sequence > session.nextSequence {
            guard allowsSequenceGaps else { return skip(.gap, .connectionLoss) }
            sessions[index].session.nextSequence = header.sequence
        }
        if header.kind == OpCode.closeSession.rawValue {
            return try end(session, .closed, commandIndex, output, result: header)
        }
        let context = CommandContext(
            zxid: meta.lastZxid.next, session: session.id, commandIndex: commandIndex, identities: identities,
            enforcesQuotas: enforcesQuotas)
        if !isWithinCommand { effort = CommandEffort() }
        large.trial.isRunning = large.isStepwise
        defer { large.trial.isRunning = false }
        do throws(TreeFailure) {
            try execute(OpCode(rawValue: header.kind), body, context: context, output: output)
        } catch {
            switch error {
            case .replyTooLarge: invariantBroken("a write has a reply limit", #fileID, #line)
            case .fault(let fault): throw fault
            case .refused(let code):
                if isWithinCommand { return }
                ownerChanges.removeAll(keepingCapacity: true)
                if large.trial.needsSteps { return }
                return finish(header, index, commandIndex, error: code, output)
            }
        }
        invariant(!large.trial.needsSteps, "a command took effect without the steps that it has requested")
        settleOwners()
        finish(header, index, commandIndex, error: .ok, output)
    }

    private mutating func finish(
        _ header: CommandHeader, _ index: Int, _ commandIndex: Int32, error: ErrorCode, _ output: ApplyOutput
    ) {
        let zxid = takeZxid(output)
        markDirty(index)
        sessions[index].session.nextSequence += 1
        let bodyOffset = error == .ok ? output.bodyOffset : output.bytes.count
        output.results.append(
            CommandResult(
                header, commandIndex: commandIndex, zxid: zxid, error: error, bodyOffset: bodyOffset,
                bodyByteCount: output.bytes.count - bodyOffset))
    }

    /// Assigns the next zxid and counts the command as executed.
    mutating func takeZxid(_ output: ApplyOutput) -> Zxid {
        meta.lastZxid = meta.lastZxid.next
        output.executedCount += 1
        return meta.lastZxid
    }

    private mutating func execute(
        _ operation: OpCode, _ body: RawSpan, context: borrowing CommandContext, output: ApplyOutput
    ) throws(TreeFailure) {
        let traits = operation.traits
        guard case .write = traits.kind, let write = traits.write else { throw .refused(.unimplemented) }
        try execute(write, as: operation, body, context: context, output: output)
    }

    /// Executes a request of its own, or an operation of a multi.
    mutating func execute(
        _ write: WriteOperation, as code: OpCode, _ fields: RawSpan, context: borrowing CommandContext,
        output: ApplyOutput
    ) throws(TreeFailure) {
        var reader = JuteReader(fields)
        do {
            switch write {
            case .setData: try setData(try SetDataRequest(from: &reader), context: context, output: output)
            case .create:
                let request = try CreateRequest(from: &reader, hasTTL: code == .createTTL)
                try create(request, kind: code, context: context, output: output)
            case .delete: try delete(try DeleteRequest(from: &reader), context: context, output: output)
            case .setACL: try setACL(try SetACLRequest(from: &reader), context: context, output: output)
            case .multi: try multi(fields, context: context, output: output)
            case .reconfig: try reconfigure(fields, context: context, output: output)
            case .check:
                let request = try PathNumberRequest(from: &reader)
                try checkVersion(at: request.path, request.number, context: context)
                output.beginBody()
            case .checkRead:
                try checkRead(try CheckReadRequest(from: &reader), identities: context.identities)
                output.beginBody()
            case .checkRange:
                let path = try reader.requiredString()
                try checkRange(try RangeCondition(from: &reader), at: path, identities: context.identities)
                output.beginBody()
            case .createIfNotExists, .tryRemove, .removeRecursive, .checkNotExists, .checkStat:
                try executeKeeper(code, &reader, context: context, output: output)
            }
        } catch let failure as TreeFailure {
            throw failure
        } catch {
            throw .refused(.marshallingError)
        }
    }
}

extension CommandHeader {
    /// Whether the command rests on what its leader knew, and so is void after a later leader's proposal. That leader
    /// decides again.
    fileprivate var isOfTerm: Bool {
        switch InternalCommand(rawValue: kind) {
        case .expireSession, .reap, .changeMembership: true
        case .openSession, .attachSession, .noOp, .setServers, nil: false
        }
    }
}

/// The context in which a command executes.
struct CommandContext: ~Escapable {
    let zxid: Zxid
    let session: SessionID
    let commandIndex: Int32
    /// The connection's identities, in the encoding of `Identities`.
    let identities: RawSpan
    /// Whether writes that exceed a quota's hard limit are rejected.
    let enforcesQuotas: Bool

    @_lifetime(copy identities)
    init(zxid: Zxid, session: SessionID, commandIndex: Int32, identities: RawSpan, enforcesQuotas: Bool) {
        self.zxid = zxid
        self.session = session
        self.commandIndex = commandIndex
        self.identities = identities
        self.enforcesQuotas = enforcesQuotas
    }
}

/// The reason that a command or a read failed.
package enum TreeFailure: Error, Equatable, Sendable {
    /// A ZooKeeper error code. It is a regular result and is the same on every replica.
    case refused(ErrorCode)
    /// The store could not be read. There is no result, and apply stops.
    case fault(StorageFault)
    /// The reply to a read would exceed the size that its caller allows.
    case replyTooLarge
}
