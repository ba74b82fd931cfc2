internal import Consensus
package import CoreTypes
internal import DurableLog
internal import ZnodeTree

extension ReplicaEngine {
    /// The budget for background work, such as expiring sessions and clearing watches: a tick does this many steps, of
    /// about a microsecond each, per millisecond since the previous tick. Clients can make that work arbitrarily large,
    /// so it is spread over ticks to avoid delaying requests and heartbeats.
    static let stepCountPerMillisecond = 100
    /// Limits the work of one tick, so that a delayed driver does not catch up all at once.
    static let stepMillisecondsMax: UInt64 = 100
    /// If two ticks are further apart than this, the excess counts as a pause of this process, and is not counted
    /// towards the election timeout. Only the excess is discounted, so a replica whose ticks are always late still
    /// notices a failed leader.
    private static let pauseMillisecondsMax = idleTickMilliseconds

    /// Advances the time: sessions expire, and checkpoints and snapshots become due. Call it as `planTick` says. The
    /// commands that it submits are proposed at the next `endOfInput`.
    package func tick(now: Tick) {
        let elapsed = time.advance(to: now)
        links.isFlushDue = true
        guard stopReason == nil else { return }
        prepareElections(elapsed: elapsed)
        step { $0.tick(time.now, into: &$1) }
        // Retry the records that the log refused for lack of space. Nothing notifies the engine when space is freed.
        commands.records.appendQueued()
        let stepCount = Int(min(max(elapsed, 1), Self.stepMillisecondsMax)) * Self.stepCountPerMillisecond
        gateways.watches.clear(pathCount: stepCount)
        shared.tick(now: now)
        sessions.clock.tick { beginTerm($0) }
        sessions.lifecycle.tick(now: time.now)
        sessions.activity.tick(expiry: sessions.expiry)
        sessions.expiry.confirm()
        if consensus.isProposing {
            sessions.expiry.expire(stepCount: stepCount)
            sessions.reaper.reap(stepCount: stepCount)
            proposeACLSetting()
            if commands.versions.needsProposal, slots.pending.isEmpty, replication.intake.isEmpty {
                replication.intake.submitNoOp()
            }
        }
        if isClustered { clusterTick() }
        stepDeferredWork()
        maintenance.jobs.tick()
        replication.capacity.tick(now: time.now)
        replication.intake.reviewCredit()
        if let notice = journal?.takeNotice() { diagnostics.log(notice) }
        if stopReason == nil { noteStoreSize() }
    }

    /// Decides whether requests pass through a `Lookahead`.
    func noteStoreSize() {
        let isLarge = options.runsMaintenanceThreads && store.byteCount > Limits.auditedAtOpenByteCountMax
        reads.update(
            looksAhead: isLarge || options.alwaysLooksAhead, now: time.now, commandCount: diagnostics.counters.commands)
    }

    private func prepareElections(elapsed: UInt64) {
        membership.leaderPolicy.restrictElections()
        consensus.state.electionTimeoutMilliseconds = consensus.electionTimeout.milliseconds(
            now: time.now, expectsStalls: consensus.bulk.isActive(at: time.now))
        // This process could not receive messages while it was paused, so do not count that time as silence of its
        // peers.
        if elapsed > Self.pauseMillisecondsMax {
            consensus.state.discountSilence(milliseconds: elapsed - Self.pauseMillisecondsMax)
        }
    }

    /// A follower that gets too small a share of the leader's link fetches from another one, before it is too stale to serve.
    private func fetchAroundLeader() {
        guard consensus.bulk.takeDetour(ageMilliseconds: unconfirmedMilliseconds ?? 0, now: time.now),
            replication.reports.lag(of: slots.chosen) > 1,
            let donor = links.connected.first(where: { $0 != leader && replication.reports.health(of: $0) == .current })
        else { return }
        step { $0.redirectFetch(to: donor, into: &$1) }
    }

    private func reviewAddresses() {
        membership.addressKeeper.tick(isServing: health(of: cluster.own) == .current)
        if cluster.isDisplaced, consensus.isProposing, let plan = membership.planner.planRelocation() { submit(plan) }
    }

    private func clusterTick() {
        // Some messages may be waiting for a log record that only notes the highest chosen slot. Such a record triggers
        // no write of its own, so no write completion may arrive to release them. Check here instead.
        if replication.sender.hasDeferred { takeDurable() }
        paceLeader()
        // While this replica's tree digest disagrees with a peer's, the tree may be wrong. Its freshness is then not
        // renewed, so the replica soon counts as stale and stops serving clients.
        if !integrity.digests.isDisputed { replication.reports.renewFreshness() }
        cluster.removed.tick(now: time.now, nextSlot: appliedSlot.next, memberships: consensus.state.memberships)
        sessions.handover.tick()
        replication.reports.tick()
        consensus.state.sharesVotes = replication.reports.allowsSharedVotes
        membership.profiles.tick()
        stops.tick()
        reviewAddresses()
        integrity.digests.tick()
        sessions.revocations.tick(trustsTree: !isInstalling && !integrity.digests.isDisputed)
        integrity.peerMemory.tick()
        membership.admission.tick()
        switch membership.leaderPolicy.review() {
        case .resign: step { $0.resign(into: &$1) }
        case .offerLeadership: step { $0.offerLeadership(into: &$1) }
        case .transferLeadership(let successor): transferLeadership(to: successor)
        case nil: break
        }
        replication.intake.releaseCompleted()
        fetchAroundLeader()
        replication.forwarder.tick()
        maintenance.receiver.tick()
        maintenance.snapshotSender.tick()
        sessions.barriers.reviewStall()
        requestReadIndex()
        sessions.barriers.release()
    }
}
