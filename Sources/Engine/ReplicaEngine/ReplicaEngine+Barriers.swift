internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import ZnodeTree

/// Barriers: what `sync` waits for.
extension ReplicaEngine {
    /// Asks the leader for the slot that barriers must see: one question for all that have none under way. If it fails,
    /// because there was no leader or it changed, they are asked for again, under another token, at the next tick.
    func askForBarriers() {
        guard let peers else { return }
        peers.hasNewBarriers = false
        let token = ReadToken(rawValue: peers.readTokenCount + 1)
        var isAsking = false
        for index in barriers.indices where barriers[index].slot == nil && barriers[index].readToken.rawValue == 0 {
            barriers[index].readToken = token
            isAsking = true
        }
        guard isAsking else { return }
        peers.readTokenCount += 1
        peers.barrierToken = token
        effects.removeAll()
        consensus.readIndex(token, into: &effects)
        interpretEffects()
    }

    /// Whether a lease says that nothing is acknowledged anywhere that is not applied here: then the reads that have come are
    /// linearizable without a barrier.
    package func isFreshByLease() -> Bool {
        guard consensus.leaseMilliseconds > 0, let peers else { return false }
        peers.wantsLease = true
        return consensus.leasedSlot(at: options.clock()).map { $0 <= appliedSlot } ?? false
    }

    /// Renews the lease if that is due, and gives barriers their slot by it: those before the first `sync` that has none, since the
    /// answers of a connection keep their order.
    func useLease(_ peers: PeerTraffic) {
        peers.wantsLease = false
        guard consensus.leaseMilliseconds > 0 else { return }
        if consensus.isLeaseDue {
            peers.readTokenCount += 1
            effects.removeAll()
            consensus.renewLease(ReadToken(rawValue: peers.readTokenCount), into: &effects)
            interpretEffects()
        }
        guard peers.hasNewBarriers, let slot = consensus.leasedSlot(at: options.clock()) else { return }
        peers.hasUsedLease = true
        for index in barriers.indices where barriers[index].slot.map({ $0 > slot }) ?? true {
            guard barriers[index].mayUseLease else { break }
            barriers[index].slot = slot
        }
        releaseBarriers()
    }

    /// The slots that a former leader proposed in may stay empty: the next one is asked.
    func forgetLeasedSlots(_ peers: PeerTraffic) {
        guard peers.hasUsedLease else { return }
        peers.hasUsedLease = false
        for index in barriers.indices {
            (barriers[index].slot, barriers[index].readToken) = (nil, ReadToken(rawValue: 0))
        }
    }

    func takeReadAnswers() {
        for answer in effects.readAnswers {
            let number = answer.token.rawValue
            if peers?.barrierToken.rawValue == number { peers?.barrierToken = ReadToken(rawValue: 0) }
            guard let slot = answer.slot else {
                for index in barriers.indices where barriers[index].readToken.rawValue == number {
                    barriers[index].readToken = ReadToken(rawValue: 0)
                }
                continue
            }
            // What was asked before this question need see no more than it, and must not be told after it: the answers
            // of a connection keep their order.
            guard let last = barriers.lastIndex(where: { $0.readToken.rawValue == number }) else { continue }
            for index in 0...last where (barriers[index].slot ?? slot).rawValue >= slot.rawValue {
                barriers[index].slot = slot
            }
        }
    }

    /// Tells who waits that what was before it is applied.
    func releaseBarriers() {
        guard !barriers.isEmpty else { return }
        // Commands of the turn under way are in no batch yet that is outstanding.
        let firstOutstanding = peers?.outstanding.firstAwaitedNumber ?? proposals.batchNumber + 1
        let applied = appliedSlot.rawValue
        // Taken out before anybody is told: who is told may end its connection, and the barriers of that.
        var reached: [PendingBarrier] = []
        barriers.removeAll { barrier in
            guard let slot = barrier.slot, slot.rawValue <= applied, barrier.batchNumber < firstOutstanding else {
                return false
            }
            reached.append(barrier)
            return true
        }
        for barrier in reached {
            gateways[barrier.attachment]?.barrierReached(barrier.attachment, token: barrier.token)
        }
    }

    /// A slot comes next that may hold commands which a connection submitted behind a barrier: that is reached now,
    /// whether the leader has said a slot or not, and must be told before those commands are executed.
    ///
    /// What was acknowledged anywhere before the barrier was chosen before the command existed, so its slots lie before
    /// this one.
    func releaseBarriers(before batch: ProposalBatch) {
        guard let peers, !barriers.isEmpty else { return }
        let bytes = batch.bytes
        guard var reader = try? CommandReader(bytes.bytes) else { return }
        let waiting = Set(barriers.lazy.map(\.attachment))
        while let command = try? reader.next()?.header {
            guard waiting.contains(command.attachment) else { continue }
            while let index = barriers.firstIndex(where: {
                $0.attachment == command.attachment
                    && peers.outstanding.isNext(command.attachment, command.sequence, behind: $0.batchNumber)
            }) {
                let barrier = barriers.remove(at: index)
                gateways[barrier.attachment]?.barrierReached(barrier.attachment, token: barrier.token)
            }
        }
    }

    func noteDivergences() {
        let slots = effects.divergences.map { "\($0.rawValue)" }.joined(separator: ", ")
        stop("slot \(slots): another replica has a different chosen value; this replica must be rebuilt")
    }
}
