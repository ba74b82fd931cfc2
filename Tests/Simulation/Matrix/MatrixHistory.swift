import CoreTypes
import DurableLog
import PosixIO
import ReplicaEngine
import SystemPackage
import TestDoubles
import ZnodeTree

/// The state that a cluster left when its processes died: three disks and the acknowledged writes.
///
/// A history is generated once and damaged thousands of times, which is safe because disk images are values.
struct MatrixHistory {
    struct Disk {
        var image: DiskImage
        var base: ModelZnodeBase
        /// The groups of the log.
        var groups: [LogMap.Group]
        /// The slot of the store's checkpoint.
        var checkpointSlot: Slot
    }

    /// An acknowledged write.
    struct Entry {
        var path: String
        var data: [UInt8]
        var slot: Slot
    }

    private(set) var disks: [Disk] = []
    private(set) var entries: [Entry] = []
    /// The value of each slot.
    private(set) var proposals: [Slot: [UInt8]] = [:]
    let endTick: Tick

    /// The last slot that was acknowledged.
    var lastSlot: Slot { entries.last?.slot ?? .none }

    /// Runs a cluster according to the plan and captures its disks.
    init(_ plan: MatrixHistoryPlan) {
        let cluster = MatrixCluster(plan)
        var applied: [Slot: [UInt8]] = [:]
        for replica in cluster.replicas {
            replica.onApply = { applied[$0] = $1 }
            replica.start()
        }
        var entries: [Entry] = []
        for number in 1...plan.entryCount {
            if number == plan.entryCount - plan.missedCount + 1, let place = plan.laggingPlace {
                cluster.isolated = cluster.replicas[place].id
            }
            entries.append(Self.write(number, plan, cluster))
        }
        if plan.isMarked { for replica in cluster.replicas { _ = replica.engine?.stepLogMark() } }
        endTick = cluster.now
        self.entries = entries
        proposals = applied
        disks = cluster.replicas.map { Self.disk(of: $0) }
    }

    private static func write(_ number: Int, _ plan: MatrixHistoryPlan, _ cluster: MatrixCluster) -> Entry {
        let path = "/entry-\(number)"
        let data = Array("value \(number)".utf8)
        cluster.wait(milliseconds: 60_000) { cluster.leader != nil }
        guard let leader = cluster.leader, cluster.write(path, data, at: leader, milliseconds: 60_000),
            let slot = leader.engine?.appliedSlot
        else { invariantBroken("a write to a healthy cluster failed", #fileID, #line) }
        return Entry(path: path, data: data, slot: slot)
    }

    private static func disk(of replica: MatrixReplica) -> Disk {
        let checkpointSlot = replica.engine?.status.checkpointSlot ?? .none
        replica.stop()
        let image = replica.disk.image.crashed { _ in .lost }
        let groups: [LogMap.Group]
        do throws(LogError) {
            groups = try LogMap(fileSystem: MemoryFileSystem(image: image), directory: "/data/log").groups
        } catch {
            invariantBroken("the log of a healthy replica cannot be read: \(error)", #fileID, #line)
        }
        return Disk(image: image, base: replica.base, groups: groups, checkpointSlot: checkpointSlot)
    }
}

/// The workload that a cluster runs before its disks are damaged.
struct MatrixHistoryPlan: Hashable {
    /// The number of acknowledged writes. Each is synced separately, so it forms its own group in the transaction log.
    var entryCount = 4
    /// Whether the cluster was idle after the last write, so that every log ends with a mark.
    var isMarked = true
    /// The index of a replica that misses the last writes.
    var laggingPlace: Int?
    /// The number of writes that the lagging replica misses.
    var missedCount = 0
    /// Whether the replicas take checkpoints and snapshots often and recycle the older log segments at once, so that a
    /// lagging replica needs a snapshot to catch up.
    var recyclesLog = false
}
