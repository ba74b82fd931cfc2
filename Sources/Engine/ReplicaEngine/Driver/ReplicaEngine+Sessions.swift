internal import Consensus
package import CoreTypes
internal import DequeModule
internal import PeerWire
package import ZnodeTree

extension ReplicaEngine {
    func receive(_ message: SessionMessage, _ entries: RawSpan, from sender: ReplicaIdentity) {
        switch message {
        case .activity(let number, count: _): sessions.expiry.receive(report: number, entries, from: sender.replica)
        case .confirmation(let number, let count):
            var refused: Set<SessionID> = []
            for index in 0..<Int(count) { refused.insert(SessionID(rawValue: entries.integer(at: 8 * index))) }
            if number != SuspectSessions.reportNumber {
                sessions.activity.confirm(number, refused: refused)
            } else if !cluster.isCutOff(sender.replica) {
                sessions.revocations.add(refused)
            }
        case .succession(let ballot, let previous): sessions.handover.note(sender, promised: ballot, after: previous)
        case .deadlines(let ballot, let former, count: _): sessions.handover.receive(entries, of: former, for: ballot)
        }
    }
}

extension ReplicaEngine {
    /// Records that a session's client is alive, which postpones the session's expiry.
    ///
    /// - Parameter now: the monotonic clock, read after the client's message has arrived.
    package func touch(_ lease: SessionLease, at now: Tick) {
        lease.heard = max(lease.heard, now)
        lease.contact = max(lease.contact, now)
        report(lease, at: now)
    }

    /// Decides on the pending output of a lease's connection, and asks for an extension if the output needs one.
    package func verdict(of lease: SessionLease, at now: Tick) -> SessionLease.Verdict {
        let wasHolding = lease.isHolding
        let verdict = lease.verdict(at: now)
        guard verdict == .hold else { return verdict }
        if lease.extend(at: now) { report(lease, at: now) }
        if !wasHolding { sessions.activity.hurry() }
        return lease.verdict(at: now)
    }

    @inline(__always)
    private func report(_ lease: SessionLease, at now: Tick) {
        // No other leader exists, and this one records the contact before it looks for expired sessions.
        if !isClustered { lease.confirm(lease.contact, at: now) }
        if !lease.isListed { sessions.activity.list(lease) }
    }
}

extension ReplicaEngine {
    package var skipsACLs: Bool { sessions.acls.isSkipping }
    package var aclStatus: ACLStatus { sessions.acls.status }

    /// Leader only: if the cluster's ACL checking differs from this replica's setting, proposes a no-op. Every proposal
    /// carries the setting, so it then takes effect without waiting for a client's write.
    func proposeACLSetting() {
        guard slots.pending.isEmpty, replication.intake.isEmpty else { return }
        let status = aclStatus
        guard status == .skippedByLeader || status == .checkedByLeader else { return }
        replication.intake.submitNoOp()
    }
}

extension ReplicaEngine {
    /// Proposes the expiry of a session before its timeout, from any replica.
    ///
    /// The command is sent once, and has no effect if the client reconnects first. The caller must repeat the request
    /// until the session is gone.
    package func requestExpiry(of session: Session) {
        if consensus.isLeading {
            _ = replication.intake.submitInternal(.expireSession, session: session.id, attachment: session.attachment) {
                _ in
            }
        } else if stopReason == nil, consensus.followedLeader != .none, consensus.followedLeader != options.replica,
            links.outbox != nil
        {
            let batch = ProposalBatch()
            let header = CommandHeader(.expireSession, session: session.id, attachment: session.attachment)
            batch.append(header, identities: RawSpan(), body: RawSpan())
            replication.forwarder.send(batch)
        }
    }
}

extension ReplicaEngine {
    /// An ID for a session that exists only on this server. It comes from the same sequence as those of global sessions.
    package func makeLocalSessionID() -> SessionID { sessions.lifecycle.takeID() }
}
