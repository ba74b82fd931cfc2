import Consensus
import CoreTypes
import DurableLog
import PosixIO
import ReplicaEngine
import ZnodeTree

/// What stays bad until the end of the safety phase, and what others may notice of it.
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
            replicas[place].isDiskFull = true
            replicas[place].limitDisk()
        case .slowLink: network.setSpeed(hardship.bytesPerMillisecond, of: replicas[place].id)
        }
    }

    /// What a write to a slow disk takes at least; more the more there is to write.
    func slowWriteMicroseconds(_ replica: SimulatedReplica) -> UInt64 {
        guard phase == .safety, hardship.ailing == replica.place, hardship.ailment == .slowDisk else { return 0 }
        let byteCount = UInt64(replica.engine?.status.log.pendingByteCount ?? 0)
        return max(hardship.slowWriteMicroseconds, byteCount * 1_000 / hardship.bytesPerMillisecond)
    }

    /// What takes long on a slow link comes and goes in parts, of which an engine is told.
    func noteTransfers(_ replica: SimulatedReplica, _ engine: ReplicaEngine) {
        guard phase == .safety, hardship.ailment == .slowLink || hardship.strain == .slowNetwork else { return }
        for other in replicas where other !== replica {
            if network.isSending(from: replica.node, to: other.node, at: now) {
                engine.transferGotOn(.outgoing, with: other.id)
            }
            if network.isSending(from: other.node, to: replica.node, at: now) {
                engine.transferGotOn(.incoming, with: other.id)
            }
        }
    }

    /// Who is struck next.
    func drawVictim() -> SimulatedReplica {
        let drawn = generator.index(replicas.count)
        return replicas[hardship.ailing ?? drawn]
    }

    /// A client of this replica was told the outcome of a write.
    func noteWriteAnswered(at place: Int?) {
        if place != nil, place != hardship.ailing { lastHealthyWrite = now }
    }

    /// Where a single replica is bad, the clients of all others can write, whatever it is that it does or leaves.
    func expectHealthyWrites() {
        guard phase == .safety, let ailing = hardship.ailing else { return }
        // Nobody can do without the one that votes alone, until the others have from it what it knows.
        if options.isGrowing && ailing == 0 || options.isChanging { return }
        let isAnyoneThere = clients.contains { client in
            client.awayUntil <= now && client.connection.map { connections[$0].replica } != ailing
        }
        if !isAnyoneThere { lastHealthyWrite = now }
        guard now > lastHealthyWrite.adding(microseconds: Hardship.waitMicrosecondsMax) else { return }
        fail(.liveness, "nobody could write for \(Hardship.waitMicrosecondsMax) us: \(hardship); \(situation)")
    }

    // MARK: Strain

    /// A slot that takes long is applied. Meanwhile the replica hears nothing, and says only what an engine says in the midst
    /// of such work.
    func applyLong(_ slot: Slot, _ output: ApplyOutput, at replica: SimulatedReplica) {
        guard phase == .safety, hardship.strain == .longWork, !replica.isPaused,
            slot.rawValue % Hardship.slotsPerLongStep == 0
        else { return }
        counters.longSteps += 1
        let (period, tick) = (100, replica.face.tick)
        for milliseconds in stride(from: period, to: Hardship.longStepMilliseconds, by: period) {
            replica.face.tick = tick.adding(milliseconds: UInt64(milliseconds))
            output.onLongWork()
        }
        replica.isPaused = true
        replica.pause += 1
        schedule(.resume(replica.place, pause: replica.pause), after: UInt64(Hardship.longStepMilliseconds) * 1_000)
    }

    /// Where nothing is wrong, nobody takes the lead from the first leader.
    func expectLasting(_ leader: SimulatedReplica) {
        guard phase == .safety, hardship.strain != nil, !options.isChanging,
            now.rawValue > Hardship.electionMicrosecondsMax
        else { return }
        fail(.liveness, "replica \(leader.id.rawValue) comes to lead: \(hardship); \(situation)")
    }
}
