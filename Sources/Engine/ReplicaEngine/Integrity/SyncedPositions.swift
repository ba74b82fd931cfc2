internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import PosixIO
internal import SystemPackage

/// Detects a voter that was started from an old disk image.
///
/// Such a voter has forgotten promises and acknowledgements, so its vote could overwrite acknowledged writes. Each replica
/// remembers how far its peers had synced, and says so in the first message on every new connection. A replica whose log ends
/// before that position stops before it handles any other message of that peer.
final class SyncedPositions {
    private let replay: ReplayReport
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let directory: DataDirectory
    private let log: DurableLog
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let cluster: ClusterView

    /// By replica.
    @safe @exclusivity(unchecked) private var positions = [SyncedPosition?](repeating: nil, count: 256)

    /// Oldest first. These directories may return, and may get a vote again.
    var earlier: [PeersFile.Earlier] = []

    init(state: EngineState) {
        replay = state.parts.replay
        diagnostics = state.diagnostics
        faults = state.faults
        directory = state.parts.directory
        log = state.parts.log
        links = state.links
        consensus = state.consensus
        cluster = state.cluster
    }

    var all: [ReplicaID: SyncedPosition] {
        var all: [ReplicaID: SyncedPosition] = [:]
        for (index, position) in positions.enumerated() { all[ReplicaID(rawValue: UInt8(index))] = position }
        return all
    }

    /// Restores a position that an earlier run has saved.
    func restore(_ position: SyncedPosition, of replica: ReplicaID) { positions[Int(replica.rawValue)] = position }

    /// Records the slot or ballot that a message proves its sender to have synced. For example, a replica sends
    /// `accepted` only after it has synced the slots.
    func note(_ message: PeerMessage, from sender: ReplicaIdentity) {
        var (ballot, slot) = (Ballot.none, Slot.none)
        switch message {
        case .consensus(.accepted(ballot: _, first: _, let last)), .consensus(.voted(ballot: _, let last)): slot = last
        case .standing(let durable, isCurrent: _): slot = durable
        case .consensus(.promise(let promise)): ballot = promise.ballot
        case .consensus(.heartbeat(let heartbeat)): ballot = heartbeat.ballot
        default: return
        }
        let index = Int(sender.replica.rawValue)
        if positions[index]?.incarnation != sender.incarnation { switchDirectory(to: sender) }
        if let known = positions[index] {
            (ballot, slot) = (max(ballot, known.promised), max(slot, known.slot))
        }
        positions[index] = SyncedPosition(incarnation: sender.incarnation, promised: ballot, slot: slot)
    }

    private func switchDirectory(to sender: ReplicaIdentity) {
        let place = earlier.firstIndex { $0.replica == sender.replica && $0.position.incarnation == sender.incarnation }
        let returned = place.map { earlier.remove(at: $0).position }
        guard let left = exchange(&positions[Int(sender.replica.rawValue)], with: returned) else { return }
        earlier = earlier.suffix(KnownDirectories.countMax - 1) + [.init(replica: sender.replica, position: left)]
    }

    /// Tells a voter that has just connected the highest slot and ballot that it is known to have synced, so that it
    /// can detect a start from an old disk image. Non-voters are skipped, because their lost state cannot affect a
    /// quorum.
    func remind(_ peer: ReplicaID) {
        guard cluster.voters.contains(peer) else { return }
        if let position = positions[Int(peer.rawValue)] { links.send(.synced(position), to: peer) }
        for entry in earlier where entry.replica == peer { links.send(.synced(entry.position), to: peer) }
    }

    /// Stops this replica, and marks its directory, if it has lost what a peer knows it to have synced.
    func check(_ position: SyncedPosition, from peer: ReplicaID) {
        let promised = consensus.state.promised
        // Slots covered by an installed snapshot are not in the log, but count as synced, even if the store that held
        // them was lost since.
        let slot = max(consensus.state.lastAcceptedSlot, log.firstRetainedSlot.previous)
        guard position.incarnation == cluster.identity.incarnation,
            position.promised > promised || position.slot > slot,
            // If the log was written with fsync disabled, the operator has accepted that a crash loses recent writes.
            !replay.log.wasUnsafeNoSync
        else { return }
        let reason =
            "the data directory is an old copy: server \(cluster.serverID(of: peer)) saw it sync slot \(position.slot.rawValue) and "
            + "ballot round \(position.promised.round), but it ends at slot \(slot.rawValue) and round \(promised.round)"
        do throws(FileError) {
            try DirectoryMarker.outdated.record(reason, in: directory.path, directory.fileSystem)
        } catch {
            diagnostics.log("cannot mark the data directory as an old copy", ["error": error])
        }
        faults.stop("\(reason); \(DirectoryMarker.outdated.remedy(in: directory.path))")
    }
}
