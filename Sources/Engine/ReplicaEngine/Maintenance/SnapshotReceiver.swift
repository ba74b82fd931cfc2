internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import PosixIO
internal import SnapshotFile
internal import ZnodeTree
internal import ZooKeeperWire

/// Replaces the store with a peer's snapshot, when this replica is too far behind for the log or its store has failed.
///
/// The article *Installation* gives the order of the steps, and shows that a crash between any two of them loses nothing.
final class SnapshotReceiver {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let directory: DataDirectory
    private let log: DurableLog
    private let store: any EngineStore
    private let shared: SharedTree
    private let threads: MaintenanceThreads
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let gateways: Gateways
    private let scrubber: Scrubber

    let incoming: IncomingSnapshot
    @safe @exclusivity(unchecked) private var installation: Installation?
    /// How many times peers have reported that their logs no longer hold the slot that this replica needs next, and
    /// this replica's applied slot at the time. The count restarts when the applied slot changes.
    private var need = (slot: Slot.none, count: 0)
    /// The pieces that the transfer thread has not finished, including those of abandoned transfers.
    private var unwrittenPieceCount = 0
    private var lackingByteCount: Int?

    /// Limits the memory of received pieces. It is enough for the transfer to continue while the new store commits.
    private static let unwrittenPieceCountMax = 16
    /// The number of "my log no longer holds that slot" responses after which this replica requests a snapshot. One is
    /// not enough, because another peer's log may reach further back.
    private static let needCountMin = 2

    init(state: EngineState, scrubber: Scrubber) {
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        directory = state.parts.directory
        log = state.parts.log
        store = state.parts.store
        shared = state.parts.shared
        threads = state.parts.threads
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        gateways = state.gateways
        self.scrubber = scrubber
        incoming = IncomingSnapshot(
            directory.snapshots, cluster.identity, commandVersionMax: state.parts.options.commandVersionMax)
    }

    var isInstalling: Bool { installation != nil }
    var isRepairing: Bool { installation?.isRepair == true }
    var repairReason: String? { installation?.repairReason }
    var lastFailure: String? { installation?.lastFailure }
    /// Nothing is applied to a store that has failed or is about to be replaced.
    var blocksApply: Bool { installation.map { $0.isRepair || $0.phase != .receiving } ?? false }

    var status: TransferStatus {
        guard let installation else { return TransferStatus() }
        var status = TransferStatus(step: .asking, peer: installation.donor)
        if installation.phase != .receiving {
            status.step = .storing
            (status.doneByteCount, status.byteCount) = (incoming.storedByteCount, installation.name.byteCount)
        } else if let work = installation.donorWork {
            status.step = .waiting
            (status.doneByteCount, status.byteCount) = work
        } else if installation.name != .none {
            status.step = .receiving
            (status.doneByteCount, status.byteCount) = (installation.offset, installation.name.byteCount)
        }
        return status
    }

    /// Whether so many pieces wait for the transfer thread that no further piece is requested.
    private var isWriting: Bool { unwrittenPieceCount >= Self.unwrittenPieceCountMax }

    func cancel() { incoming.cancel() }

    /// Releases the files of an unfinished transfer. The transfer thread must have ended.
    func close() { incoming.discard() }

    // MARK: Beginning and ending

    /// A peer's log no longer holds the values that this replica needs next.
    func note(_ reported: SnapshotNeed) {
        guard installation == nil else { return }
        diagnostics.counters.snapshotNeeds += 1
        need = (slots.applied, need.slot == slots.applied ? need.count + 1 : 1)
        guard need.count >= Self.needCountMin else { return }
        // Prefer a follower, because the leader is busier.
        let follower = reported.peer == consensus.followedLeader ? nextPeer(after: reported.peer) : nil
        begin(from: follower ?? reported.peer, repairReason: nil)
    }

    /// Starts replacing a failed store with a peer's snapshot, or stops the engine if no peer can supply one. See
    /// `ReplicaEngine.storeFailed`.
    func repair(_ reason: String) {
        let leader = consensus.followedLeader
        guard cluster.hasOtherVoters, let other = nextPeer(after: leader) else { return faults.stop(reason) }
        guard !isRepairing else { return }
        diagnostics.log("replacing the store with a peer's snapshot", ["reason": reason])
        diagnostics.counters.storeRepairs += 1
        begin(from: leader == .none || consensus.isLeading ? other : leader, repairReason: reason)
    }

    private func begin(from donor: ReplicaID, repairReason: String?) {
        invariant(donor != cluster.own, "a replica requests its own snapshot")
        let installation = Installation(from: donor, repairReason: repairReason, now: time.now)
        self.installation = installation
        scrubber.cancel()
        for gateway in gateways.all { gateway.servingChanged(false) }
        request(installation)
    }

    private func end() {
        installation = nil
        discardFiles()
        for gateway in gateways.all { gateway.servingChanged(true) }
    }

    private func discardFiles() {
        let job: @Sendable () -> MaintenanceOutcome = { [incoming] in
            incoming.discard()
            return .done
        }
        threads.transfers.perform(job) { .done }
    }

    private func nextPeer(after replica: ReplicaID) -> ReplicaID? {
        // Consider connected peers as well as known members, because a replica that is far behind may know none of the
        // current members.
        let others = Set(cluster.members.map(\.identity.replica) + links.connected)
            .subtracting([cluster.own]).sorted()
        return others.first { $0 > replica } ?? others.first
    }

    // MARK: Receiving

    /// Repeats a request that was not answered, or turns to another peer.
    func tick() {
        guard let installation else { return }
        // A removed server gets no snapshot. It keeps asking, because it may be added again.
        if !cluster.isReportedRemoved, installation.notice.isDue(now: time.now) {
            diagnostics.log(
                status.notice("receiving a snapshot from a peer", peer: cluster.serverID(of: installation.donor))
            )
        }
        guard installation.phase == .receiving else { return }
        // The applied slot has advanced, so a peer's log supplied the missing values after all and the snapshot is no
        // longer needed.
        if !installation.isRepair, slots.applied != need.slot { return end() }
        guard time.now >= installation.deadline, !isWriting else { return }
        if let reason = installation.repairReason,
            time.now >= installation.lastProgress.adding(milliseconds: Installation.repairMillisecondsMax)
        {
            return faults.stop("\(reason); no other server has supplied a snapshot for a minute; restart this server")
        }
        installation.repetitionCount += 1
        if installation.repetitionCount > Installation.repetitionCountMax { restart(installation, after: 0) }
        request(installation)
    }

    /// Called when part of a large message has arrived. The requested piece may be that message, or wait behind it.
    func dataArrived(from peer: ReplicaID) {
        guard let installation, installation.donor == peer, installation.name != .none,
            time.now < installation.lastProgress.adding(milliseconds: Installation.queueMillisecondsMax)
        else { return }
        installation.deadline = max(
            installation.deadline, time.now.adding(milliseconds: Installation.pieceMilliseconds))
    }

    private func request(_ installation: Installation) {
        let after = lastUselessSlot(installation)
        links.send(.fetchSnapshot(after: after, installation.name, offset: installation.offset), to: installation.donor)
        installation.deadline = time.now.adding(milliseconds: Installation.pieceMilliseconds)
    }

    /// The slot that a peer's snapshot must be later than to be useful. Normally that is the applied slot. To replace a
    /// failed store it is the slot before, because a snapshot at the applied slot will also do.
    private func lastUselessSlot(_ installation: Installation) -> Slot {
        installation.isRepair && slots.applied > .none ? slots.applied.previous : slots.applied
    }

    func receive(_ bytes: RawSpan, of name: SnapshotName, at offset: UInt64, from donor: ReplicaID) {
        guard let installation, installation.phase == .receiving, installation.donor == donor else { return }
        guard name != .none else {
            return installation.deadline = time.now.adding(milliseconds: Installation.refusalMilliseconds)
        }
        installation.lastProgress = time.now
        guard bytes.byteCount > 0 else {
            // An empty piece is a progress report: the peer is still preparing the snapshot. Keep waiting for it
            // instead of asking another peer.
            installation.repetitionCount = 0
            installation.deadline = time.now.adding(milliseconds: Installation.pieceMilliseconds)
            return installation.donorWork = (offset, name.byteCount)
        }
        if installation.name == .none, name.slot > lastUselessSlot(installation), offset == 0 {
            installation.name = name
        }
        guard name == installation.name, offset == installation.offset,
            UInt64(bytes.byteCount) <= name.byteCount - offset
        else { return }
        installation.offset += UInt64(bytes.byteCount)
        installation.repetitionCount = 0
        installation.donorWork = nil
        unwrittenPieceCount += 1
        diagnostics.counters.installedByteCount += UInt64(bytes.byteCount)
        let isLast = installation.offset == name.byteCount
        installation.phase = isLast ? .preparing : .receiving
        let (incoming, store, copy) = (incoming, store, [UInt8](copying: bytes))
        let job: @Sendable () -> MaintenanceOutcome = {
            do throws(MaintenanceFailure) {
                return try incoming.take(copy, of: name, at: offset, for: store).map { .prepared($0) }
                    ?? .pieceWritten(nil)
            } catch {
                return .pieceWritten(error)
            }
        }
        threads.transfers.perform(job) {
            .pieceWritten(MaintenanceFailure("cancelled because the store was closed"))
        }
        if !isLast, !isWriting { request(installation) }
    }

    /// The transfer thread has written a piece, or has failed to.
    func pieceWritten(_ failure: MaintenanceFailure?) {
        let wasWriting = isWriting
        unwrittenPieceCount -= 1
        guard let installation else { return }
        if wasWriting, !isWriting, installation.phase == .receiving { request(installation) }
        guard let failure else { return }
        if failure.isOutOfSpace { lackingByteCount = 2 * Int(min(max(installation.name.byteCount, 1), 1 << 50)) }
        fail(installation, failure.message)
    }

    /// The space for the snapshot and its store, if an attempt has run out of space since the last call.
    func takeLackingByteCount() -> Int? { lackingByteCount.take() }

    private func fail(_ installation: Installation, _ reason: String) {
        diagnostics.counters.failedInstallations += 1
        installation.lastFailure = reason
        restart(installation, after: Installation.retryMilliseconds)
    }

    private func restart(_ installation: Installation, after milliseconds: UInt64) {
        let next = nextPeer(after: installation.donor) ?? installation.donor
        if installation.name != .none { discardFiles() }
        installation.restart(from: next, at: time.now.adding(milliseconds: milliseconds))
    }

    // MARK: Switching stores

    /// Called when the store built from the peer's snapshot is durable next to the old store. Appends a log record that
    /// makes the snapshot the log's new base.
    func storeIsPrepared(_ prepared: PreparedStore) {
        pieceWritten(nil)
        // If later pieces are queued, this store is from an abandoned transfer, and they will replace it.
        guard let installation, installation.phase == .preparing, unwrittenPieceCount == 0 else { return }
        guard prepared.slot > lastUselessSlot(installation) else { return end() }
        let last = shared.withLock { HistoryPoint(slot: $0.appliedSlot, zxid: $0.lastZxid, time: $0.lastTime) }
        do throws(LogRefusal) {
            let sequence = try log.append(
                base: HistoryGaps(log.extent.base).base(installing: prepared.slot, after: last))
            log.submit()
            installation.phase = .recording(prepared, sequence)
        } catch {
            fail(installation, "cannot record the snapshot in the transaction log")
        }
    }

    /// Switches to the store built from the peer's snapshot, once the log record of the new base is durable and no
    /// thread uses the old store.
    ///
    /// - Parameter resume: continues from the new tree at the given slot, before the gateways serve again.
    func switchIfRecorded(isStoreIdle: @autoclosure () -> Bool, resume: (Slot) -> Void) {
        guard let installation, case .recording(let prepared, let sequence) = installation.phase,
            log.durableSequence >= sequence, isStoreIdle()
        else { return }
        do {
            try shared.replace { old in
                old.close()
                try store.switchToPrepared()
                return try ZnodeTree.open(store)
            }
            for marker in DirectoryMarker.ofStore { try marker.forget(in: directory) }
        } catch {
            return faults.stop("cannot switch to the store built from a peer's snapshot: \(error); restart this server")
        }
        resume(prepared.slot)
        let milliseconds = time.now.rawValue - installation.beginTick.rawValue
        diagnostics.counters.installations += 1
        diagnostics.counters.lastInstallationMilliseconds = milliseconds
        diagnostics.log(
            "snapshot installed",
            [
                "peer": cluster.serverID(of: installation.donor), "slot": prepared.slot.rawValue,
                "milliseconds": milliseconds,
            ])
        end()
    }
}
