import Consensus
import CoreTypes
import DurableLog
import ReplicaEngine

/// Starts a voter of the healed cluster from an old disk image. It must stop within three seconds, and refuse its next start.
final class OldImageTrial {
    private unowned let world: World
    private let replica: SimulatedReplica
    private let image: World.Directory
    private var refusalCount = 0

    private static let microsecondsMax: UInt64 = 3_000_000
    /// Peers learn of a replica's last few slots only with later writes.
    private static let lagSlotCountMin: UInt64 = 8

    /// Nil if there is no suitable image, or no second voter that could know that the image is outdated.
    init?(_ world: World) {
        guard let newest = world.mostAdvancedEngine, newest.voters.count > 1 else { return nil }
        let replica = world.replicas[Int(newest.voters[world.generator.index(newest.voters.count)].rawValue) - 1]
        guard replica.engine?.isVoting == true, let image = replica.oldImage, image.identity == replica.identity,
            let log = world.inspect(image.image),
            log.reachedSlot.rawValue + Self.lagSlotCountMin < newest.appliedSlot.rawValue
        else { return nil }
        (self.world, self.replica, self.image) = (world, replica, image)
    }

    /// Whether a replica has stopped, or refused to start, as this trial requires.
    func expects(_ reason: String, at process: SimulatedReplica) -> Bool {
        guard process === replica, reason.contains("old copy") else { return false }
        refusalCount += 1
        return true
    }

    func run() {
        world.crash(replica)
        replica.replaceDisk(image.image)
        replica.base = image.base
        world.start(replica)
        let deadline = world.now.adding(microseconds: Self.microsecondsMax)
        while refusalCount == 0, world.failure == nil, world.now < deadline { world.step() }
        guard refusalCount > 0 else { return world.fail(.safety, "\(replica) votes with an old disk image") }
        world.crash(replica)
        world.start(replica)
        guard refusalCount > 1 else { return world.fail(.safety, "\(replica) restarts with an old disk image") }
        world.counters.oldImagesRefused += 1
    }
}
