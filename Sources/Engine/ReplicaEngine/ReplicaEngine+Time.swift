internal import Consensus
package import CoreTypes
internal import DurableLog
internal import ZnodeTree

extension ReplicaEngine {
    /// The steps of background work, about a microsecond each, that a tick does for each millisecond since the previous one.
    /// Clients decide the size of that work, so it is spread out to let requests and heartbeats through.
    static let stepCountPerMillisecond = 100
    /// Limits the work of one tick, so that a delayed driver does not catch up all at once.
    static let stepMillisecondsMax: UInt64 = 100
    /// Time beyond this between two ticks counts as a pause of this process. Only the excess counts, so a replica whose ticks
    /// are always late still notices a failed leader.
    private static let pauseMillisecondsMax: UInt64 = 100

    /// Advances the time: sessions expire, and checkpoints and snapshots become due. Call it several times a second. The
    /// commands that it submits are proposed at the next `endOfInput`.
    package func tick(now: Tick) {
        let last = self.now
        self.now = max(last, now)
        guard stopReason == nil else { return }
        let elapsed = self.now.rawValue - last.rawValue
        if isClustered { prepareElections(elapsed: elapsed) }
        step { [now = self.now] in $0.tick(now, into: &$1) }
        // The log may have free space again, and no completion would say so.
        appendRecords()
        let stepCount = Int(min(max(elapsed, 1), Self.stepMillisecondsMax)) * Self.stepCountPerMillisecond
        watches.clear(pathCount: stepCount)
        if isProposing {
            sessions.expire(stepCount: stepCount, self)
            reaper.reap(stepCount: stepCount, self)
            proposeACLSetting()
        }
        if isClustered { clusterTick() }
        checkpointer.tick(self)
    }

    private func prepareElections(elapsed: UInt64) {
        leaderPolicy.restrictElections(self)
        consensus.electionTimeoutMilliseconds = electionTimeout.milliseconds(now: now)
        // Silence during a pause of this process says nothing about the peers.
        if elapsed > Self.pauseMillisecondsMax {
            consensus.discountSilence(milliseconds: elapsed - Self.pauseMillisecondsMax)
        }
    }

    private func clusterTick() {
        // A record of the chosen prefix needs no write of its own, so no completion may come to release its messages.
        if sender.hasDeferred { takeDurable() }
        // A tree that may be wrong counts as stale, so the replica stops serving it.
        if !digests.isDisputed {
            freshness.note(
                applied: appliedSlot, announced: consensus.announcedThrough, confirmed: consensus.confirmedTick)
        }
        membership.removed.tick(now: now, nextSlot: appliedSlot.next, memberships: consensus.memberships)
        sessions.reportTouches(self)
        reportClock()
        reports.tick(self)
        digests.tick(self)
        admission.tick(self)
        leaderPolicy.stepDownIfUnfit(self)
        forwarder.releaseCompleted(self)
        forwarder.tick(now: now, isLeading: isLeading)
        receiver.tick(self)
        snapshotSender.tick(self)
        barriers.requestReadIndex(self)
        barriers.release(self)
    }
}
