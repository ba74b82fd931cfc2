internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// Copies each segment to the archive as soon as it is full, so that losing the machine loses little data. At the
/// latest, a segment is copied before its file is reused.
///
/// The archiver has its own thread, so a slow or hung archive never blocks the writer. A segment that cannot be copied
/// stays in the log, which grows until the preparer needs the space.
final class SegmentArchiver: Sendable {
    private let shared: LogShared
    let archive: LogArchive

    /// Returns nil if archiving is off.
    init?(_ shared: LogShared) {
        guard let place = shared.options.archive else { return nil }
        self.shared = shared
        archive = LogArchive(place, shared.identity.incarnation, fileSystem: shared.fileSystem)
    }

    /// Copies one segment, or runs one queued job.
    ///
    /// - Returns: false if there is no work, or if the copy failed and must be retried later.
    func step() -> Bool {
        let (next, job) = shared.locked {
            let next = shared.catalog.firstFull(after: shared.archivedOrdinal)
            let mayWork = next == nil && !shared.archiverJobs.isEmpty
            return (next, mayWork ? shared.archiverJobs.removeFirst() : nil)
        }
        if let job {
            job(archive) { self.isOpen }
            return true
        }
        guard let segment = next else { return false }
        // The preparer recycles an unarchived segment only after it has given up on archiving it, by advancing
        // `archivedOrdinal`. So if `isWanted` is still true after the last read, the file was not overwritten during
        // the copy.
        let isWanted = {
            self.shared.locked { !self.shared.isClosing && self.shared.archivedOrdinal < segment.ordinal }
        }
        do throws(FileError) {
            guard try archive.keep(segment.path, while: isWanted) else { return isOpen }
            shared.locked {
                shared.archivedOrdinal = max(shared.archivedOrdinal, segment.ordinal)
                shared.archiveFailure = nil
            }
        } catch {
            guard isWanted() else { return isOpen }
            shared.locked { shared.archiveFailure = error }
            return false
        }
        shared.preparerWake.signal()
        return true
    }

    private var isOpen: Bool { !shared.locked { shared.isClosing } }

    /// Signalled when the thread finishes.
    let ended = WakeSignal()

    /// Runs until the log is closed.
    func run() {
        defer { ended.signal() }
        while isOpen {
            if step() { continue }
            if shared.locked({ shared.archiveFailure != nil }) {
                _ = shared.archiverWake.wait(nanoseconds: 1_000_000_000)
            } else {
                shared.archiverWake.wait()
            }
        }
    }
}
