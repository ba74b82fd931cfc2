import Consensus
import CoreTypes
import DurableLog
import PosixIO
import ReplicaEngine
import ZnodeTree

/// Applies the run's long-lasting adverse conditions (`Hardship`) until fault injection ends, and checks their effect
/// on the healthy replicas.
extension World {
    func beginHardship() {
        if hardship.strain == .slowNetwork {
            for replica in replicas { network.setSpeed(hardship.bytesPerMillisecond, of: replica.id) }
        }
        guard let place = hardship.ailing else { return }
        counters.ailingReplicas += 1
        switch hardship.ailment {
        case .unlucky, .slowDisk: break
        case .fullDisk:
            counters.fullDisks += 1
            replicas[place].isDiskFull = true
            replicas[place].limitDisk()
        case .slowLink: network.setSpeed(hardship.bytesPerMillisecond, of: replicas[place].id)
        }
    }

    /// The minimum duration of a write to a slow disk. It grows with the number of pending bytes.
    func slowWriteMicroseconds(_ replica: SimulatedReplica) -> UInt64 {
        if let slowness { return slowness.writeMicroseconds(at: replica.place, now: now) }
        guard phase == .safety, hardship.ailing == replica.place, hardship.ailment == .slowDisk else { return 0 }
        let byteCount = UInt64(replica.engine?.status.log.pendingByteCount ?? 0)
        return max(hardship.slowWriteMicroseconds, byteCount * 1_000 / hardship.bytesPerMillisecond)
    }

    /// Reports the progress of long transfers on slow links to the engine, as the real transport does.
    func noteTransfers(_ replica: SimulatedReplica, _ engine: ReplicaEngine) {
        let hasSlowLink = phase == .safety && (hardship.ailment == .slowLink || hardship.strain == .slowNetwork)
        guard hasSlowLink || slowness?.bandwidth != nil else { return }
        for other in replicas where other !== replica {
            if network.isSending(from: replica.node, to: other.node, at: now) {
                engine.transferProgressed(.outgoing, with: other.id)
            }
            if network.isSending(from: other.node, to: replica.node, at: now) {
                engine.transferProgressed(.incoming, with: other.id)
            }
        }
    }

    /// Draws the target of the next fault.
    func drawVictim() -> SimulatedReplica {
        if options.situation?.needsSoleVoter == true, let leader { return leader }
        let drawn = generator.index(replicas.count)
        return replicas[hardship.ailing ?? drawn]
    }

    /// Records that a client of the replica at `place` received the reply to a write.
    func noteWriteAnswered(at place: Int?) {
        service?.noteWrite()
        if place != nil, place != hardship.ailing { lastHealthyWrite = now }
    }

    /// Checks that clients of the healthy replicas can write, whatever the one faulty replica does.
    func expectHealthyWrites() {
        guard phase == .safety, let ailing = hardship.ailing else { return }
        // Skip the check if the faulty replica may be the sole voter, as in a growing or reconfiguring cluster. No
        // write can succeed without a sole voter until the other replicas have caught up with it.
        if options.isGrowing && ailing == 0 || options.isChanging { return }
        let isAnyoneThere = clients.contains { client in
            client.awayUntil <= now && client.connection.map { links[$0].replica } != ailing
        }
        if !isAnyoneThere { lastHealthyWrite = now }
        guard now > lastHealthyWrite.adding(microseconds: Hardship.waitMicrosecondsMax) else { return }
        fail(.liveness, "no write succeeded for \(Hardship.waitMicrosecondsMax) us: \(hardship); \(situation)")
    }

    // MARK: Strain

    /// Simulates a slot that takes long to apply. Meanwhile the replica neither receives nor sends anything.
    func applyLong(_ slot: Slot, at replica: SimulatedReplica) {
        guard phase == .safety, hardship.strain == .longWork, !replica.isPaused,
            slot.rawValue % Hardship.slotsPerLongStep == 0
        else { return }
        counters.longSteps += 1
        replica.isPaused = true
        replica.pause += 1
        schedule(.resume(replica.place, pause: replica.pause), after: UInt64(Hardship.longStepMilliseconds) * 1_000)
    }

    /// Checks that the first leader keeps its leadership in a run without faults.
    func expectLasting(_ leader: SimulatedReplica) {
        guard phase == .safety, hardship.strain != nil, !options.isChanging,
            now.rawValue > Hardship.electionMicrosecondsMax
        else { return }
        fail(.liveness, "unexpected leader change to replica \(leader.id.rawValue): \(hardship); \(situation)")
    }
}
