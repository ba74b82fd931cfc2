import CoreTypes
import DurableLog
import ReplicaEngine
import ZnodeTree

/// Checks that staleness, clock error, memory and log size stay bounded, however long a disk or link is faulty.
extension World {
    /// A write that was acknowledged to a client.
    struct Acknowledgement {
        var time: SimulatedTime
        var zxid: Zxid
    }

    // MARK: Stale reads

    func noteAcknowledged(_ zxid: Zxid) {
        if acknowledgements.last.map({ $0.zxid < zxid }) ?? true {
            acknowledgements.append(Acknowledgement(time: now, zxid: zxid))
        }
    }

    /// Checks that a read is no staler than a third of its session's timeout. The bound allows for the replica's clock
    /// running 10% slow. The age counts from when the server read the request.
    func expectFreshRead(at zxid: Zxid, since readTime: SimulatedTime, on link: ClientLink) {
        expectFreshRead(
            at: zxid, since: readTime, timeoutMilliseconds: UInt64(plan.sessionTimeoutMilliseconds),
            by: "client \(link.client) on \(link.socket.replica)")
    }

    func expectFreshRead(
        at zxid: Zxid, since readTime: SimulatedTime, timeoutMilliseconds: UInt64, by reader: @autoclosure () -> String
    ) {
        let age = timeoutMilliseconds * 400 + Self.tickMicrosecondsMax
        let newest = acknowledgements.last { $0.time.rawValue + age < readTime.rawValue }
        guard let newest, newest.zxid > zxid else { return }
        fail(
            .safety,
            "stale read: \(reader()) reads at zxid \(zxid.rawValue); "
                + "zxid \(newest.zxid.rawValue) was acknowledged at \(newest.time)")
    }

    // MARK: Time

    /// Checks that replicated time follows the other clocks when only one clock is wrong.
    func expectTime(of proposal: RawSpan, _ slot: Slot) {
        guard let ailing = hardship.ailing, let header = try? ProposalHeader(proposal) else { return }
        // A sole voter waits for no other clock, and timestamps never decrease.
        if replicas[ailing].wasSoleVoter || options.isGrowing && ailing == 0 { return }
        // A fast clock gains up to 10%.
        let time = Self.firstWallMicroseconds / 1_000 + Int64(now.rawValue / 1_000 * 11 / 10)
        guard header.time.rawValue > time + Self.clockMillisecondsMax else { return }
        fail(
            .safety,
            "the timestamp of slot \(slot.rawValue) is \((header.time.rawValue - time) / 1_000) s ahead of "
                + "all clocks but one: \(hardship)")
    }

    /// How far a slot's timestamp may be ahead of the correct wall clocks before it counts as wrong. The margin
    /// includes up to one second of initial offset between the clocks.
    private static let clockMillisecondsMax: Int64 = 11_000

    // MARK: Memory and restarts

    /// Checks that a replica with free space writes a checkpoint when one is due, which bounds its memory, log size and
    /// restart time. Only time during which the process runs is counted.
    func expectCheckpoints(of replica: SimulatedReplica, _ engine: ReplicaEngine) {
        let status = engine.status
        let passed = min(now.rawValue - replica.checkpointLookedAt.rawValue, Self.maintenanceMicrosecondsMax)
        replica.checkpointLookedAt = now
        replica.checkpointMicrosecondsDue += passed
        replica.writeMicrosecondsDue = max(replica.writeMicrosecondsDue, slowWriteMicroseconds(replica))
        let slotCount = status.appliedSlot.rawValue - min(status.appliedSlot.rawValue, status.checkpointSlot.rawValue)
        let isDue =
            slotCount > UInt64(plan.commandsPerCheckpoint) && !engine.isInstalling && !replica.isDiskFull
            && !replica.isDiskFailing
        if !isDue || status.checkpointSlot != replica.checkpointSlot || phase != .safety {
            replica.checkpointSlot = status.checkpointSlot
            replica.checkpointMicrosecondsDue = 0
            replica.writeMicrosecondsDue = 0
        }
        if hardship.isFlooded, hardship.ailment == .slowDisk,
            status.log.pendingByteCount > 2 * Hardship.undurableByteCountMax
        {
            fail(.liveness, "\(status.log.pendingByteCount) bytes are queued for a slow disk: \(hardship)")
        }
        // The deadline for a due checkpoint has three parts. The fixed four seconds cover a failed checkpoint, which is
        // retried after two seconds. The maintenance term covers this checkpoint and earlier tasks that may take as
        // long. The two log writes cover a replica that has just caught up: it must finish the write in flight and then
        // write a large backlog. A disk that is slow from the start must also write the identity file first.
        let most = 4_000_000 + 3 * hardship.workMicrosecondsMax + 2 * replica.writeMicrosecondsDue + delay(ofCommits: 1)
        guard replica.checkpointMicrosecondsDue > most else { return }
        fail(
            .liveness,
            "replica \(replica.id.rawValue) has applied \(slotCount) slots since its last checkpoint, "
                + "and has written none for \(most) us: \(hardship)")
    }
}
