internal import Consensus
package import CoreTypes
internal import DurableLog

extension ReplicaEngine {
    /// How often it is looked whether memory for reads is still of use.
    private static let idlenessPeriodMilliseconds: UInt64 = 1_000
    /// What is longer between two ticks counts as time in which nobody could be heard; only what is longer, so that one
    /// who is always late misses a leader in the end, too.
    private static let pauseMillisecondsMax: UInt64 = 100

    /// Time passed: sessions expire, checkpoints and snapshots come due. To be called several times a second; what it
    /// submits is proposed at the next `endOfInput`.
    package func tick(now: Tick) {
        let last = self.now
        self.now = max(last, now)
        guard stopReason == nil else { return }
        effects.removeAll()
        if isClustered {
            consensus.hasRoom = hasRoomForValues
            // Who was busy, or did not run, has heard nobody meanwhile.
            let pause = self.now.rawValue - last.rawValue
            if pause > Self.pauseMillisecondsMax {
                consensus.heardNothing(milliseconds: pause - Self.pauseMillisecondsMax)
            }
        }
        consensus.tick(self.now, into: &effects)
        interpretEffects()
        // The log may have room again, and nothing else under way that would say so.
        appendRecords()
        doLongWork(since: last)
        if let peers {
            // A record of the chosen prefix needs no write of its own, so no completion may come to release what waits for it.
            if !peers.deferred.isEmpty { takeDurable() }
            peers.freshness.note(
                applied: appliedSlot, announced: consensus.announcedThrough, confirmed: consensus.confirmedTick)
            // A removed server votes until the newest membership is active.
            if consensus.memberships.count == 1 { peers.removed.tick(now: self.now, nextSlot: appliedSlot.next) }
            reportTouches()
            reportClock()
            reportStanding(peers)
            askForAdmission()
            followPreferences(peers)
            repeatOutstanding()
            yieldIfStuck()
            installationTick()
            givingTick()
            askForBarriers()
            releaseBarriers()
        }
        let written = log.writtenByteCount
        checkpoints.noteWritten(byteCount: Int(written - exchange(&notedLogByteCount, with: written)))
        scheduleMaintenance()
        if self.now >= idlenessTick.adding(milliseconds: Self.idlenessPeriodMilliseconds) {
            idlenessTick = self.now
            store.forgetReadsIfIdle()
        }
    }
}
