internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import PosixIO

/// Compares the values that this replica has applied with those of the others.
///
/// A tree digest misses a fork whose effects were overwritten before the comparison. So each replica also keeps a running
/// hash of the chosen values, and sends it with each digest. The hash restarts with every digest period, so it needs no
/// place in checkpoints or snapshots. A replica that starts within a period takes part from the next one.
final class HistoryExchange {
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let directory: DataDirectory
    private let links: PeerLinks
    private let slots: Slots
    private let cluster: ClusterView
    private let suspects: SuspectSessions

    /// Nil if this process has not applied every slot of the current period.
    @safe @exclusivity(unchecked) private var hash: UInt64?
    private var comparison = DigestComparison()
    /// The first slot of the last period for which an unresolved mismatch was logged.
    private var loggedPeriod = Slot.none

    init(state: EngineState, suspects: SuspectSessions) {
        diagnostics = state.diagnostics
        faults = state.faults
        directory = state.parts.directory
        links = state.links
        slots = state.slots
        cluster = state.cluster
        self.suspects = suspects
    }

    /// Called after a snapshot has replaced the tree.
    func reset() { (hash, comparison) = (nil, DigestComparison()) }

    /// Adds the next slot's value to the hash. It must be called before the slot leaves `Slots.pending`.
    ///
    /// - Parameter batch: nil for a no-op.
    func add(_ batch: ProposalBatch?, in slot: Slot) {
        guard let first = firstSlot(inPeriodOf: slot), let previous = slot == first ? 0 : hash else { return }
        let value = slots.pending[slot].flatMap { $0.batch === batch ? $0.value : nil } ?? batch?.descriptor ?? .noOp
        hash = mixedBits((previous &+ slot.rawValue) ^ (UInt64(value.byteCount) << 32 | value.checksum))
    }

    /// Sends the hash at the applied slot to the connected members.
    func report() {
        guard let hash else { return }
        let (slot, own) = (slots.applied, cluster.own)
        for member in cluster.members where links.isConnected(member.identity.replica) {
            links.send(.history(slot: slot, hash: hash), to: member.identity.replica)
        }
        act(on: comparison.note(own: hash, at: slot, in: cluster.newestMembership, own: own), slot)
    }

    func receive(_ hash: UInt64, at slot: Slot, from peer: ReplicaID) {
        let own = cluster.own
        act(on: comparison.note(hash, of: peer, at: slot, in: cluster.newestMembership, own: own), slot)
    }

    /// An outvoted replica must not pass its values on to peers, so it replaces its state. Without a quorum, the tree digests
    /// decide who may serve.
    private func act(on verdict: DigestComparison.Verdict, _ slot: Slot) {
        guard verdict == .differs || comparison.isDisputed(at: slot), let first = firstSlot(inPeriodOf: slot)
        else { return }
        if verdict == .differs {
            let range = "slots \(first.rawValue) to \(slot.rawValue)"
            let reason = "history mismatch: a value in \(range) differs from that of the other replicas"
            suspects.outvoted(byHistory: true)
            DirectoryMarker.outvoted.record(reason, in: directory, diagnostics)
            return faults.storeFailed(reason)
        }
        guard exchange(&loggedPeriod, with: first) != first else { return }
        diagnostics.log(
            "history mismatch: a value differs from another voter's; check the disks and memory of the servers",
            ["first_slot": first.rawValue, "last_slot": slot.rawValue])
    }

    /// Nil on a standalone server.
    private func firstSlot(inPeriodOf slot: Slot) -> Slot? {
        guard slot > .none, let period = cluster.options?.digestPeriodSlotCount else { return nil }
        return Slot(rawValue: slot.rawValue - (slot.rawValue - 1) % period)
    }
}

extension DirectoryMarker {
    func record(_ reason: String, in directory: DataDirectory, _ diagnostics: Diagnostics) {
        do throws(FileError) { try record(reason, in: directory.path, directory.fileSystem) } catch {
            diagnostics.log("cannot record the digest mismatch, so a restart would serve this tree", ["error": error])
        }
    }
}
