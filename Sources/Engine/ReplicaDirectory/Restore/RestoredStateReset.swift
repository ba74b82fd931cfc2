internal import CoreTypes
internal import ZnodeStore
internal import ZnodeTree

/// Converts the state of a snapshot into the initial state of a new cluster.
///
/// It expires every session with the same commands that a leader would use, so the state machine's normal rules apply
/// to ephemerals and their parents. The result depends only on the snapshot, so equal files give equal states.
struct RestoredStateReset: ~Copyable {
    let store: ZnodeStore
    var tree: ZnodeTree

    /// The number of sessions expired per proposal.
    private static let sessionCountPerSlot = 1_024

    /// Moves the zxid to the epoch of the last write, drops the server list and expires all sessions. Durable on return.
    ///
    /// - Parameters:
    ///   - count: the least number of zxids to skip.
    ///   - onProgress: called with the number of expired sessions and the total number.
    package mutating func begin(
        skippingZxids count: UInt64, onProgress: (_ done: Int, _ total: Int) -> Void
    ) throws -> RestoredBase {
        let distance =
            max(RestoreEpoch.baseZxid(lastWrittenAt: tree.lastTime), tree.lastZxid).rawValue - tree.lastZxid.rawValue
        guard tree.resetForNewCluster(skippingZxids: max(count, distance)) else {
            throw EngineError(
                .directoryNotUsable, "too few zxids remain after \(tree.lastZxid.rawValue); skip fewer")
        }
        try tree.forgetServers()
        let sessions = tree.openSessions
        var next = 0
        // Apply at least one slot, because a base at slot 0 would mean that there is no base.
        repeat {
            let end = min(next + Self.sessionCountPerSlot, sessions.count)
            try apply(expiring: sessions[next..<end])
            next = end
            onProgress(next, sessions.count)
            if tree.activeByteCount >= Limits.deltaByteCountCheckpoint { try writeCheckpoint() }
        } while next < sessions.count
        try writeCheckpoint()
        return RestoredBase(of: &tree)
    }

    private mutating func apply(expiring sessions: ArraySlice<Session>) throws(StorageFault) {
        let proposal = ByteBuilder(capacity: 64 * 1_024)
        // Use the snapshot's time, because the local time would differ between machines.
        ProposalHeader(commandCount: UInt32(sessions.count), time: tree.lastTime).append(to: proposal)
        for session in sessions {
            let command = CommandHeader(.expireSession, session: session.id, attachment: session.attachment)
            CommandWriter.append(command, identities: RawSpan(), body: RawSpan(), to: proposal)
        }
        try tree.apply(slot: tree.appliedSlot.next, proposal: proposal.bytes, into: ApplyOutput())
    }

    private mutating func writeCheckpoint() throws {
        try store.writeCheckpoint(tree.freeze())
        try tree.dropFrozen()
    }
}
