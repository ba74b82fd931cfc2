package import CoreTypes
package import DirectoryTools
internal import PosixIO
package import ReplicaDirectory
internal import ZnodeStore
internal import ZnodeTree

/// An incomplete data directory whose store is kept current with a running ZooKeeper.
///
/// Invariant: a checkpoint at slot 2 is ZooKeeper's exact state after the committed transaction with the store's last
/// zxid. Any other checkpoint is discarded when the directory is opened.
package final class FollowedDirectory {
    private let new: NewDirectory
    private let directory: DataDirectory
    private let feed: FollowFeed
    /// Whether `advance` must read the copy from its checkpoint.
    private var mustResume = false
    /// The quorum that the last leader reported, while there is no builder.
    private var savedQuorum: ZooKeeperQuorum?
    /// When the tails of earlier requests were read, and whether a leader has appeared since.
    private var seenTails: [Int: (readAt: WallClockTime, isOutdated: Bool)] = [:]
    private var builder: ZooKeeperTreeBuilder?
    /// The last transaction in the copy; nil without a copy.
    package private(set) var position: Zxid?
    /// The time of that transaction; zero if it came in a snapshot.
    package private(set) var time = WallClockTime.zero
    /// The epoch of the last leader; nil while the copy is fuzzy.
    private var syncedEpoch: UInt64?
    /// See `FollowFeed.Status.unlistedCloses`. Some `pzxid` may be too low until this is empty.
    private var unlistedCloses: Set<Zxid> = []
    private var checkpointDue: Tick?
    private var history: CopyHistory?

    private var isExact: Bool { syncedEpoch != nil && unlistedCloses.isEmpty }
    private var reserve: SpaceReserve { SpaceReserve(folder: new.followPath) }

    /// Bounds the changes that remain to be written at the cutover.
    private static let checkpointMilliseconds: UInt64 = 1_000

    package init(_ new: NewDirectory, feed: FollowFeed) throws(EngineError) {
        try new.refuseContents()
        let directory = try new.begin(follows: true)
        (self.new, self.directory, self.feed) = (new, directory, feed)
        let found = try EngineError.unlessCorrupt { () throws(EngineError) in try ImportedTree(in: directory.storePath)
        }
        guard let found, found.stored.tree.appliedSlot == ZnodeTree.resumableSlot else { return }
        (mustResume, syncedEpoch) = (true, 0)
        (position, time) = (found.stored.tree.lastZxid, found.stored.tree.lastTime)
        feed.update { $0.isLoading = true }
    }

    /// Applies the feed's events. After an error, the copy must not be used. A lack of space also deletes it.
    package func advance() throws(EngineError) {
        do throws(EngineError) {
            try applyEvents()
        } catch {
            builder = nil
            if error.kind == .diskFull { try new.removeStore(of: directory) }
            throw error
        }
    }

    private func applyEvents() throws(EngineError) {
        if mustResume { try resume() }
        try feed.drain { events throws(EngineError) in
            for event in events { try apply(event) }
            feed.update { $0.unlistedCloses = syncedEpoch == nil ? [] : unlistedCloses }
            guard let builder, let position, isExact else { return }
            try builder.settle()
            feed.update {
                $0.isLoading = false
                $0.zxid = position
                $0.znodeCount = builder.imported.stored.tree.nodeCount
                $0.storeByteCount = builder.imported.stored.store.usedByteCount
                $0.digest = builder.digest.verdict
            }
        }
        guard let checkpointDue, MonotonicClock.tick >= checkpointDue else { return }
        try builder?.imported.stored.writeCheckpoint()
        self.checkpointDue = nil
    }

    private func openBuilder() throws(EngineError) {
        builder = try ZooKeeperTreeBuilder(try ImportedTree(in: directory.storePath), ids: StableNodeIDs())
        builder?.imported.stored.reserve = reserve
    }

    private func resume() throws(EngineError) {
        try openBuilder()
        builder?.quorum = savedQuorum
        mustResume = false
    }

    private func apply(_ event: FollowFeed.Event) throws(EngineError) {
        switch event {
        case .snapshot(let path, let zxid, _):
            feed.update { ($0.isLoading, $0.snapshotCount) = (true, $0.snapshotCount + 1) }
            (builder, syncedEpoch, time) = (nil, nil, .zero)
            unlistedCloses = []
            history = nil
            try new.removeStore(of: directory)
            try openBuilder()
            try builder?.add(ZooKeeperSnapshot(path: path), lastZxid: zxid)
            try builder?.imported.stored.writeCheckpoint()
            position = zxid
        case .transaction(let record):
            let transaction = try record.decoded()
            try builder?.add(transaction)
            position = record.zxid
            time = record.time
            if syncedEpoch == nil, case .closeSession(nil)? = transaction.changes.first {
                unlistedCloses.insert(record.zxid)
            }
        case .synced(let epoch, let quorum):
            try builder?.settle()
            builder?.quorum = quorum
            syncedEpoch = epoch
            seenTails = seenTails.mapValues { ($0.readAt, true) }
            // A standalone server has one copy, which equals what that server would load from the same files.
            if epoch == 0 { unlistedCloses = [] }
        case .parents(let parents, let closes):
            guard closes == unlistedCloses else { break }
            for (path, zxid) in parents { try builder?.raiseChildZxid(of: path, to: zxid) }
            unlistedCloses = []
        case .failure(let error): throw error
        }
        if let position, isExact {
            if history != nil { try recordHistory() }
            builder?.imported.stored.tree.markImport(at: position, time: time)
            checkpointDue = checkpointDue ?? MonotonicClock.tick.adding(milliseconds: Self.checkpointMilliseconds)
        }
        try builder?.imported.stored.writeCheckpointIfLarge()
    }

    private func exactCopy() throws(EngineError) -> (builder: ZooKeeperTreeBuilder, position: Zxid) {
        guard let builder, let position, let syncedEpoch, isExact else {
            throw EngineError(.stopped, "there is no complete copy yet; wait until the import reports \"following\"")
        }
        return (builder, max(position, Zxid(epoch: syncedEpoch)))
    }

    /// The copy, for reading.
    package func tree() throws(EngineError) -> StoppedTree { try exactCopy().builder.imported.stored }

    private func recordHistory() throws(EngineError) {
        let copy = try exactCopy()
        history?.record(copy.builder.imported.stored, at: copy.position)
    }

    /// Begins a rehearsal, and returns the zxid from which it needs the tails.
    package func mark() throws(EngineError) -> Zxid {
        let copy = try exactCopy()
        history = CopyHistory(start: copy.position, digest: copy.builder.digest)
        try recordHistory()
        return copy.position
    }

    /// Checks a cutover of the marked state, with the tails of running servers.
    ///
    /// - Returns: a checksum of all znodes and sessions at `zxid`; nil if the copy has not reached it.
    package func rehearse(_ tails: [ZooKeeperTail], quorum: ZooKeeperQuorum?, at zxid: Zxid) throws(EngineError)
        -> UInt64?
    {
        let (builder, position) = try exactCopy()
        if position < zxid { return nil }
        guard let history = history.take(), let fingerprint = history[zxid] else {
            throw EngineError(
                .stopped, "the copy never had zxid \(zxid.text); check that all imports follow the same ZooKeeper")
        }
        try builder.refuseOverlongPaths()
        guard builder.digest.verdict != .differs else {
            throw EngineError(
                .damaged, "the copy does not match ZooKeeper's digest; follow again into an empty directory")
        }
        try reserve.require(treeByteCount: UInt64(builder.imported.stored.store.usedByteCount))
        _ = try CutoverPlan(
            tails, known: quorums(quorum), position: history.start, digest: history.digest, now: WallClock.now)
        return fingerprint
    }

    private func quorums(_ configured: ZooKeeperQuorum?) -> [ZooKeeperQuorum] {
        configured.map { [$0, builder?.quorum ?? $0] } ?? []
    }

    /// Decides how to cut over, or refuses. Leaves the copy unchanged. No server may be running.
    ///
    /// - Parameter quorum: from the configuration; nil for a standalone ZooKeeper.
    package func plan(_ tails: [ZooKeeperTail], quorum: ZooKeeperQuorum?) throws(EngineError) -> CutoverPlan {
        let (builder, position) = try exactCopy()
        try builder.refuseOverlongPaths()
        for tail in tails {
            let seen = seenTails[tail.server]
            if let seen, seen.isOutdated, tail.readAt <= seen.readAt { throw tail.outdated }
        }
        for tail in tails { seenTails[tail.server] = (tail.readAt, false) }
        let plan = try CutoverPlan(
            tails, known: quorums(quorum), position: position, digest: builder.digest, now: WallClock.now)
        try ZooKeeperDirectory.require(plan.tail.end, reaches: feed.status.reportedZxid)
        if time != .zero, let twin = plan.tail.records.last(where: { $0.zxid == self.position }), twin.time != time {
            throw EngineError(
                .damaged, "the copy has a transaction that ZooKeeper has lost; follow again into an empty directory")
        }
        return plan
    }

    /// Adds the plan's transactions in memory, because a restarted ZooKeeper could drop them. Call `cutOver` next. After
    /// an error, the copy continues without them.
    package func addTail(_ plan: CutoverPlan) throws(EngineError) {
        let copy = try exactCopy().builder
        if !plan.missing.isEmpty { try copy.imported.stored.writeCheckpoint() }
        savedQuorum = copy.quorum
        do throws(EngineError) {
            for transaction in plan.missing { try copy.add(transaction) }
            try copy.refuseOverlongPaths()
            guard copy.digest.verdict == .differs else { return }
            throw EngineError(
                .damaged,
                "the copy does not match ZooKeeper's digest at zxid \(plan.lastZxid.text); restart ZooKeeper, and if "
                    + "the digest keeps differing, follow again into an empty directory")
        } catch {
            guard !plan.missing.isEmpty else { throw error }
            (builder, mustResume) = (nil, true)
            feed.update { $0.isLoading = true }
            throw error
        }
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
        builder.imported.stored.reserve = nil
        let time = plan.tail.records.last?.time ?? .zero
        builder.imported.note(plan.tail.end)
        builder.imported.lastTime = time
        // The time is replicated state that no digest covers. As part of the zxid, it is compared at the bootstrap.
        let base = try builder.finish(acceptedEpoch: plan.acceptedEpoch, offset: UInt32(time.rawValue & 0xFFF_FFFF))
        return (base, builder.imported.stored.tree.sessionCount)
    }
}
