internal import CoreTypes
internal import ZooKeeperWire

/// The resume position of `prefetchEphemerals`, which prefetches the ephemerals of ending sessions.
package struct EphemeralPrefetchPosition: Sendable {
    /// The byte offset, in the proposal, of the first command that is not yet processed.
    fileprivate var command = ProposalHeader.encodedByteCount
    fileprivate var commandCount: UInt32?
    /// The last ephemeral prefetched for the session that the command at offset `command` ends.
    fileprivate var ephemeral: OwnedPathTable.Place?

    package init() {}
}

extension ZnodeTree {
    /// Prefetches the ephemerals of the sessions that a proposal ends, so that applying it does not wait for the store.
    ///
    /// Like `prefetch`, this has no observable effect. Nothing may be applied between two calls for the same proposal.
    ///
    /// - Parameter count: the maximum number of ephemerals to look up.
    /// - Returns: whether all ephemerals have been looked up.
    package mutating func prefetchEphemerals(
        of proposal: RawSpan, from place: inout EphemeralPrefetchPosition, count: Int
    ) -> Bool {
        let commandCount = place.commandCount ?? (try? ProposalHeader(proposal))?.commandCount ?? 0
        var leftCount = count
        guard var reader = try? CommandReader(proposal, from: place.command, count: commandCount) else { return true }
        while reader.remaining > 0, let header = try? reader.next()?.header {
            if header.endsSession {
                while let (next, path) = sessions.ephemeral(of: header.session, behind: place.ephemeral) {
                    guard leftCount > 0 else { return false }
                    // Ignore read faults here. Apply hits the same fault and reports it.
                    _ = unsafe try? node(at: path.span.bytes)
                    place.ephemeral = next
                    leftCount -= 1
                }
            }
            place.command = reader.offset
            place.commandCount = reader.remaining
            place.ephemeral = nil
        }
        return true
    }
}

extension CommandHeader {
    fileprivate var endsSession: Bool {
        kind == InternalCommand.expireSession.rawValue || kind == OpCode.closeSession.rawValue
    }
}
