package import CoreTypes
package import ZnodeTree

/// The point at which the zxids of a restored cluster begin. It grows with the time of the cluster's first start, so
/// two restores of one backup never share a zxid. The article *Restore* has the safety argument.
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

    package init(at time: WallClockTime) {
        milliseconds = min(UInt64(max(time.rawValue, Self.origin) - Self.origin), Self.mask)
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

    /// The zxid after which a cluster with this base begins. Rounding gives different backups of one cluster the same
    /// origin, so that the later start has the higher zxids even if its backup is older.
    func lastZxid(after base: RestoredBase) -> Zxid {
        guard base.needsEpoch else { return base.zxid }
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
                "cannot choose the first zxid: the clock went back after an interrupted first start; correct the "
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
    /// Whether the first start moves the zxids to a `RestoreEpoch`. That is so after the gap that every restore leaves,
    /// unless too few zxids remain. An import from ZooKeeper leaves no such gap.
    package var needsEpoch: Bool { (DirectoryRestore.skippedZxidCountMin..<1 << 61).contains(zxid.rawValue) }
}
