package import CoreTypes
package import ZnodeTree

/// The point at which the zxids of a restored cluster begin. It depends on the time of the cluster's first start, so a later
/// restore has higher zxids, whichever backup it uses. The article *Restore* has the safety argument.
package struct RestoreEpoch: Equatable, Sendable {
    /// The time of the first start, in milliseconds since `origin`.
    private let milliseconds: UInt64

    /// 2026-01-01 00:00 UTC.
    private static let origin: Int64 = 1_767_225_600_000
    /// The bits of a cluster ID that hold `milliseconds`.
    private static let mask: UInt64 = 1 << 44 - 1
    /// The upper 32 bits of a cluster ID that carries an epoch.
    private static let tag: UInt64 = 0xE90C_E90C
    private static let zxidCountPerMillisecond: UInt64 = 1_024
    /// The zxid of `origin`. Zxids stay below 2^53, and so exact in JSON, for more than a century.
    static let originZxid: UInt64 = 1 << 52

    package var zxid: Zxid { Zxid(rawValue: Self.originZxid + milliseconds * Self.zxidCountPerMillisecond) }

    package init(at time: WallClockTime) {
        milliseconds = min(UInt64(max(time.rawValue, Self.origin) - Self.origin), Self.mask)
    }

    /// The least zxid of a base whose last write has this time. It leaves a day for the restoring host's clock to be behind.
    package static func baseZxid(lastWrittenAt time: WallClockTime) -> Zxid {
        RestoreEpoch(at: WallClockTime(rawValue: max(time.rawValue, origin) - 86_400_000)).zxid
    }

    /// The epoch on which the members of a cluster agreed together with its ID. Nil if a release without epochs drew
    /// the ID, so that no member uses one.
    package init?(of cluster: ClusterID) {
        guard cluster.value.high >> 32 == Self.tag else { return nil }
        milliseconds = cluster.value.low & Self.mask
    }

    /// Returns a cluster ID that carries this epoch, and takes its other bits from `random`.
    package func clusterID(from random: Identifier128) -> ClusterID {
        let high = Self.tag << 32 | random.high & 0xFFFF_FFFF
        return ClusterID(Identifier128(high: high, low: random.low & ~Self.mask | milliseconds))
    }

    /// The zxid after which a cluster with this base begins.
    func lastZxid(after base: RestoredBase) -> Zxid {
        guard base.needsEpoch else { return base.zxid }
        if base.followsClock, base.zxid < zxid { return zxid }
        // The clock is behind the backup, the operator has skipped zxids, or release 0.6 has restored the directory.
        let gap = DirectoryRestore.skippedZxidCountMin
        return Zxid(rawValue: (base.zxid.rawValue / gap + 1) * gap + milliseconds * Self.zxidCountPerMillisecond)
    }

    /// Moves the zxid of a restored tree to this epoch. Durable on return, and idempotent.
    package func begin(in tree: inout ZnodeTree, _ store: any EngineStore, after base: RestoredBase) throws(EngineError)
    {
        let zxid = lastZxid(after: base)
        if zxid == tree.lastZxid { return }
        guard zxid > tree.lastZxid, tree.resetForNewCluster(skippingZxids: zxid.rawValue - tree.lastZxid.rawValue)
        else {
            throw EngineError(
                .directoryNotUsable,
                "cannot choose the first zxid: the clock was changed after an interrupted first start; check the "
                    + "clock, then empty the directory and run aviaryctl restore again")
        }
        do throws(MaintenanceFailure) {
            try store.writeCheckpoint(tree.freeze())
        } catch {
            throw EngineError(
                error.isOutOfSpace ? .diskFull : .directoryNotUsable, "cannot record the first zxid: \(error.message)")
        }
        do throws(StorageFault) {
            try tree.dropFrozen()
        } catch {
            throw EngineError(.damagedStore, "the store cannot be read: \(error)")
        }
    }
}

extension RestoredBase {
    /// Whether the first start moves the zxids to a `RestoreEpoch`. That is so after every restore, unless too few zxids
    /// remain. An import of ZooKeeper's directories continues their zxids.
    package var needsEpoch: Bool { (DirectoryRestore.skippedZxidCountMin..<1 << 61).contains(zxid.rawValue) }
    /// Whether the first zxid can depend on the clock alone. Release 0.6 would compute another one.
    package var followsClock: Bool { needsEpoch && zxid.rawValue >= RestoreEpoch.originZxid }
}
