internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import Synchronization
internal import ZnodeTree

/// Reads the store, the log and the snapshots, in that order and at a limited rate, to find corruption while another
/// copy of the data still exists.
///
/// It runs on its own thread while the engine serves.
struct Scrub: Sendable {
    let control: JobControl
    let bytesPerSecond: Int

    /// Runs the scrub.
    ///
    /// - Returns: the corruption found; nil if the scrub was cancelled.
    func run(_ store: any EngineStore, _ log: DurableLog, _ snapshots: SnapshotDirectory) -> ScrubFindings? {
        var findings = ScrubFindings()
        control.pinsStore.store(true, ordering: .relaxed)
        do throws(MaintenanceFailure) {
            findings.ofStore = try store.scrub { self.rest(afterByteCount: $0) }
        } catch {
            findings.obstacle = error.message
        }
        control.pinsStore.store(false, ordering: .relaxed)
        scrub(log, &findings)
        do throws(SnapshotError) {
            for slot in try snapshots.slots() where !control.isCancelled {
                try scrub(snapshots, slot, &findings)
            }
        } catch {
            findings.obstacle = error.description
        }
        return control.isCancelled ? nil : findings
    }

    private func scrub(_ log: DurableLog, _ findings: inout ScrubFindings) {
        let scrub = log.makeScrub()
        do throws(LogError) {
            while let segment = try scrub.step() {
                for damage in segment.damages { findings.ofLog.append(LogError.damaged(damage).description) }
                if !segment.damages.isEmpty { findings.lastCorruptSlot = segment.lastSlot }
                if !rest(afterByteCount: Int(segment.byteCount)) { break }
            }
        } catch {
            // Opening an old segment needs a descriptor.
            if case .file(let failure) = error, failure.isTransient { return findings.obstacle = error.description }
            findings.ofLog.append(error.description)
            findings.lastCorruptSlot = nil
        }
    }

    private func scrub(
        _ snapshots: SnapshotDirectory, _ slot: Slot, _ findings: inout ScrubFindings
    ) throws(SnapshotError) {
        do throws(SnapshotError) {
            try snapshots.verify(slot) { self.rest(afterByteCount: $0) }
        } catch {
            // The snapshot may have been deleted in favour of a newer one. Report it only if it still exists.
            let isThere = try snapshots.slots().contains(slot)
            guard isThere, !control.isCancelled else { return }
            // A corrupt snapshot is removed, so a file that merely cannot be opened or parsed now must not count as one.
            switch error.kind {
            case .file(let failure) where failure.operation != .read || failure.isTransient:
                findings.obstacle = error.description
            case .newerVersion: findings.obstacle = error.description
            default: findings.ofSnapshots.append((slot, error.description))
            }
        }
    }

    /// Sleeps to enforce the rate limit. Returns false once the scrub is cancelled.
    private func rest(afterByteCount count: Int) -> Bool {
        control.done.add(count, ordering: .relaxed)
        control.rest(nanoseconds: UInt64(count) * 1_000_000_000 / UInt64(bytesPerSecond))
        return !control.isCancelled
    }
}

/// The corruption that a scrub found. Each finding gives the file, the position and the remedy.
struct ScrubFindings: Sendable {
    typealias OfSnapshot = (slot: Slot, text: String)

    var ofStore: [String] = []
    var ofLog: [String] = []
    /// An upper bound on the slots that `ofLog` affects, if there is one.
    var lastCorruptSlot: Slot?
    var ofSnapshots: [OfSnapshot] = []
    /// The reason why a file could not be checked; nil if all were checked.
    var obstacle: String?

    var all: [String] { ofStore + ofSnapshots.map(\.text) + ofLog }
}
