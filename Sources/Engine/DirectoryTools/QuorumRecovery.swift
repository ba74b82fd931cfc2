internal import Consensus
package import CoreTypes
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore

/// Merges the surviving replicas of a cluster that lost its quorum into one snapshot, from which a new cluster can
/// start.
///
/// Writes that only the lost replicas had are gone. The new cluster has a different ID, so that no old member can join
/// it by accident.
package struct QuorumRecovery {
    /// A report of the recovered data and of any possible loss.
    package struct Report: Sendable {
        package var replicas: [ServerID] = []
        package var voterCount = 0
        /// Whether the survivors are a majority of the voters. If so, every acknowledged write is on at least one of
        /// them.
        package var isQuorum = false
        /// These do not count toward the majority.
        var oldCopies: [FilePath] = []
        /// The number of slots that no surviving replica knows to be chosen. Their writes may never have been
        /// acknowledged.
        package var unconfirmedSlotCount = 0
        /// The slots whose newest value is corrupt in every surviving copy.
        package var damagedSlots: [Slot] = []
        /// Whether a log was written without syncs, or lost records that cannot be identified.
        package var isLogIncomplete = false
        /// See `StoppedDirectory.divergence`.
        var divergence: String?
        package var written: PointInTimeSnapshot.Written

        package var omissions: Omissions {
            var omissions = Omissions()
            if !isQuorum {
                let uncounted = oldCopies.map { " (\($0) does not count, because it is an old copy)" }.joined()
                omissions.add(
                    "the newest writes, if only the lost servers had them\(uncounted)",
                    remedy: "add the directories of a majority of the \(voterCount) voters")
            }
            if let divergence {
                omissions.add(divergence, remedy: "add the directory of a server with the agreed tree")
            }
            for slot in damagedSlots {
                omissions.add("the newest value of slot \(slot.rawValue), which is corrupt in every remaining copy")
            }
            if isLogIncomplete {
                omissions.add("the writes in a log that cannot be read to its end, or was written without syncs")
            }
            return omissions
        }
    }

    private let directories: [StoppedDirectory]

    /// - Throws: an error unless the directories are distinct replicas of one cluster.
    package init(_ directories: [StoppedDirectory]) throws(EngineError) {
        self.directories = directories
        var seen: [UInt8: FilePath] = [:]
        var cluster: ClusterID?
        for directory in directories {
            let path = directory.directory.path
            guard case .founded(let identity) = directory.state, identity.initialMembers != nil else {
                throw EngineError(.directoryNotUsable, "\(path): this is not a replica of a cluster")
            }
            guard cluster == nil || cluster == identity.cluster else {
                throw EngineError(
                    .directoryNotUsable, "\(path): this replica belongs to a different cluster than the first directory"
                )
            }
            cluster = identity.cluster
            if let other = seen.updateValue(path, forKey: identity.replica.rawValue) {
                throw EngineError(
                    .directoryNotUsable, "\(path) and \(other) are both replica \(identity.serverID)")
            }
        }
    }

    /// Writes the snapshot, without changing the directories.
    ///
    /// - Parameter isLossy: whether the operator accepts a snapshot that may lack acknowledged writes.
    package func run(to target: FilePath, isLossy: Bool, onStep: (String) -> Void) throws(EngineError) -> Report {
        var failure = EngineError(.directoryNotUsable, "no directory was specified")
        for (number, start) in starts(onStep).enumerated() {
            var report: Report?
            do throws(EngineError) {
                let past = PointInTimeSnapshot(
                    of: start.directory, at: .end, from: start.snapshot, to: target, survivors: directories)
                let written = try past.run(onStep: onStep) { tree throws(EngineError) in
                    report = self.report(tree)
                    report?.divergence = start.directory.divergence
                    try report?.omissions.require(accepted: isLossy)
                }
                guard var report else { continue }
                report.written = written
                return report
            } catch {
                // An older starting state needs more of the same logs.
                try report?.omissions.require(accepted: isLossy)
                if number == 0 { failure = error } else if "\(error)" != "\(failure)" { onStep("\(error)") }
                // Try the next starting state, unless the disk is full, which would make that fail too.
                if error.kind == .diskFull { throw error }
            }
        }
        throw failure
    }

    /// Returns the stores and snapshots of all surviving replicas, each of which could be the starting point for
    /// replaying the logs. The newest comes first, because it needs the fewest log records. Divergent trees come last.
    private func starts(_ onStep: (String) -> Void) -> [(directory: StoppedDirectory, snapshot: FilePath?, slot: Slot)]
    {
        var found: [(directory: StoppedDirectory, snapshot: FilePath?, slot: Slot)] = []
        for directory in directories {
            do throws(StoreError) {
                let slot = try ZnodeStore.checkpointSlot(in: directory.directory.storePath) ?? .none
                found.append((directory, nil, slot))
            } catch {
                onStep("\(error)")
            }
            let snapshots = SnapshotDirectory(
                directory.directory.snapshotPath, fileSystem: directory.directory.fileSystem)
            for slot in (try? snapshots.slots()) ?? [] { found.append((directory, snapshots.path(of: slot), slot)) }
        }
        // At the same slot, prefer a store, because it needs no unpacking.
        found.sort { $0.slot != $1.slot ? $0.slot > $1.slot : $0.snapshot == nil && $1.snapshot != nil }
        return found.filter { $0.directory.divergence == nil } + found.filter { $0.directory.divergence != nil }
    }

    private func report(_ tree: StoppedTree) -> Report {
        // The survivors count as a quorum only if they are a majority of every membership in effect, of which there are
        // two during a reconfiguration. Voters are matched by incarnation, so the old directory of a replica that later
        // rejoined with a new one does not count.
        let voters = tree.memberships.map { $0.members.filter(\.isVoter) }
        let doubts = (tree.source as? SurvivorLogs)?.doubts ?? SurvivorLogs.Doubts()
        let current = directories.filter { !doubts.oldCopies.contains($0.directory.path) }.map(\.state.identity)
        let isQuorum = voters.allSatisfy { $0.count { current.contains($0.identity) } > $0.count / 2 }
        return Report(
            replicas: directories.map { $0.state.serverIDs[$0.state.identity.replica] }.sorted(),
            voterCount: voters.last?.count ?? 0,
            isQuorum: !voters.isEmpty && isQuorum, oldCopies: doubts.oldCopies,
            unconfirmedSlotCount: doubts.unconfirmedSlotCount,
            damagedSlots: doubts.damagedSlots, isLogIncomplete: doubts.isLogIncomplete,
            written: PointInTimeSnapshot.Written(slot: .none, zxid: .zero, time: .zero, znodeCount: 0, byteCount: 0))
    }
}
