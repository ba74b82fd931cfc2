internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import Synchronization
internal import ZnodeTree

/// Reads the store, the log and the snapshots, in that order and at a limited rate, to find corruption while another
/// copy of the data still exists.
///
/// It runs on its own thread while the engine serves. `cancel` ends it within a tenth of a second.
final class Scrub: Sendable {
    private let bytesPerSecond: Int
    private let isCancelled = Atomic<Bool>(false)
    private let cancelled = WakeSignal()

    init(bytesPerSecond: Int) { self.bytesPerSecond = bytesPerSecond }

    func cancel() {
        isCancelled.store(true, ordering: .releasing)
        cancelled.signal()
    }

    /// Runs the scrub.
    ///
    /// - Returns: the corruption found; nil if the scrub was cancelled.
    func run(_ store: any EngineStore, _ log: DurableLog, _ snapshots: SnapshotDirectory) -> ScrubFindings? {
        var findings = ScrubFindings()
        do throws(MaintenanceFailure) {
            findings.ofStore = try store.scrub { self.rest(afterByteCount: $0) }
        } catch {
            findings.obstacle = error.message
        }
        findings.ofFiles = scrub(log)
        do throws(SnapshotError) {
            for slot in try snapshots.slots() where !isCancelled.load(ordering: .acquiring) {
                try scrub(snapshots, slot, &findings.ofFiles)
            }
        } catch {
            findings.ofFiles.append(error.description)
        }
        return isCancelled.load(ordering: .acquiring) ? nil : findings
    }

    private func scrub(_ log: DurableLog) -> [String] {
        let scrub = log.makeScrub()
        var findings: [String] = []
        do throws(LogError) {
            while let segment = try scrub.step() {
                for damage in segment.damages { findings.append(LogError.damaged(damage).description) }
                if !rest(afterByteCount: Int(segment.byteCount)) { break }
            }
        } catch {
            findings.append(error.description)
        }
        return findings
    }

    private func scrub(
        _ snapshots: SnapshotDirectory, _ slot: Slot, _ findings: inout [String]
    ) throws(SnapshotError) {
        do throws(SnapshotError) {
            try snapshots.verify(slot) { self.rest(afterByteCount: $0) }
        } catch {
            // The snapshot may have been deleted in favour of a newer one. Report it only if it still exists.
            let isThere = try snapshots.slots().contains(slot)
            if isThere, !isCancelled.load(ordering: .acquiring) { findings.append(error.description) }
        }
    }

    /// Sleeps to enforce the rate limit. Returns false once the scrub is cancelled.
    private func rest(afterByteCount count: Int) -> Bool {
        if isCancelled.load(ordering: .acquiring) { return false }
        let nanoseconds = UInt64(count) * 1_000_000_000 / UInt64(bytesPerSecond)
        if nanoseconds > 0 { _ = cancelled.wait(nanoseconds: nanoseconds) }
        return !isCancelled.load(ordering: .acquiring)
    }
}

/// The corruption that a scrub found. Each finding gives the file, the position and the remedy.
struct ScrubFindings: Sendable {
    var ofStore: [String] = []
    /// The findings in the log and the snapshots.
    var ofFiles: [String] = []
    /// The reason why the store could not be checked; nil if it was checked.
    var obstacle: String?

    var all: [String] { ofStore + ofFiles }
}

/// The schedule and rate of the scrub, which reads all files to detect corruption.
package struct ScrubOptions: Sendable {
    /// The time between two scrubs.
    package var intervalMilliseconds: UInt64 = 24 * 3_600_000
    /// The delay of the first scrub after an unclean shutdown.
    package var delayMilliseconds: UInt64 = 30_000
    /// The read rate. The default is a tenth of a slow disk's throughput.
    package var bytesPerSecond = 16 * 1_048_576

    package init() {}

    /// The milliseconds from a start to the first scrub. Members that start together scrub at different times: spread over
    /// the interval, or after a crash about one after the other.
    ///
    /// - Parameter byteCount: the size of the store. The log and the snapshots are assumed to be as large.
    func firstDelay(wasClean: Bool, member index: Int, of count: Int, byteCount: Int) -> UInt64 {
        if wasClean { return intervalMilliseconds / UInt64(count) * UInt64(count - index) }
        return delayMilliseconds + UInt64(index * 2 * byteCount / bytesPerSecond) * 1_000
    }
}

/// The scheduling state of the scrub.
struct ScrubSchedule {
    /// When the next scrub is due.
    var tick: Tick
    /// The running scrub, if any.
    var running: Scrub?
}
