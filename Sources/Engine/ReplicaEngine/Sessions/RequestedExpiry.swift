internal import CoreTypes
package import ZnodeTree

extension ReplicaEngine {
    /// Proposes the expiry of a session before its timeout, from any replica.
    ///
    /// The command is sent once, and has no effect if the client reconnects first. The caller must repeat the request
    /// until the session is gone.
    package func requestExpiry(of session: Session) {
        if consensus.isLeading {
            _ = intake.submitInternal(.expireSession, session: session.id, attachment: session.attachment) { _ in }
        } else if stopReason == nil, consensus.followedLeader != .none, consensus.followedLeader != options.replica,
            links.outbox != nil
        {
            let batch = ProposalBatch()
            let header = CommandHeader(.expireSession, session: session.id, attachment: session.attachment)
            batch.append(header, identities: RawSpan(), body: RawSpan())
            forwarder.send(batch)
        }
    }
}
