package import CoreTypes
internal import PosixIO
package import ReplicaEngine
internal import ZnodeTree

/// An incomplete data directory whose store is kept current with a running ZooKeeper.
///
/// Invariant: a checkpoint at slot 1 is ZooKeeper's exact state after the committed transaction with the store's last
/// zxid. Any other checkpoint is discarded when the directory is opened.
package final class FollowedDirectory {
    private let new: NewDirectory
    private let directory: DataDirectory
    private let feed: FollowFeed
    /// The checkpoint of an earlier run, until `advance` has read it.
    private var resumed: ImportedTree?
    private var builder: ZooKeeperTreeBuilder?
    /// The last transaction in the copy; nil without a copy.
    package private(set) var position: Zxid?
    /// The epoch of the last leader; nil while the copy is fuzzy.
    private var syncedEpoch: UInt64?
    private var mismatchCount = 0
    private var checkpointDue: Tick?

    /// Bounds the changes that remain to be written at the cutover.
    private static let checkpointMilliseconds: UInt64 = 1_000
    /// A leader predicts each digest from those of its outstanding proposals, so one wrong prediction can affect as many
    /// transactions as its default `globalOutstandingLimit`.
    private static let mismatchCountMax = 1_000

    package init(_ new: NewDirectory, feed: FollowFeed) throws(EngineError) {
        try new.refuseContents()
        let directory = try new.begin(follows: true)
        (self.new, self.directory, self.feed) = (new, directory, feed)
        let found = try EngineError.unlessCorrupt { () throws(EngineError) in try ImportedTree(in: directory.storePath)
        }
        guard let found, found.stored.tree.appliedSlot == Slot.none.next else { return }
        (resumed, position, syncedEpoch) = (found, found.stored.tree.lastZxid, 0)
        feed.update { $0.isLoading = true }
    }

    /// Applies the feed's events. After an error, the copy must not be used.
    package func advance() throws(EngineError) {
        if resumed != nil { try resume() }
        try feed.drain { events throws(EngineError) in
            for event in events { try apply(event) }
            guard let builder, let position, syncedEpoch != nil else { return }
            try builder.settle()
            let (count, verdict) = (builder.imported.stored.tree.nodeCount, builder.digest.verdict)
            feed.update { ($0.isLoading, $0.zxid, $0.znodeCount, $0.digest) = (false, position, count, verdict) }
        }
        guard let checkpointDue, MonotonicClock.tick >= checkpointDue else { return }
        try builder?.imported.stored.writeCheckpoint()
        self.checkpointDue = nil
    }

    private func resume() throws(EngineError) {
        if let tree = resumed.take() { builder = try ZooKeeperTreeBuilder(tree, ids: StableNodeIDs()) }
    }

    private func apply(_ event: FollowFeed.Event) throws(EngineError) {
        var changeCount = 0
        switch event {
        case .snapshot(let path, let zxid, _):
            feed.update { ($0.isLoading, $0.snapshotCount) = (true, $0.snapshotCount + 1) }
            try discard()
            builder = try ZooKeeperTreeBuilder(try ImportedTree(in: directory.storePath), ids: StableNodeIDs())
            try builder?.add(ZooKeeperSnapshot(path: path), lastZxid: zxid)
            try builder?.imported.stored.writeCheckpoint()
            position = zxid
        case .transaction(let record):
            let transaction = try record.decoded()
            try builder?.add(transaction)
            (position, changeCount) = (record.zxid, transaction.changes.count)
        case .synced(let epoch, let quorum):
            try builder?.settle()
            builder?.quorum = quorum
            syncedEpoch = epoch
        }
        if let position, syncedEpoch != nil {
            if builder?.digest.verdict == .matches { mismatchCount = 0 }
            if builder?.digest.verdict == .differs { mismatchCount += 1 }
            if mismatchCount > Self.mismatchCountMax { try failDigest(at: position) }
            builder?.imported.stored.tree.markImport(at: position)
            checkpointDue = checkpointDue ?? MonotonicClock.tick.adding(milliseconds: Self.checkpointMilliseconds)
        }
        try builder?.imported.stored.writeCheckpointIfLarge(after: changeCount)
    }

    private func discard() throws(EngineError) {
        (builder, position, syncedEpoch, mismatchCount) = (nil, nil, nil, 0)
        try new.removeStore(of: directory)
    }

    private func failDigest(at zxid: Zxid) throws(EngineError) -> Never {
        try discard()
        throw EngineError(
            .damaged,
            "the copy does not match ZooKeeper's digest at zxid \(zxid.text), and was discarded; follow again, and if "
                + "that fails too, check digest_mismatches_count on ZooKeeper's servers")
    }

    private func exactCopy() throws(EngineError) -> (builder: ZooKeeperTreeBuilder, position: Zxid) {
        guard let builder, let position, let syncedEpoch else {
            throw EngineError(.stopped, "there is no complete copy yet; wait until the import reports \"following\"")
        }
        return (builder, max(position, Zxid(epoch: syncedEpoch)))
    }

    /// The copy, for reading.
    package func tree() throws(EngineError) -> StoppedTree { try exactCopy().builder.imported.stored }

    /// Decides how to cut over, or refuses. Changes nothing.
    ///
    /// - Parameter quorum: from the configuration; nil for a standalone ZooKeeper.
    package func plan(_ tails: [ZooKeeperTail], quorum: ZooKeeperQuorum?) throws(EngineError) -> CutoverPlan {
        let (builder, position) = try exactCopy()
        try builder.refuseOverlongPaths()
        let known = quorum.map { [$0, builder.quorum ?? $0] } ?? []
        return try CutoverPlan(tails, known: known, position: position, digest: builder.digest.sum, now: WallClock.now)
    }

    /// Completes the directory, and unlocks it for a server. Do not use this object afterwards.
    package func cutOver(_ plan: CutoverPlan) throws(EngineError) -> (base: RestoredBase, sessionCount: Int) {
        defer { directory.release() }
        let result = try finishStore(plan)
        builder = nil
        try new.complete(directory, result.base)
        return result
    }

    private func finishStore(_ plan: CutoverPlan) throws(EngineError) -> (base: RestoredBase, sessionCount: Int) {
        let builder = try exactCopy().builder
        // A restarted ZooKeeper could drop these transactions, so only the final checkpoint may hold them.
        for transaction in plan.missing { try builder.add(transaction) }
        if builder.digest.verdict == .differs { try failDigest(at: plan.lastZxid) }
        let time = plan.tail.records.last?.time ?? .zero
        builder.imported.note(plan.tail.end)
        builder.imported.lastTime = time
        // The time is replicated state that no digest covers. As part of the zxid, it is compared at the bootstrap.
        let base = try builder.finish(acceptedEpoch: plan.acceptedEpoch, offset: UInt32(time.rawValue & 0xFFF_FFFF))
        return (base, builder.imported.stored.tree.sessionCount)
    }
}
