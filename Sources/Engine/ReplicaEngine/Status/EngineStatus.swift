internal import Consensus
package import CoreTypes
package import DurableLog
internal import SystemPackage
package import ZnodeTree

/// A point-in-time view of a replica's state, for status output, four-letter words and metrics.
package struct EngineStatus: Sendable {
    package var identity: DirectoryIdentity
    package var dataDirectory: String
    package var log: LogStatus
    package var counters: EngineCounters
    package var replay: ReplayReport
    package var appliedSlot: Slot
    package var lastZxid: Zxid
    package var checkpointSlot: Slot
    package var snapshotSlot: Slot
    package var znodeCount: Int
    package var ephemeralCount: Int
    package var sessionCount: Int
    package var approximateByteCount: Int
    package var deltaByteCount: Int
    package var watchCount: Int
    package var storeByteCount: Int
    package var storeHasRuns: Bool
    package var storeMetrics: [Metric]
    /// The progress of receiving a snapshot and of sending one.
    package var receiving: TransferStatus
    package var sending: TransferStatus
    /// Commands that wait for a slot, in bytes.
    package var pendingByteCount: Int
    package var isCongested: Bool
    /// `ReplicaEngine.unconfirmedMilliseconds`; 0 for a standalone server.
    package var unconfirmedMilliseconds: UInt64
    /// The unsynced backlog has reached its limit, so no more values are accepted from peers.
    package var isDiskBehind: Bool
    /// Whether the replica's vote counts; always false for an observer.
    package var isVoting: Bool
    /// Whether the replica holds a lease, and so serves linearizable reads without contacting the leader.
    package var holdsLease: Bool
    package var stopReason: String?
    package var acls: ACLStatus
    package var journal = JournalStatus()
    package var transactions: TransactionCounts
    package var openViewCount: Int
}

extension ReplicaEngine {
    /// The engine's current status.
    package var status: EngineStatus {
        let acls = aclStatus
        let journal = journal?.status ?? JournalStatus()
        return shared.withLock { tree in
            EngineStatus(
                identity: identity, dataDirectory: directory.path.string, log: log.status,
                counters: diagnostics.counters,
                replay: replay, appliedSlot: appliedSlot, lastZxid: appliedZxid,
                checkpointSlot: maintenance.scheduler.checkpointSlot, snapshotSlot: maintenance.scheduler.snapshotSlot,
                znodeCount: Int(tree.nodeCount), ephemeralCount: tree.ephemeralCount, sessionCount: tree.sessionCount,
                approximateByteCount: Int(clamping: tree.approximateByteCount), deltaByteCount: tree.deltaByteCount,
                watchCount: gateways.watches.count, storeByteCount: store.byteCount, storeHasRuns: store.hasRuns,
                storeMetrics: store.metrics,
                receiving: maintenance.receiver.status, sending: maintenance.snapshotSender.status(now: time.now),
                pendingByteCount: replication.intake.proposals.byteCount,
                isCongested: isWriteCreditSpent || replication.capacity.mustWait,
                unconfirmedMilliseconds: unconfirmedMilliseconds ?? 0, isDiskBehind: commands.records.isDiskBehind,
                isVoting: isVoting, holdsLease: consensus.state.leasedSlot(at: time.now) != nil,
                stopReason: stopReason, acls: acls, journal: journal, transactions: tree.transactionCounts,
                openViewCount: tree.views.openCount)
        }
    }
}
