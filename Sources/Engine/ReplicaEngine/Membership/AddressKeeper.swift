internal import CoreTypes
internal import PosixIO
internal import Synchronization

/// Tells the `AddressHistory` when this server serves, and applies its decisions to the `AddressRecord` and the archive.
final class AddressKeeper {
    /// Whether the last write of the record has failed.
    private final class Failure: Sendable {
        let isPending = Atomic(false)
    }

    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let directory: DataDirectory
    private let thread: MaintenanceThread
    private let links: PeerLinks
    private let cluster: ClusterView
    private let failure = Failure()

    var archiver: SnapshotArchiver?
    /// The record that was last read, or handed to its writer.
    private var saved: AddressRecord?
    private var retryTick = Tick(rawValue: 0)
    /// The ranks of the peers when the history last saw them; nil if it has not since the last change.
    private var servedWith: [AddressRank]?

    private static let retryMilliseconds: UInt64 = 10_000

    init(state: EngineState) {
        time = state.time
        diagnostics = state.diagnostics
        links = state.links
        cluster = state.cluster
        directory = state.parts.directory
        thread = state.parts.threads.files
        saved = cluster.addresses.record
    }

    /// Records a move before this server can serve under its new addresses.
    func start() {
        guard let record = cluster.addresses.record, record != saved else { return }
        saved = record
        if (try? record.write(in: directory)) == nil { failure.isPending.store(true, ordering: .relaxed) }
    }

    func tick(isServing: Bool) {
        guard isServing, cluster.options?.servers != nil else { return }
        // An observer may keep its address when the voters are renamed.
        let voters = cluster.voters
        let ranks = links.connected.filter(voters.contains).compactMap { links.versions[$0]?.rank }
        if exchange(&servedWith, with: ranks) != ranks || cluster.addresses.rank?.isMoving == true {
            cluster.addresses.serve(with: ranks)
            archiver?.note(moveID: cluster.addresses.moveID)
            if cluster.addresses.record != saved { save() }
        }
        guard time.now >= retryTick, failure.isPending.exchange(false, ordering: .relaxed) else { return }
        diagnostics.log(
            "cannot save the server lines, by which a clone is recognized; retrying", ["path": directory.path])
        save()
    }

    private func save() {
        saved = cluster.addresses.record
        retryTick = time.now.adding(milliseconds: Self.retryMilliseconds)
        thread.perform { [saved, directory, failure] in
            do throws(FileError) { try saved?.write(in: directory) } catch {
                failure.isPending.store(true, ordering: .relaxed)
            }
            return .done
        } cancel: {
            .done
        }
    }
}
