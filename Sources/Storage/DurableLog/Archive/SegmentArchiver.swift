internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Keeps the archive restorable. Copies each segment as soon as it is full, and synchronizes the rest once per
/// interval, after each snapshot and when the log closes.
///
/// The archiver has its own thread, so a slow or hung archive never blocks the writer. A segment that cannot be copied
/// stays in the log, which grows until the preparer needs the space.
final class SegmentArchiver: Sendable {
    private enum Phase { case running, finishing, abandoned }

    private struct State {
        var phase = Phase.running
        var supplement: (any ArchiveSupplement)?
        var snapshot = Slot.none
        /// When to synchronize next.
        var due = Tick(rawValue: 0)
        /// The last durable group and the time when the last successful synchronization began.
        var synchronized: (group: UInt64?, tick: Tick) = (nil, MonotonicClock.tick)
        /// How far the active segment has been copied; nil during a copy, and after one has failed.
        var copied: (ordinal: UInt64, end: UInt64)?
        /// The slot after which this process has copied the log without a gap, and the segment that continues it. An
        /// earlier segment may be in the archive only in part, if it left the log before its last copy.
        var run: (start: Slot, nextOrdinal: UInt64) = (.none, 0)
        var segmentFailure: String?
        var synchronizationFailure: String?
        /// When the archiver thread last made progress; nil while it is idle.
        var progressTick: Tick?

        var isHung: Bool {
            guard phase != .abandoned else { return true }
            guard let progressTick else { return false }
            return MonotonicClock.tick >= progressTick.adding(milliseconds: SegmentArchiver.hangMilliseconds)
        }

        mutating func noteCopy(of segment: LiveSegment, isFull: Bool) {
            if segment.ordinal != run.nextOrdinal { run.start = segment.highestSlotBefore }
            run.nextOrdinal = segment.ordinal + (isFull ? 1 : 0)
            segmentFailure = nil
        }
    }

    private static let retryMilliseconds: UInt64 = 1_000
    /// The time without progress after which the archive counts as hung.
    private static let hangMilliseconds: UInt64 = 10_000

    private let shared: LogShared
    private let archive: LogArchive
    private let state = Mutex(State())
    /// Locked during calls of the file system, so only the archiver thread may use it.
    private let claim: Mutex<ArchiveClaim>
    private let ended = WakeSignal()

    init(_ shared: LogShared, to place: FilePath) {
        self.shared = shared
        archive = LogArchive(place, shared.identity.incarnation, fileSystem: shared.fileSystem)
        claim = Mutex(ArchiveClaim(archive, logDirectory: shared.directory, fileSystem: shared.fileSystem))
    }

    // MARK: Other threads

    var failure: String? {
        state.withLock { state in
            if state.isHung { return "\(archive.folder) does not respond; check its file system" }
            return state.segmentFailure ?? state.synchronizationFailure
        }
    }

    var lagMilliseconds: UInt64 {
        let (group, tick) = state.withLock { $0.synchronized }
        if failure == nil, group == shared.locked({ shared.durableGroup }) { return 0 }
        return max(MonotonicClock.tick.rawValue - tick.rawValue, 1)
    }

    func attach(_ supplement: any ArchiveSupplement, snapshot: Slot) {
        state.withLock { ($0.supplement, $0.snapshot) = (supplement, snapshot) }
        shared.archiverWake.signal()
    }

    func note(snapshot: Slot) {
        state.withLock { if snapshot != $0.snapshot { ($0.snapshot, $0.due) = (snapshot, Tick(rawValue: 0)) } }
        shared.archiverWake.signal()
    }

    /// Waits for a last synchronization. The writer must have stopped.
    ///
    /// - Returns: false if the archive hangs, so that the thread cannot be joined.
    func finish() -> Bool {
        state.withLock { ($0.phase, $0.progressTick) = (.finishing, MonotonicClock.tick) }
        shared.archiverWake.signal()
        return waitForThread()
    }

    /// Archives the full segments of a log that is not open, and lets the supplement cover them. Must be the only use.
    ///
    /// - Parameter snapshot: the replica's oldest snapshot from which its log continues.
    /// - Returns: the failure, if the archive is not writable or hangs.
    func copyFullSegments(_ supplement: any ArchiveSupplement, snapshot: Slot) -> String? {
        attach(supplement, snapshot: snapshot)
        state.withLock { $0.progressTick = MonotonicClock.tick }
        let thread = DedicatedThread(name: "log-archiver") { [self] in
            while step() {}
            do {
                if failure == nil, let active = shared.locked({ shared.catalog.live.last }) {
                    try takeClaim()
                    try update(supplement, snapshot: snapshot, through: active)
                }
            } catch {
                state.withLock { $0.synchronizationFailure = "\(error)" }
            }
            release()
            ended.signal()
        }
        if waitForThread() { thread.join() } else { thread.detach() }
        return failure
    }

    private func waitForThread() -> Bool {
        repeat {
            if ended.wait(nanoseconds: Self.retryMilliseconds * 1_000_000) { return true }
        } while !state.withLock({ $0.isHung })
        state.withLock { $0.phase = .abandoned }
        return false
    }

    // MARK: The archiver thread

    /// Runs until `finish` is called.
    func run() {
        defer {
            release()
            ended.signal()
        }
        while true {
            state.withLock { $0.progressTick = MonotonicClock.tick }
            // The supplement is attached once the replica has accepted the log as its own.
            let (phase, due, isAttached) = state.withLock { ($0.phase, $0.due, $0.supplement != nil) }
            if isAttached, phase == .finishing || MonotonicClock.tick >= due { synchronize() }
            if isAttached, phase == .running, step() { continue }
            if phase == .finishing, let copied = state.withLock({ $0.copied }) { archive.unmark(copied.ordinal) }
            state.withLock { $0.progressTick = nil }
            guard phase == .running else { return }
            _ = shared.archiverWake.wait(nanoseconds: Self.retryMilliseconds * 1_000_000)
        }
    }

    /// Lets another process use the archive.
    func release() { claim.withLock { $0.release() } }

    private func takeClaim() throws {
        try state.withLock { $0.supplement }?.claim(archive)
        try claim.withLock { claim in
            try claim.take {
                shared.locked { shared.catalog.retiring + shared.catalog.live }
            } onRead: { [self] in
                _ = proceed()
            }
        }
    }

    /// Copies the oldest full segment that the archive lacks.
    ///
    /// - Returns: false if there is none, or if the copy failed and must be retried later.
    func step() -> Bool {
        guard let segment = shared.locked({ shared.catalog.firstFull(after: shared.archivedOrdinal) }) else {
            state.withLock { $0.segmentFailure = nil }
            return false
        }
        do {
            try takeClaim()
            let isCopied = isArchived(segment) ? true : try copy(segment, to: segment.groupsEnd)
            guard isCopied else { return proceed() }
        } catch {
            guard isWanted(segment) else { return proceed() }
            state.withLock { $0.segmentFailure = "\(error)" }
            return false
        }
        shared.locked { shared.archivedOrdinal = max(shared.archivedOrdinal, segment.ordinal) }
        state.withLock { $0.noteCopy(of: segment, isFull: true) }
        shared.preparerWake.signal()
        return true
    }

    /// Makes every group that is durable now restorable from the archive.
    func synchronize() {
        let start = MonotonicClock.tick
        let (supplement, snapshot) = state.withLock { state in
            state.due = start.adding(milliseconds: shared.options.archiveIntervalMilliseconds)
            return (state.supplement, state.snapshot)
        }
        let (active, unusedByteCount, group) = shared.locked {
            let active = shared.catalog.live.last
            let unused = active?.ordinal == shared.activeOrdinal ? shared.activeByteCountLeft : 0
            return (active, unused, shared.durableGroup)
        }
        do {
            try takeClaim()
            if let active, try copyLog(through: active, unusedByteCount) {
                try update(supplement, snapshot: snapshot, through: active)
                return state.withLock { ($0.synchronized, $0.synchronizationFailure) = ((group, start), nil) }
            }
        } catch {
            state.withLock { $0.synchronizationFailure = "\(error)" }
        }
        state.withLock { $0.due = min($0.due, MonotonicClock.tick.adding(milliseconds: Self.retryMilliseconds)) }
    }

    private func update(_ supplement: (any ArchiveSupplement)?, snapshot: Slot, through active: LiveSegment) throws {
        let base = shared.locked { shared.base?.slot ?? .none }
        let logStart = max(base, state.withLock { $0.run.start }, try archive.logStart(before: active))
        try supplement?.update(archive, logStart: logStart, snapshot: snapshot, while: proceed)
    }

    /// Copies the full segments before `active`, and then its durable groups. Returns false if that must be retried.
    private func copyLog(through active: LiveSegment, _ unusedByteCount: UInt64) throws -> Bool {
        while let next = shared.locked({ shared.catalog.firstFull(after: shared.archivedOrdinal) }),
            next.ordinal < active.ordinal
        {
            guard step() else { return false }
        }
        guard try copy(active, to: active.groupsEnd - unusedByteCount) else { return false }
        state.withLock { $0.noteCopy(of: active, isFull: false) }
        return true
    }

    private func copy(_ segment: LiveSegment, to end: UInt64) throws -> Bool {
        let copied = state.withLock { $0.copied.take() }
        let start = copied?.ordinal == segment.ordinal ? copied?.end : nil
        do {
            guard try archive.keep(segment, from: start, to: end, while: { [self] in isWanted(segment) }) else {
                return false
            }
        } catch let refusal as ArchiveRefusal {
            release()
            throw refusal
        }
        state.withLock { $0.copied = (segment.ordinal, end) }
        return true
    }

    /// Spares a start the comparison of the whole history. Segments that recovery has indexed are always compared.
    private func isArchived(_ segment: LiveSegment) -> Bool {
        let successor = shared.locked {
            segment.index == nil ? shared.catalog.live.first { $0.ordinal == segment.ordinal + 1 } : nil
        }
        return successor.map { archive.hasAll(of: segment, successor: $0) } ?? false
    }

    /// The preparer recycles an unarchived segment only after it has given up on archiving it, by advancing
    /// `archivedOrdinal`. So if this is still true after the last read, the file was not overwritten during the copy.
    private func isWanted(_ segment: LiveSegment) -> Bool {
        proceed() && shared.locked { shared.archivedOrdinal < segment.ordinal }
    }

    /// Records progress, and returns whether to continue.
    private func proceed() -> Bool {
        state.withLock { state in
            if state.progressTick != nil { state.progressTick = MonotonicClock.tick }
            return state.phase != .abandoned
        }
    }
}
