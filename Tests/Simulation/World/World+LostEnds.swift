import Consensus
import CoreTypes
import DurableLog
import PosixIO
import ReplicaEngine
import SystemPackage
import TestDoubles

/// Disks that lose the synced end of a log, or the durable position that reveals such a loss.
///
/// After either fault, a start must refuse the directory or keep every acknowledged write. The ordinary checkers find a lost one.
extension World {
    private static let positionPaths: [FilePath] = ["/data/log/durable-position.latest", "/data/durable-position"]

    /// Ends a replica's process, and damages either the end of its log or its durable position.
    func loseEnd(of replica: SimulatedReplica) {
        // A position that the disk cannot take, or that is the only evidence of an earlier loss, would make it a double fault.
        guard let engine = replica.engine, engine.status.log.positionFailure == nil, !replica.isDiskFailing,
            inspect(replica.disk.image)?.report.damages.contains(where: \.isMissingEnd) == false
        else { return }
        let earlier = replica.earlierDisk.flatMap { $0.identity == replica.identity ? $0.image : nil }
        if earlier == nil || generator.oneIn(3) {
            replica.earlierDisk = (replica.disk.image.crashed { _ in .kept }, replica.identity)
        }
        guard generator.oneIn(2) else { return }
        let isPositionSynced = generator.oneIn(2)
        if isPositionSynced {
            // The power fails after the background sync.
            engine.stepLogPosition()
            crash(replica)
        } else {
            // The process is killed, and the kernel then writes its pages back.
            endProcess(of: replica)
            let image = replica.disk.image
            let kept = image.crashed { _ in .kept }
            guard mayTear(kept, at: replica) else { return restart(replica, on: crashed(image, at: replica)) }
            replica.replaceDisk(kept)
        }
        var image = replica.disk.image
        if generator.oneIn(4) {
            damagePosition(in: &image, earlier: earlier)
            guard mayTear(image, at: replica) else { return restart(replica, on: replica.disk.image) }
            counters.positionsLost += 1
        } else {
            damageEnd(in: &image, earlier: earlier, mayAgeLatest: isPositionSynced)
            guard permitsLoss(image, at: replica) else { return restart(replica, on: replica.disk.image) }
            counters.endsLost += 1
            replica.intactDisk = replica.disk.image
            if options.mutant == .positionIgnored { removePosition(from: &image) }
        }
        restart(replica, on: image)
    }

    /// Handles a start that has refused a damaged end: the operator puts the intact files back.
    ///
    /// - Returns: false if there is no such damage, so that the refusal is false.
    func restoreEnd(of replica: SimulatedReplica) -> Bool {
        guard let image = replica.intactDisk.take() else { return false }
        counters.lostEndsRefused += 1
        restart(replica, on: image)
        return true
    }

    func removePosition(from image: inout DiskImage) {
        for path in Self.positionPaths { image.lose(path) }
    }

    private func restart(_ replica: SimulatedReplica, on image: DiskImage) {
        replica.replaceDisk(image)
        replica.isPaused = false
        replica.powerFailure = nil
        schedule(.restart(replica.place), after: 1_000 + generator.next() % 500_000)
    }

    private func damagePosition(in image: inout DiskImage, earlier: DiskImage?) {
        for path in Self.positionPaths {
            switch generator.index(4) {
            case 0: image.lose(path)
            case 1: image.damage(path, at: UInt64(4_096 * generator.index(2) + generator.index(128)), flipping: 1)
            case 2: if let earlier { image.revert(to: earlier) { $0 == path } }
            default: break
            }
        }
    }

    /// - Parameter mayAgeLatest: whether the copy of the position in the log's directory may be as old as the segments.
    private func damageEnd(in image: inout DiskImage, earlier: DiskImage?, mayAgeLatest: Bool) {
        if let earlier, generator.oneIn(3) {
            let prefix = mayAgeLatest ? "/data/log/" : "/data/log/log-"
            return image.revert(to: earlier) { $0.string.hasPrefix(prefix) }
        }
        guard let map = map(of: image), !map.groups.isEmpty else { return }
        let lost = map.groups.suffix(1 + generator.index([1, 12, map.groups.count][generator.index(3)]))
        let losesFiles = generator.oneIn(2)
        for group in lost {
            if lost.count == 1, let record = group.records.last, !record.bytes.isEmpty, generator.oneIn(2) {
                return image.damage(group.path, at: record.bytes.lowerBound, flipping: 1)
            }
            image.zero(group.path, blocks: group.bytes)
        }
        guard losesFiles, let first = lost.first(where: \.isFirst) else { return }
        for segment in map.segments where segment.path.string >= first.path.string { image.lose(segment.path) }
    }

    /// A standalone server may lose anything. A member may lose what the cluster can repair, or so much that it cannot start.
    private func permitsLoss(_ image: DiskImage, at replica: SimulatedReplica) -> Bool {
        guard replica.lostStoreSlot == nil else { return false }
        if replica.isStandalone { return true }
        guard !options.mayHaveSoleVoter, !replica.isWiped, !replica.isOutdated else { return false }
        guard inspect(image) != nil, let segment = map(of: image)?.groups.last?.path else { return true }
        guard grant([], in: segment, leaving: image, to: replica) else {
            counters.damageDenied += 1
            return false
        }
        replica.hasCorruptLog = true
        return true
    }
}
