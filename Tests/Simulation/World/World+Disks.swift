import CoreTypes
import DurableLog
import PosixIO
import ReplicaEngine
import SystemPackage
import TestDoubles
import ZnodeTree

/// Full and failing disks, and the process exits that they cause.
extension World {
    // MARK: Full

    /// Leaves a disk almost no free space for a while.
    func fillDisk(_ replica: SimulatedReplica) {
        guard !replica.isDiskFull else { return }
        counters.fullDisks += 1
        replica.isDiskFull = true
        replica.limitDisk()
        schedule(.diskSpaceFreed(replica.place), after: 50_000 + generator.next() % 4_000_000)
    }

    func clearDiskLimit(_ replica: SimulatedReplica) {
        replica.isDiskFull = false
        replica.disk.limit(toByteCount: .max)
    }

    // MARK: Unreadable

    /// Copies the disk to a healthy one, as an operator would, and restarts the replica.
    ///
    /// A log refuses to open if the block where its next group could be is unreadable, for example in a recycled
    /// segment with a bad block.
    func copyDisk(of replica: SimulatedReplica) {
        counters.refusedStarts += 1
        replica.hasUnreadableBlocks = false
        var image = replica.disk.image
        image.makeReadable()
        replica.replaceDisk(image)
        schedule(.restart(replica.place), after: 1_000 + generator.next() % 500_000)
    }

    // MARK: Failing

    /// Makes one of the next log writes or syncs fail, and all later ones until the process ends.
    func failDisk(_ replica: SimulatedReplica) {
        guard replica.engine != nil, !replica.isDiskFailing else { return }
        counters.diskFailures += 1
        replica.isDiskFailing = true
        let isSync = plan.syncMode == .syncCall && generator.oneIn(2)
        replica.disk.inject(
            FaultInjection(
                isSync ? .sync : .write, ordinal: 1 + generator.index(3), errno: .ioError, isPersistent: true,
                pathPart: "/log/log-", shortByteCount: generator.index(3) * 4_096))
    }

    /// Handles an engine that has stopped. That is a failure unless an injected fault explains it, such as a failing
    /// disk or unreadable data.
    func stopped(_ replica: SimulatedReplica, _ reason: String) {
        let mayStop =
            replica.isDiskFailing && reason.contains("log failed")
            || !replica.losses.isEmpty && reason.contains("cannot be read")
            || replica.base.isCorrupt && replica.engine?.voters == [replica.id]
            || oldImageTrial?.expects(reason, at: replica) == true
        guard mayStop else {
            return fail(.safety, "replica \(replica.id.rawValue) stopped: \(reason)")
        }
        counters.stops += 1
        losePrograms(of: replica)
        schedule(.exit(replica.place, runCount: replica.runCount), after: 1 + generator.next() % 500_000)
    }

    /// Ends the process of a stopped engine. Either the machine crashes, or only the process exits and its unsynced
    /// writes remain in the page cache.
    func exit(_ replica: SimulatedReplica) {
        guard replica.engine != nil else { return }
        if generator.oneIn(2) { return crashAndRestart(replica) }
        leave(replica)
        schedule(.restart(replica.place), after: 1_000 + generator.next() % 500_000)
    }
}
