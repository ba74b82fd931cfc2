import Consensus
import CoreTypes
import DurableLog
import PosixIO
import SystemPackage
import TestDoubles

/// Corruption of data on disk.
extension World {
    private static let logPath = FilePath("/data/log")
    private static let snapshotPrefix = "/data/snapshots/"
    private static let blockByteCount = UInt64(AlignedBuffer.alignment)

    /// Corrupts part of a replica's log, if enough intact copies of the affected slots remain.
    ///
    /// Half of the time the replica then restarts, so that recovery finds the damage.
    func damageLog(of replica: SimulatedReplica, by nemesis: Nemesis) {
        guard !replica.isWiped, replica.lostStoreSlot == nil, let map = map(of: replica.disk.image) else { return }
        if nemesis == .rot, generator.oneIn(8) {
            damageSegmentHeader(map, at: replica)
        } else {
            // A standalone server refuses to start with a corrupt group, even one that holds no value.
            guard !replica.isStandalone,
                let site = drawSite(map, nemesis, lastDurable: lastDurableGroup(of: replica.disk.image, map)),
                let change = drawChange(site, map, nemesis)
            else { return }
            var image = replica.disk.image
            change(&image)
            guard let losses = losses(at: site, map, leaving: image),
                grant(losses, in: site.path, leaving: image, to: replica)
            else {
                counters.damageDenied += 1
                return
            }
            replica.disk.change(change)
            replica.hasCorruptLog = true
            if nemesis == .unreadable { replica.hasUnreadableBlocks = true }
            count(nemesis)
        }
        if generator.oneIn(2) { crashAndRestart(replica) }
    }

    /// Damage to a packed file destroys whole chunks, so its losses are the groups that can no longer be found. Nil if the
    /// segment can no longer be identified.
    private func losses(at site: LogDamageSite, _ before: LogMap, leaving image: DiskImage) -> [Loss]? {
        guard before.packedByteCount(of: site.path) != nil else { return site.losses }
        guard let after = map(of: image) else { return nil }
        let intact = after.groups.filter {
            $0.path == site.path && $0.isTableIntact && $0.records.allSatisfy(\.isWhole)
        }
        return before.groups.filter { group in
            group.path == site.path && !intact.contains { $0.ordinal == group.ordinal }
        }
        .flatMap { LogDamageSite(site.path, $0.bytes, in: before).losses }
    }

    func map(of image: DiskImage) -> LogMap? {
        try? LogMap(fileSystem: MemoryFileSystem(image: image), directory: Self.logPath)
    }

    /// The sequence number (ordinal) of the last log group that would survive any crash. A group whose sync failed is
    /// readable but not durable, so it does not count.
    private func lastDurableGroup(of image: DiskImage, _ readable: LogMap) -> UInt64 {
        let durable = image.unsyncedChanges.isEmpty ? readable : map(of: image.crashed { _ in .lost })
        return durable?.groups.last?.ordinal ?? 0
    }

    private func count(_ nemesis: Nemesis) {
        switch nemesis {
        case .misdirect: counters.misdirectedWrites += 1
        case .unreadable: counters.unreadableBlocks += 1
        default: counters.flips += 1
        }
    }

    /// Flips bits in a snapshot. All snapshots may be corrupted, because a replica can write a new one.
    func damageSnapshot(of replica: SimulatedReplica) {
        let image = replica.disk.image
        let paths = snapshotPaths(of: replica)
        guard !paths.isEmpty, replica.lostStoreSlot == nil else { return }
        let path = paths[generator.index(paths.count)]
        guard let byteCount = image.byteCount(of: path), byteCount > 0 else { return }
        replica.disk.change(drawFlips(0..<byteCount, of: path))
        replica.hasCorruptSnapshot = true
        counters.snapshotsDamaged += 1
    }

    func snapshotPaths(of replica: SimulatedReplica) -> [FilePath] {
        replica.disk.image.paths.filter { $0.string.hasPrefix(Self.snapshotPrefix) }
    }

    // MARK: Choosing the damage

    /// Corrupts one of the two copies of a random segment's header. It picks only segments in which both copies are
    /// intact, because a segment without a valid header cannot be identified. A packed file has no such pair.
    private func damageSegmentHeader(_ map: LogMap, at replica: SimulatedReplica) {
        let whole = map.segments.filter { $0.isHeaderIntact && $0.packedByteCount == nil }
        guard !whole.isEmpty else { return }
        let segment = whole[generator.index(whole.count)]
        let start = generator.oneIn(2) ? 0 : segment.byteCount - Self.blockByteCount
        replica.disk.change(drawFlips(start..<(start + 64), of: segment.path))
        counters.segmentHeadersDamaged += 1
    }

    /// Picks a random byte range to damage within one group of the log, with a bias towards the last groups.
    private func drawSite(_ map: LogMap, _ nemesis: Nemesis, lastDurable: UInt64) -> LogDamageSite? {
        let count = map.groups.count
        let window = generator.oneIn(2) ? min(count, 12) : count
        guard window > 0 else { return nil }
        let group = map.groups[count - window + generator.index(window)]
        guard !group.isFirst, var bytes = drawBytes(group) else { return nil }
        if let byteCount = map.packedByteCount(of: group.path) {
            let start = UInt64(generator.index(byteCount))
            bytes = start..<(start + 1)
        }
        if nemesis != .rot {
            let start = bytes.lowerBound / Self.blockByteCount * Self.blockByteCount
            bytes = start..<(start + Self.blockByteCount)
        }
        // Do not corrupt the header of the last durable group, or make any of its blocks unreadable. No later group
        // proves that it was synced, so recovery could not tell the damage from a write that a crash left incomplete.
        if bytes.overlaps(group.header) || nemesis == .unreadable, group.ordinal >= lastDurable {
            if group.ordinal != map.groups.last?.ordinal { situations.note(.damageBeforeFailedSync) }
            return nil
        }
        return LogDamageSite(group.path, bytes, in: map)
    }

    private func drawBytes(_ group: LogMap.Group) -> Range<UInt64>? {
        switch generator.index(4) {
        case 0: return group.header
        case 1: return group.table.isEmpty ? nil : group.table
        default:
            let bytes = group.records.isEmpty ? 0..<0 : group.records[generator.index(group.records.count)].bytes
            return bytes.isEmpty ? nil : bytes
        }
    }

    private func drawChange(
        _ site: LogDamageSite, _ map: LogMap, _ nemesis: Nemesis
    ) -> ((inout DiskImage) -> Void)? {
        let (path, start) = (site.path, site.bytes.lowerBound)
        switch nemesis {
        case .unreadable: return { $0.makeUnreadable(path, at: start) }
        case .misdirect:
            let other = map.groups[generator.index(map.groups.count)]
            let blockCount = Int(UInt64(other.bytes.count) / Self.blockByteCount)
            let source = other.bytes.lowerBound + UInt64(generator.index(blockCount)) * Self.blockByteCount
            guard source != start || other.path != path else { return nil }
            return { $0.misdirect(other.path, at: source, to: path, at: start) }
        default: return drawFlips(site.bytes, of: path)
        }
    }

    /// Draws bit flips in one to four bytes of the range.
    private func drawFlips(_ bytes: Range<UInt64>, of path: FilePath) -> (inout DiskImage) -> Void {
        let flips: [(offset: UInt64, mask: UInt8)] = (0...generator.index(4)).map { _ in
            let offset = bytes.lowerBound + generator.next() % UInt64(bytes.count)
            return (offset, UInt8(1 + generator.next() % 255))
        }
        return { image in
            for flip in flips { image.damage(path, at: flip.offset, flipping: flip.mask) }
        }
    }

    // MARK: Limiting the damage

    /// Asks `atlas`, which limits damage to what the cluster can repair, whether the replica may lose these slots of a
    /// segment. The request includes any other slots that recovery would be unsure of on the damaged disk `image`.
    func grant(_ losses: [Loss], in segment: FilePath, leaving image: DiskImage, to replica: SimulatedReplica) -> Bool {
        guard let before = inspect(replica.disk.image), let after = inspect(image), !after.mayMissRecords else {
            return false
        }
        var losses = losses
        for entry in after.accepted where entry.state != .whole {
            let known = before.accepted.first { $0.slot == entry.slot }
            // Count only new losses. A record that was already torn by a crash counts as newly lost if this damage
            // destroys the evidence of the tear, because recovery then treats the record as corrupt.
            guard known?.state ?? .whole == .whole || known?.isTorn == true && !entry.isTorn else { continue }
            losses.append(Loss(slot: entry.slot, ballot: max(entry.ballot, entry.lostBallot), segment: segment))
        }
        return grant(losses, to: replica)
    }

    func inspect(_ image: DiskImage) -> RecoveredLog? {
        try? DurableLog.inspect(
            fileSystem: MemoryFileSystem(image: image), directory: Self.logPath, dataDirectory: "/data",
            policy: .cluster,
            firstSlotNeeded: Slot(rawValue: 1))
    }

    /// Asks `atlas`, which limits damage to what the cluster can repair, whether the replica may lose these slots, and
    /// records the losses if so. After a denial, it updates `atlas` with the repairs made since the last check and asks
    /// once more.
    private func grant(_ losses: [Loss], to replica: SimulatedReplica) -> Bool {
        if !grantAtOnce(losses, to: replica) {
            reviewLosses()
            guard grantAtOnce(losses, to: replica) else { return false }
        }
        note(losses, of: replica)
        return true
    }

    private func note(_ losses: [Loss], of replica: SimulatedReplica) {
        logEvent("replica \(replica.id.rawValue) loses slots \(losses.map { "\($0.slot.rawValue) of \($0.ballot)" })")
        for loss in losses where !replica.losses.contains(loss) { replica.losses.append(loss) }
    }

    /// Records the lost slots in `atlas`, the damage tracker, if the cluster can repair all of them. Otherwise records
    /// none and returns false.
    private func grantAtOnce(_ losses: [Loss], to replica: SimulatedReplica) -> Bool {
        var trial = atlas
        for loss in losses {
            let slot = SlotRange(first: loss.slot, last: loss.slot)
            guard (try? trial.grant(.log(slot), to: replica.id)) != nil else { return false }
        }
        atlas = trial
        return true
    }

    // MARK: Repairs

    /// Inspects the logs of all replicas that have lost slots to injected damage. A slot no longer counts as lost if
    /// the replica has accepted or learned it again, or has deleted its segment.
    func reviewLosses() {
        for replica in replicas where !replica.losses.isEmpty { reviewLosses(of: replica) }
    }

    private func reviewLosses(of replica: SimulatedReplica) {
        let image = replica.disk.image
        guard let found = inspect(image) else { return }
        let (files, losses) = (image.paths, replica.losses)
        replica.losses.removeAll()
        for loss in losses {
            let isWhole = found.hasRepaired(loss)
            if isWhole { counters.slotsRepaired += 1 }
            if !isWhole, files.contains(where: { $0.string.hasPrefix(loss.segment.string) }) {
                replica.losses.append(loss)
            }
        }
        if replica.losses.isEmpty { replica.hasCorruptLog = false }
        for loss in losses where !replica.losses.contains(where: { $0.slot == loss.slot }) {
            atlas.repaired(SlotRange(first: loss.slot, last: loss.slot), at: replica.id)
        }
    }

    /// Destroys the last `count` groups of a replica's log, within its last segment, and its durable position. Injected
    /// bugs (`Mutant`) use this to lose acknowledged writes.
    func forgetGroups(of replica: SimulatedReplica, count: Int) {
        guard let map = map(of: replica.disk.image), let last = map.groups.last else { return }
        let groups = map.groups.filter { $0.path == last.path && !$0.isFirst }.suffix(count)
        for group in groups {
            replica.disk.change { $0.damage(group.path, at: group.header.lowerBound, flipping: 0xFF) }
        }
        replica.disk.change(removePosition)
    }

    // MARK: Torn writes

    /// Whether a replica may restart from a disk on which a write is torn, or lost after a failed sync. This is refused only if
    /// the cluster would have to wait for a voter whose directory is lost.
    func mayTear(_ image: DiskImage, at replica: SimulatedReplica) -> Bool {
        guard replica.place < options.voterCount || options.isChanging, !replica.isOutdated, !replica.isStandalone,
            let map = map(of: image),
            let last = map.segments.last, let found = inspect(image)
        else { return true }
        var losses = map.losses.filter { !replica.losses.contains($0) && !found.hasRepaired($0) }
        for entry in found.accepted where entry.state != .whole {
            if replica.losses.contains(where: { $0.slot == entry.slot && $0.ballot >= entry.ballot }) { continue }
            losses.append(Loss(slot: entry.slot, ballot: entry.ballot, segment: last.path))
        }
        let isOnlyTorn = losses.allSatisfy { loss in
            found.accepted.first { $0.slot == loss.slot }.map { $0.state == .whole || $0.isTorn } ?? true
        }
        if !found.mayMissRecords, isOnlyTorn, atlas.grantTears(losses.map(\.slot), to: replica.id) {
            note(losses, of: replica)
            return true
        }
        if !found.mayMissRecords, grant(losses, to: replica) { return true }
        counters.tearsDenied += 1
        return false
    }
}

extension RecoveredLog {
    /// Whether the log again has an intact record of the slot that it had lost. The record must be known to be chosen,
    /// or have a ballot at least as high as that of the lost record.
    fileprivate func hasRepaired(_ loss: Loss) -> Bool {
        accepted.first { $0.slot == loss.slot }.map {
            $0.state == .whole && ($0.isChosen || $0.ballot >= loss.ballot)
        } ?? false
    }
}
