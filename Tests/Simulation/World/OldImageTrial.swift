import Consensus
import CoreTypes
import DurableLog
import ReplicaEngine

/// Tests the detection of a stale data directory. After all faults have ended, it starts a voter from an old image of
/// its disk, in half of the runs after a crash of all servers. The voter must stop within three seconds, and must
/// refuse to start again.
final class OldImageTrial {
    private unowned let world: World
    private let replica: SimulatedReplica
    private let image: World.Directory
    private var refusalCount = 0

    private static let microsecondsMax: UInt64 = 3_000_000
    /// The number of slots by which the disk image must at least lag the cluster. Peers learn how far a replica got in
    /// its last few slots only with later writes, so they could not recognize a more recent image as outdated.
    private static let lagSlotCountMin: UInt64 = 8

    /// Picks a random voter to restart from an old disk image. Returns nil if that voter has no suitable image, or if
    /// there is no second voter that could know that the image is outdated.
    init?(_ world: World) {
        guard let newest = world.mostAdvancedEngine, newest.voters.count > 1 else { return nil }
        let replica = world.replicas[Int(newest.voters[world.generator.index(newest.voters.count)].rawValue) - 1]
        guard replica.engine?.isVoting == true, let image = replica.oldImage, image.identity == replica.identity,
            let log = world.inspect(image.image),
            log.reachedSlot.rawValue + Self.lagSlotCountMin < newest.appliedSlot.rawValue
        else { return nil }
        (self.world, self.replica, self.image) = (world, replica, image)
    }

    /// Whether `reason`, the error with which `process` stopped or refused to start, is the expected rejection of the
    /// old disk image. Counts each such rejection.
    func expects(_ reason: String, at process: SimulatedReplica) -> Bool {
        guard process === replica, reason.contains("old copy") else { return false }
        refusalCount += 1
        return true
    }

    func run() {
        world.crash(replica)
        if world.generator.oneIn(2) { restartPeers() }
        replica.replaceDisk(image.image)
        replica.base = image.base
        world.start(replica)
        // A sole voter commits before any peer can object, which the guarantees exclude (article *Replication*).
        if replica.engine?.activeMemberships.contains(where: { $0.voters == [replica.id] }) == true {
            return world.crash(replica)
        }
        let deadline = world.now.adding(microseconds: Self.microsecondsMax)
        while refusalCount == 0, world.failure == nil, world.now < deadline { world.step() }
        guard refusalCount > 0 else { return world.fail(.safety, "\(replica) votes with an old disk image") }
        world.crash(replica)
        world.start(replica)
        guard refusalCount > 1 else { return world.fail(.safety, "\(replica) restarts with an old disk image") }
        world.counters.oldImagesRefused += 1
    }

    private func restartPeers() {
        for peer in world.replicas where peer !== replica {
            world.crash(peer)
            world.start(peer)
        }
    }
}
