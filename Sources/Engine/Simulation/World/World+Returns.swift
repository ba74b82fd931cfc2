import Consensus
import CoreTypes
import PosixIO
import ZnodeTree

/// A directory that was given up comes back: somebody switches the old machine on again, after a new one was readmitted in
/// its place, and later off. Meanwhile the new one is not reached.
extension World {
    /// A disk, and whose it is.
    struct Directory {
        var image: DiskImage
        var base: ModelZnodeBase
        var identity: ReplicaIdentity
    }

    /// Keeps the directory that a replica is about to lose, where such things happen.
    func keepDirectory(of replica: SimulatedReplica) {
        guard hardship.returnsDirectories, !replica.isWiped, replica.lostStoreSlot == nil else { return }
        replica.shelf = Directory(image: replica.disk.image, base: replica.base.copy(), identity: replica.identity)
        schedule(.directoryReturns(replica.place), after: generator.next() % 1_000_000)
    }

    /// The old directory takes the place of the present one, once that was readmitted. As after a loss, nobody else may
    /// lose anything until the present one is back and votes: the others may have readmitted the old one instead.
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

    /// The present directory is back.
    func removeReturned(from replica: SimulatedReplica) {
        guard replica.isOutdated else { return }
        crash(replica)
        replica.isOutdated = false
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
