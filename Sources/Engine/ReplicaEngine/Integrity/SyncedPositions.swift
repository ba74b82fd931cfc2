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
    /// By replica. Kept in memory only.
    @safe @exclusivity(unchecked) private var positions = [SyncedPosition?](repeating: nil, count: 256)

    /// Records what a message proves to be durable at its sender.
    func note(_ message: PeerMessage, from sender: ReplicaIdentity) {
        var (ballot, slot) = (Ballot.none, Slot.none)
        switch message {
        case .consensus(.accepted(ballot: _, first: _, let last)): slot = last
        case .standing(let durable, isCurrent: _): slot = durable
        case .consensus(.promise(let promise)): ballot = promise.ballot
        case .consensus(.heartbeat(let heartbeat)): ballot = heartbeat.ballot
        default: return
        }
        let index = Int(sender.replica.rawValue)
        if let known = positions[index], known.incarnation == sender.incarnation {
            (ballot, slot) = (max(ballot, known.promised), max(slot, known.slot))
        }
        positions[index] = SyncedPosition(incarnation: sender.incarnation, promised: ballot, slot: slot)
    }

    /// Tells a voter that has just connected how far it had synced. An old image of a non-voter does no harm.
    func remind(_ peer: ReplicaID, _ engine: ReplicaEngine) {
        guard let position = positions[Int(peer.rawValue)], engine.voters.contains(peer),
            engine.links.versions[peer]?.messages ?? 0 >= PeerWire.versionWithSynced
        else { return }
        engine.links.send(.synced(position), to: peer)
    }

    /// Stops this replica, and marks its directory, if it has lost what a peer knows it to have synced.
    static func check(_ position: SyncedPosition, from peer: ReplicaID, _ engine: ReplicaEngine) {
        let promised = engine.consensus.promised
        // Slots that came with a snapshot count too, even if the store that held them is lost.
        let slot = max(engine.consensus.lastAcceptedSlot, engine.log.firstRetainedSlot.previous)
        guard position.incarnation == engine.identity.incarnation, position.promised > promised || position.slot > slot,
            // Without fsync, the operator has accepted the loss.
            !engine.replay.log.wasUnsafeNoSync
        else { return }
        let reason =
            "the data directory is an old copy: server \(engine.serverID(of: peer)) saw it sync slot \(position.slot.rawValue) and "
            + "ballot round \(position.promised.round), but it ends at slot \(slot.rawValue) and round \(promised.round)"
        let (directory, bytes) = (engine.directory, Array("\(reason)\n".utf8))
        do throws(FileError) {
            try unsafe directory.fileSystem.replaceFile(markerPath(in: directory), with: bytes.span.bytes)
        } catch {
            engine.notices.append("cannot mark the data directory as an old copy: \(error)")
        }
        engine.stop("\(reason); \(remedy(directory))")
    }

    /// Refuses a directory that was found to be an old copy. The peers that knew it may have restarted since.
    static func refuseMarked(_ directory: DataDirectory) throws(EngineError) {
        guard (try? directory.fileSystem.exists(markerPath(in: directory))) == true else { return }
        throw EngineError(.damaged, "\(directory.path): the data directory is an old copy; \(remedy(directory))")
    }

    /// Only the file's presence counts. It holds one line for the operator.
    private static func markerPath(in directory: DataDirectory) -> FilePath { directory.path.appending("outdated") }

    private static func remedy(_ directory: DataDirectory) -> String {
        "its vote could lose acknowledged writes; if a quorum of other voters runs, start this server with an empty data "
            + "directory; if not, keep all directories and see aviaryctl recover-quorum; to roll back the whole cluster, "
            + "stop all servers, restore each, and delete \(markerPath(in: directory))"
    }
}
