internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

/// What a replica does whose disk or store is behind the others': it takes no more than it can hold, and leads no longer.
extension ReplicaEngine {
    /// Looks at how much waits for the disk: whenever records were added, and when some are durable.
    func noteBacklog() {
        guard isClustered else { return }
        records.note(waitingByteCount: log.waitingByteCount, max: options.undurableByteCountMax)
    }

    /// A value for which there is no room is as good as lost on the way: whoever sent it sends it again.
    func hasRoom(forValueOf byteCount: Int, in slot: Slot) -> Bool {
        records.isTaken && !records.isDiskBehind && log.hasRoom(forByteCount: byteCount + 4_096)
            && pending.slotCount < Limits.pendingSlotCountMax && !isApplyBehind(slot)
    }

    /// Whether values of a common size find room.
    var hasRoomForValues: Bool { records.isTaken && !records.isDiskBehind && log.hasRoom(forByteCount: 16_384) }

    /// Whether so much is chosen and not applied that a value must wait. Not the one that is to be applied next, nor any
    /// while a slot before them is missing: those must come, or nothing would ever be applied.
    private func isApplyBehind(_ slot: Slot) -> Bool {
        pending.byteCount >= Limits.unappliedByteCountMax && appliedSlot < chosenSlot && slot != appliedSlot.next
    }

    /// A leader that has had no room to propose for long, because its disk is full or its store takes no checkpoint, lets
    /// another one lead; and so does one that cannot read a chosen value which comes next. The others may have it, and not
    /// know that it is chosen: one of them finds out by leading.
    func yieldIfStuck() {
        guard let peers else { return }
        if records.isDiskBehind, isProposing { return yieldToQuickerDisks(peers) }
        guard
            isWithoutRoom || cannotCatchUp || isCatchingUp
                || isLeading && consensus.isDamaged(appliedSlot.next)
        else {
            peers.stuckTick = nil
            return
        }
        let since = peers.stuckTick ?? now
        peers.stuckTick = since
        let isFull =
            cannotCatchUp || isCatchingUp
            || proposals.waiting.first.map { !log.hasRoom(forByteCount: $0.bytes.count, longest: $0.bytes.count) }
                ?? false
        let patience = isFull ? PeerTraffic.fullMillisecondsMax : PeerTraffic.stuckMillisecondsMax
        guard now >= since.adding(milliseconds: patience) else { return }
        peers.stuckTick = nil
        guard cannotCatchUp else { return transferLeadership() }
        effects.removeAll()
        consensus.resign(into: &effects)
        interpretEffects()
    }

    /// A new leader that lacks values and has no room for them.
    private var cannotCatchUp: Bool { isLeading && !isProposing && !hasRoomForValues }

    /// A new leader that lacks values which others know to be chosen: nobody can write until it has them.
    private var isCatchingUp: Bool {
        isLeading && !isProposing && consensus.chosenThrough < consensus.announcedThrough
    }

    /// A quorum of others has what waits for the disk of this leader (`Limits.undurableByteCountMax`).
    private func yieldToQuickerDisks(_ peers: PeerTraffic) {
        guard now >= peers.yieldTick else { return }
        peers.yieldTick = now.adding(milliseconds: PeerTraffic.stuckMillisecondsMax)
        note("this replica hands the lead over: its disk is slower than those of the others")
        transferLeadership()
    }

    private var isWithoutRoom: Bool {
        guard isProposing, let first = proposals.waiting.first else { return false }
        return !hasRoom(for: first)
    }
}
