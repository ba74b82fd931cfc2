internal import CoreTypes
internal import ZooKeeperWire

/// Opening, attaching and ending sessions. These are replicated commands and are validated at apply time.
extension ZnodeTree {
    mutating func openSession(
        _ header: CommandHeader, _ body: RawSpan, _ commandIndex: Int32, _ output: ApplyOutput
    ) {
        // If this attachment already holds the session, the command is a duplicate that was resent after a leader
        // change. It has already taken effect, so ignore it.
        if sessions.session(header.session)?.attachment == header.attachment { return }
        guard let open = try? OpenSessionBody(body), ZnodeOwner.allows(header.session),
            meta.highestSessions.allows(header.session), sessions.count < Limits.sessionCountMax
        else { return refuse(header, commandIndex, output) }
        let zxid = takeZxid(output)
        let session = Session(
            id: header.session, password: open.password, timeoutMilliseconds: open.timeoutMilliseconds,
            replica: open.replica, isHidden: open.isHidden, attachment: header.attachment)
        sessions.insert(SessionTable.Record(session: session))
        dirtySessions.append(session.id)
        meta.highestSessions.note(session.id)
        output.sessionEvents.append(event(.opened, session, commandIndex, zxid))
    }

    /// Moves a session to another attachment.
    ///
    /// The header's sequence field holds the attachment that is expected to hold the session now, or 0 for any. The
    /// command is rejected if a different attachment holds it. Without that check, a late duplicate of an earlier
    /// attach could move the session back to its old attachment and reset the sequence number. Duplicates of that
    /// attachment's commands would then execute a second time.
    mutating func attachSession(
        _ header: CommandHeader, _ body: RawSpan, _ commandIndex: Int32, _ output: ApplyOutput
    ) {
        guard let attach = try? AttachSessionBody(body), let index = sessions.index(of: header.session),
            sessions[index].session.password == attach.password
        else { return refuse(header, commandIndex, output) }
        let former = sessions[index].session
        // Ignore a duplicate. Resetting the sequence number would let commands execute twice.
        if former.attachment == header.attachment { return }
        if header.sequence != 0, header.sequence != former.attachment.rawValue {
            return refuse(header, commandIndex, output)
        }
        output.sessionEvents.append(event(.moved, former, commandIndex, meta.lastZxid))
        markDirty(index)
        sessions[index].session.attachment = header.attachment
        sessions[index].session.replica = attach.replica
        sessions[index].session.timeoutMilliseconds = attach.timeoutMilliseconds
        sessions[index].session.nextSequence = 1
        output.sessionEvents.append(event(.attached, sessions[index].session, commandIndex, meta.lastZxid))
    }

    /// Expires a session that timed out. Has no effect if another attachment now holds the session.
    mutating func expireSession(_ header: CommandHeader, _ commandIndex: Int32, _ output: ApplyOutput)
        throws(StorageFault)
    {
        guard let index = sessions.index(of: header.session),
            sessions[index].session.attachment == header.attachment
        else { return }
        try end(sessions[index].session, .expired, commandIndex, output, result: nil)
    }

    /// Ends a session and deletes its ephemerals, under one zxid.
    ///
    /// - Parameter result: the header of the client's close command, which gets a result before the session event.
    mutating func end(
        _ session: Session, _ kind: SessionEvent.Kind, _ commandIndex: Int32, _ output: ApplyOutput,
        result header: CommandHeader?
    ) throws(StorageFault) {
        let zxid: Zxid
        if let plan = large.plan.take() {
            invariant(plan.session == session.id, "the end of another session was prepared")
            zxid = takeZxid(output)
            plan.commit(to: &self, zxid: zxid)
        } else {
            // Find all ephemerals before deleting any, so that a storage fault leaves the tree unchanged.
            let owned = try findEphemerals(of: session.id)
            zxid = takeZxid(output)
            delete(owned, zxid: zxid, commandIndex, output)
            settleOwners()
        }
        forget(session)
        if let header {
            output.results.append(CommandResult(header, commandIndex: commandIndex, zxid: zxid))
        }
        output.sessionEvents.append(event(kind, session, commandIndex, zxid))
    }

    /// Deletes a container or TTL znode if it is still eligible for deletion.
    mutating func reap(_ body: RawSpan, _ commandIndex: Int32, _ output: ApplyOutput) throws(StorageFault) {
        guard body.byteCount > 8 else { return }
        let number = body.integer(at: 0, UInt64.self)
        let path = body.extracting(droppingFirst: 8)
        do throws(TreeFailure) {
            guard let index = try existing(path), let parts = PathParts(path), let parent = try existing(parts.parent)
            else { return }
            let (node, now) = (active[index].node, meta.ttlClock?.time ?? meta.lastTime.rawValue)
            guard node.id.rawValue == number, let payload = reapables.path(of: node.id),
                ZnodeTree.isReapable(node, ReapableRow(payload: payload), now: now)
            else { return }
            let doomed = DoomedZnode(
                path: [UInt8](copying: path), parentByteCount: parts.parent.byteCount, index: index, parent: parent,
                quotas: try quotas(over: path))
            delete([doomed], zxid: takeZxid(output), commandIndex, output)
            settleOwners()
        } catch {
            if case .fault(let fault) = error { throw fault }
        }
    }

    /// Scans `placeCount` positions of the table of containers and TTL znodes, starting at `place`. Returns the znodes
    /// that are eligible for deletion, and the position at which to resume, which is nil at the end of the table.
    ///
    /// - Parameter now: the time of the `TTLClock`, or before command version 6 a timestamp.
    /// - Complexity: O(positions). Each znode is looked up without being copied into the delta.
    package mutating func reapCandidates(
        now: Int64, from place: Int, placeCount: Int
    ) -> (found: [(node: NodeID, path: [UInt8])], ttlMillisecondsMin: Int64?, next: Int?) {
        var shortest: Int64?
        var found: [(node: NodeID, path: [UInt8])] = []
        let next = reapables.forEach(from: place, placeCount: placeCount) { node, payload in
            let row = ReapableRow(payload: payload)
            let path = row.path
            if unsafe large.count?.isReached(through: path.span.bytes) == true { return }
            // Ignore storage faults in this scan. The next read or write of the znode reports them.
            guard let there = unsafe try? find(path.span.bytes), there.node.id == node else { return }
            if let ttl = there.node.owner.ttlMilliseconds { shortest = min(shortest ?? ttl, ttl) }
            if ZnodeTree.isReapable(there.node, row, now: now) { found.append((node, path)) }
        }
        return (found, shortest, next)
    }

    // MARK: Parts

    /// Whether a znode is childless and is either a container that once had children or a TTL znode that has expired.
    private static func isReapable(_ node: Znode, _ row: ReapableRow, now: Int64) -> Bool {
        guard node.childCount == 0 else { return false }
        if node.owner.isContainer { return node.createCount > 0 }
        guard let ttl = node.owner.ttlMilliseconds else { return false }
        return now &- (row.writtenAt ?? node.mtime.rawValue) > ttl
    }

    /// A znode that is about to be deleted, with its position in the active delta.
    struct DoomedZnode {
        var path: [UInt8]
        /// The length of the parent's path, which is a prefix of `path`.
        var parentByteCount: Int
        var index: DeltaIndex
        var parent: DeltaIndex
        var quotas: [Quota]
    }

    /// Deletes znodes in the given order. Children must precede their parents.
    mutating func delete(_ doomed: [DoomedZnode], zxid: Zxid, _ commandIndex: Int32, _ output: ApplyOutput) {
        large.cost += doomed.count
        for znode in doomed {
            let path = unsafe znode.path.span.bytes
            addDeletion(
                of: znode.index, path, from: znode.parent, path.extracting(0..<znode.parentByteCount), zxid,
                commandIndex, output)
            delete(znode.index, from: znode.parent, path: path, zxid: zxid, znode.quotas)
        }
    }

    /// Copies a session's ephemerals and their parents into the active delta. The indexes stay valid until the next
    /// change.
    private mutating func findEphemerals(of session: SessionID) throws(StorageFault) -> [DoomedZnode] {
        let owned = sessions.ephemerals(of: session)
        var found: [DoomedZnode] = []
        found.reserveCapacity(owned.count)
        do throws(TreeFailure) {
            for ephemeral in owned {
                guard let parts = unsafe PathParts(ephemeral.path.span.bytes),
                    let parent = try parentOfNext(parts.parent, behind: found.last)
                else { throw .fault(ZnodeTree.missingEphemeral(ephemeral.node, of: session)) }
                let index = try child(parts.name, of: active[parent].node.id)
                guard !index.isNone, active[index].node.id == ephemeral.node else {
                    throw .fault(ZnodeTree.missingEphemeral(ephemeral.node, of: session))
                }
                found.append(
                    DoomedZnode(
                        path: ephemeral.path, parentByteCount: parts.parent.byteCount, index: index, parent: parent,
                        quotas: unsafe try quotas(over: ephemeral.path.span.bytes)))
            }
        } catch {
            if case .fault(let fault) = error { throw fault }
            throw ZnodeTree.missingEphemeral(.none, of: session)
        }
        return found
    }

    /// The active delta's entry for the parent znode at `path`. Skips the lookup if the previous ephemeral, `last`, has
    /// the same parent, because a session's ephemerals are usually siblings.
    private mutating func parentOfNext(_ path: RawSpan, behind last: DoomedZnode?) throws(TreeFailure) -> DeltaIndex? {
        if let last, unsafe last.path.span.bytes.extracting(0..<last.parentByteCount).equals(path) {
            return last.parent
        }
        return try existing(path)
    }

    static func missingEphemeral(_ node: NodeID, of session: SessionID) -> StorageFault {
        StorageFault(
            "ephemeral znode \(node.rawValue) of session 0x\(String(session.rawValue, radix: 16)) is missing",
            at: "the store's rows of znodes")
    }

    mutating func markDirty(_ index: Int) {
        guard !sessions[index].isDirty else { return }
        meta.digest.sessions &-= sessions[index].rowChecksum
        sessions[index].isDirty = true
        dirtySessions.append(sessions[index].session.id)
    }

    mutating func forget(_ session: Session) {
        if let index = sessions.index(of: session.id), !sessions[index].isDirty {
            meta.digest.sessions &-= sessions[index].rowChecksum
        }
        sessions.remove(session.id)
        let key = ByteBuilder(capacity: 16)
        SystemKey.append(session: session.id, to: key)
        active.systemRows.remove(key.bytes)
    }

    private func refuse(_ header: CommandHeader, _ commandIndex: Int32, _ output: ApplyOutput) {
        output.sessionEvents.append(
            SessionEvent(
                commandIndex: commandIndex, kind: .refused, session: header.session, attachment: header.attachment,
                zxid: meta.lastZxid, sequence: header.sequence))
    }

    private func event(
        _ kind: SessionEvent.Kind, _ session: Session, _ commandIndex: Int32, _ zxid: Zxid
    ) -> SessionEvent {
        SessionEvent(
            commandIndex: commandIndex, kind: kind, session: session.id, attachment: session.attachment,
            timeoutMilliseconds: session.timeoutMilliseconds, password: session.password, isHidden: session.isHidden,
            zxid: zxid)
    }
}
