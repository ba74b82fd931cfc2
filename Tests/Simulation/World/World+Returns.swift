import Consensus
import CoreTypes
import PosixIO
import TestDoubles
import ZnodeTree

/// The return of a lost directory. An operator switches the old machine on after its replacement was readmitted, and
/// later switches it off again. Meanwhile the replacement is unreachable.
extension World {
    /// A copy of a data directory, with its identity.
    struct Directory {
        var image: DiskImage
        var base: ModelZnodeBase
        var identity: ReplicaIdentity
    }

    /// Saves the data directory that a replica is about to lose, and schedules its return. Applies only to runs in
    /// which lost directories come back.
    func keepDirectory(of replica: SimulatedReplica) {
        guard hardship.returnsDirectories, !replica.isWiped, replica.lostStoreSlot == nil else { return }
        replica.shelf = Directory(image: replica.disk.image, base: replica.base.copy(), identity: replica.identity)
        schedule(.directoryReturns(replica.place), after: generator.next() % 1_000_000)
    }

    /// Restarts a replica on the old data directory that it had lost, once its replacement directory has been
    /// readmitted as a voter. The peers then readmit the old directory in place of the replacement. As after a disk
    /// wipe, no other replica may therefore lose data until the replacement is back and votes.
    func returnDirectory(of replica: SimulatedReplica) {
        guard phase == .safety, replica.shelf != nil, !replica.isOutdated else { return }
        guard reserveLoss(of: replica) else { return schedule(.directoryReturns(replica.place), after: 100_000) }
        counters.directoriesReturned += 1
        crash(replica)
        replica.isWiped = true
        replica.isOutdated = true
        exchangeDirectories(of: replica)
        schedule(.directoryLeaves(replica.place), after: 100_000 + generator.next() % 3_000_000)
    }

    /// Ends the use of an old data directory that had come back: restarts the replica on the newer directory that had
    /// replaced it.
    func removeReturned(from replica: SimulatedReplica) {
        guard replica.isOutdated else { return }
        crash(replica)
        replica.isOutdated = false
        replica.contest = .open
        exchangeDirectories(of: replica)
        replica.shelf = nil
    }

    private func exchangeDirectories(of replica: SimulatedReplica) {
        guard let other = replica.shelf else { return }
        replica.shelf = Directory(image: replica.disk.image, base: replica.base, identity: replica.identity)
        replica.replaceDisk(other.image)
        replica.base = other.base
        replica.identity = other.identity
        start(replica)
    }
}
