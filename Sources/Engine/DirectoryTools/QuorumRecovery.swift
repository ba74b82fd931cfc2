internal import Consensus
package import CoreTypes
package import ReplicaEngine
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore

/// Makes one snapshot of what is left of a cluster that lost more than half of its voters, for a new cluster to begin with.
///
/// What the lost ones alone had is gone. The new cluster has another id, so that no old member can ever join it by mistake.
package struct QuorumRecovery {
    /// What there is, and what may be missing.
    package struct Report: Sendable {
        package var replicas: [ServerID] = []
        package var voterCount = 0
        /// Whether those that are left are more than half of the voters: then one of them has every acknowledged write.
        package var isQuorum = false
        /// Slots that nobody knows to have been chosen; what they hold may never have been acknowledged.
        package var unconfirmedSlotCount = 0
        /// Slots whose newest value is damaged wherever it is left.
        package var damagedSlots: [Slot] = []
        /// A log was written without syncs, or lost more than can be listed.
        package var isLogIncomplete = false
        package var written: PastSnapshot.Written

        /// Whether every acknowledged write is sure to be there.
        package var isComplete: Bool { isQuorum && damagedSlots.isEmpty && !isLogIncomplete }
    }

    private let directories: [StoppedDirectory]

    /// - Throws: if they are not different replicas of one cluster.
    package init(_ directories: [StoppedDirectory]) throws(EngineError) {
        self.directories = directories
        var seen: [UInt8: FilePath] = [:]
        var cluster: ClusterID?
        for directory in directories {
            let path = directory.directory.path
            guard case .founded(let identity) = directory.state, identity.foundingMembers != nil else {
                throw EngineError(.directoryNotUsable, "\(path): this is no replica of a cluster")
            }
            guard cluster == nil || cluster == identity.cluster else {
                throw EngineError(
                    .directoryNotUsable, "\(path): this is a replica of another cluster than the first one")
            }
            cluster = identity.cluster
            if let other = seen.updateValue(path, forKey: identity.replica.rawValue) {
                throw EngineError(
                    .directoryNotUsable, "\(path) and \(other) are both replica \(identity.serverID)")
            }
        }
    }

    /// Writes the snapshot; the directories stay as they are.
    package func run(to target: FilePath, onStep: (String) -> Void) throws(EngineError) -> Report {
        var failure = EngineError(.directoryNotUsable, "no directory was named")
        for (number, start) in starts(onStep).enumerated() {
            do throws(EngineError) {
                let past = PastSnapshot(
                    of: start.directory, at: .end, from: start.snapshot, to: target, survivors: directories)
                var report: Report?
                let written = try past.run(onStep: onStep) { tree in report = self.report(tree) }
                guard var report else { continue }
                report.written = written
                return report
            } catch {
                onStep("\(error)")
                if number == 0 { failure = error }
                // Another start may do; room on the disk it would need as well.
                if error.kind == .diskFull { throw error }
            }
        }
        throw failure
    }

    /// The states to begin with: stores, and snapshots where there is one. The newest first: it needs the least of the logs.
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
        // A store that is as new needs no unpacking.
        return found.sorted { $0.slot != $1.slot ? $0.slot > $1.slot : $0.snapshot == nil && $1.snapshot != nil }
    }

    private func report(_ tree: StoppedTree) -> Report {
        // While one replaces another both decide. Who was readmitted has another incarnation, and an old directory no vote.
        let voters = tree.memberships.map { $0.members.filter(\.isVoter) }
        let isQuorum = voters.allSatisfy { voters in
            directories.count { directory in voters.contains { $0.identity == directory.state.identity } }
                > voters.count / 2
        }
        let doubts = (tree.source as? SurvivorLogs)?.doubts ?? SurvivorLogs.Doubts()
        return Report(
            replicas: directories.map { $0.state.serverIDs[$0.state.identity.replica] }.sorted(),
            voterCount: voters.last?.count ?? 0,
            isQuorum: !voters.isEmpty && isQuorum, unconfirmedSlotCount: doubts.unconfirmedSlotCount,
            damagedSlots: doubts.damagedSlots, isLogIncomplete: doubts.isLogIncomplete,
            written: PastSnapshot.Written(slot: .none, zxid: .zero, time: .zero, znodeCount: 0, byteCount: 0))
    }
}
