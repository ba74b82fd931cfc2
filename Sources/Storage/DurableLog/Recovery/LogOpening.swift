internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Opens a log. Runs recovery, performs the truncations that it decides on, and makes the recovered state durable
/// before the first append.
struct LogOpening {
    let fileSystem: any FileSystem
    let directory: FilePath
    let dataDirectory: FilePath?
    let options: LogOptions
    let firstSlotNeeded: Slot
    let onProgress: @Sendable () -> Void

    /// The components of an open log.
    struct Parts {
        var shared: LogShared
        var writer: LogWriter
        var preparer: SegmentPreparer
        var recovered: RecoveredLog
        var probe: [SyncModeProbe.Result]
    }

    func open(_ identity: LogIdentity?, analysis: LogAnalysis?) throws(LogError) -> Parts {
        if let flaw = options.flaw { throw .options(flaw) }
        let start = MonotonicClock.nanoseconds - (analysis?.nanoseconds ?? 0)
        var random = options.makeGenerator()
        let files =
            if let analysis { analysis.files } else {
                try LogFiles(fileSystem, directory, dataDirectory: dataDirectory, isSyncing: false, tolerance: .strict)
            }
        let owner = try files.owner(expected: identity) ?? LogIdentity(using: &random)
        var recovery =
            analysis?.recovery ?? LogRecovery(policy: options.policy, firstSlotNeeded: firstSlotNeeded, identity: owner)
        if analysis == nil { try recovery.run(files) }
        invariant(
            recovery.policy == options.policy && recovery.firstSlotNeeded == firstSlotNeeded
                && files.tolerance == .strict,
            "the log was analyzed for another start")
        var log = recovery.log
        log.report.isNew = log.report.groupCount == 0
        if log.report.isNew, !options.mayCreate { throw .missing(directory: directory) }
        if let gap = recovery.missingSlots(in: directory) { throw gap }
        do throws(FileError) {
            if options.syncMode != .unsafeNoSync {
                try sync(files, after: log.report)
                try recovery.lastGroups?.settle(fileSystem)
            }
            // Recovery has found that this position is obsolete, and the log will use its group numbers again.
            if let recorded = files.positions.newest(of: owner), recorded.group >= recovery.position.groupOrdinal {
                try files.positionFiles.remove()
            }
            log.report.cut = try cutTail(recovery.position) ?? log.report.cut
            var finished = try act(recovery, log, files, random)
            finished.recovered.report.durationNanoseconds = MonotonicClock.nanoseconds - start
            return finished
        } catch {
            throw .file(error)
        }
    }

    /// Syncs the names and the segments that recovery has read, which a killed process may have left only in the kernel's
    /// cache. The writer synced each earlier segment before it began the next, so a long history costs no syncs.
    private func sync(_ files: LogFiles, after report: RecoveryReport) throws(FileError) {
        try fileSystem.syncDirectory(directory)
        for segment in files.segments.suffix(report.wasUnsafeNoSync ? .max : report.scannedSegmentCount) {
            try fileSystem.open(segment.path, .write).syncAll()
        }
    }

    /// See `DurableLog.startSegment`.
    func startSegment() throws(LogError) -> FilePath {
        let files = try LogFiles(
            fileSystem, directory, dataDirectory: dataDirectory, isSyncing: true, tolerance: .salvaging)
        guard let owner = try files.owner(expected: nil) else { throw .missing(directory: directory) }
        var recovery = LogRecovery(policy: .cluster, firstSlotNeeded: firstSlotNeeded, identity: owner)
        try recovery.run(files)
        let log = recovery.log
        if let damage = log.lostEnd { throw .damaged(damage) }
        guard let last = recovery.live.last?.ordinal, log.report.cut == nil, log.highestSlot < firstSlotNeeded else {
            throw .missingSlots(directory: directory, first: firstSlotNeeded, last: log.highestSlot)
        }
        return try LogError.mapping { () throws(FileError) in
            var (catalog, position) = (SegmentCatalog(), recovery.position)
            (catalog.live, position.segment) = (recovery.live, nil)
            // The later segments are empty, but may be corrupt too. Prepare them again.
            for name in try fileSystem.list(directory).reversed() {
                guard let ordinal = SegmentName(name)?.segmentOrdinal, ordinal > last else { continue }
                catalog.spares.append(SpareSegment(path: try rename(directory.appending(name), .spare(ordinal))))
            }
            let shared = LogShared(
                fileSystem: fileSystem, directory: directory, options: options, syncMode: .syncCall, recovered: log,
                catalog: catalog, positionFiles: files.positionFiles, onProgress: onProgress)
            let preparer = SegmentPreparer(shared, random: options.makeGenerator())
            try begin(LogWriter(shared, position: position), preparer, shared, isMarked: false)
            guard let started = shared.catalog.live.last, started.ordinal > last else {
                throw shared.shortage ?? FileError(.allocate, directory, errno: .noSpace)
            }
            return started.path
        }
    }

    /// Runs the analysis phase of recovery, without changing any file.
    static func recover(
        _ fileSystem: any FileSystem, _ directory: FilePath, dataDirectory: FilePath?, policy: RecoveryPolicy,
        firstSlotNeeded: Slot, archive: FilePath? = nil, segmentCountMax: Int = .max,
        tolerance: SegmentTolerance = .lossless, isLive: Bool = false
    ) throws(LogError) -> LogRecovery {
        let files = try LogFiles(
            fileSystem, directory, dataDirectory: dataDirectory, isSyncing: false, archive: archive,
            tolerance: tolerance)
        let owner = try files.requiredOwner(in: directory)
        var recovery = LogRecovery(
            policy: policy, firstSlotNeeded: firstSlotNeeded, identity: owner, segmentCountMax: segmentCountMax,
            isLive: isLive)
        try recovery.run(files)
        return recovery
    }

    /// Zeroes and syncs the block in which the next group will begin, before any append, so that the remains of an
    /// unfinished group are never read again. Returns a truncation report only if the block resembled the header of the
    /// expected group, because other contents are just stale data in a recycled file.
    private func cutTail(_ position: WriterPosition) throws(FileError) -> RecoveryReport.Cut? {
        guard let segment = position.segment else { return nil }
        let end = Layout.groupsEnd(segmentByteCount: segment.header.segmentByteCount)
        guard position.offset + UInt64(Layout.blockByteCount) <= end else { return nil }
        let block = AlignedBuffer(byteCount: Layout.blockByteCount)
        let file = try fileSystem.open(segment.path, .write)
        _ = try file.read(0..<Layout.blockByteCount, of: block, at: position.offset)
        let bytes = block.bytes(0..<Layout.blockByteCount)
        let isZero = stride(from: 0, to: Layout.blockByteCount, by: 8).allSatisfy {
            bytes.integer(at: $0, UInt64.self) == 0
        }
        if isZero { return nil }
        let signs = [
            bytes.integer(at: 0, UInt32.self) == Layout.groupMagic,
            bytes.identifier(at: 8) == segment.header.generation,
            bytes.integer(at: 24, UInt64.self) == position.groupOrdinal,
            bytes.integer(at: 32, UInt64.self) == position.offset,
        ]
        block.fillWithZeros(0..<Layout.blockByteCount)
        try file.write(block.bytes(0..<Layout.blockByteCount), at: position.offset)
        if options.syncMode != .unsafeNoSync { try file.sync() }
        guard signs.count(where: { $0 }) >= 2 else { return nil }
        return RecoveryReport.Cut(
            path: segment.path, offset: position.offset, group: position.groupOrdinal,
            mayHaveBeenAcknowledged: false, slots: nil)
    }

    private func act(
        _ recovery: LogRecovery, _ log: RecoveredLog, _ files: LogFiles, _ random: any RandomNumberGenerator
    ) throws(FileError) -> Parts {
        for path in files.unfinished { try fileSystem.remove(path) }
        for segment in recovery.cutSegments.reversed() {
            try rename(segment.path, .cut(segment.header.ordinal))
        }
        var catalog = SegmentCatalog()
        catalog.live = recovery.live
        catalog.spares = files.spares.map { SpareSegment(path: $0) }
        catalog.prepared = recovery.prepared
        // Prepared segments whose size differs from the configured size become spare files again. Rename the newest
        // first, so that a crash leaves no gap in the segment numbers.
        while let last = catalog.prepared.last,
            last.header.segmentByteCount != UInt64(options.usualByteCount(within: last.header))
        {
            catalog.spares.append(SpareSegment(path: try rename(last.path, .spare(last.header.ordinal))))
            catalog.prepared.removeLast()
        }
        let probe = options.syncMode == nil ? try SyncModeProbe.run(fileSystem, directory) : []
        let shared = LogShared(
            fileSystem: fileSystem, directory: directory, options: options,
            syncMode: options.syncMode ?? SyncModeProbe.choose(probe), recovered: log, catalog: catalog,
            positionFiles: files.positionFiles, onProgress: onProgress)
        let preparer = SegmentPreparer(shared, random: random)
        let writer = LogWriter(shared, position: recovery.position)
        writer.recordRecoveredPosition()
        try begin(writer, preparer, shared, isMarked: recovery.position.isMarked)
        return Parts(shared: shared, writer: writer, preparer: preparer, recovered: log, probe: probe)
    }

    @discardableResult
    private func rename(_ path: FilePath, _ name: SegmentName) throws(FileError) -> FilePath {
        let target = directory.appending(name.string)
        try fileSystem.rename(path, to: target)
        if options.syncMode != .unsafeNoSync { try fileSystem.syncDirectory(directory) }
        return target
    }

    /// Writes a mark after the recovered groups, unless they already end with one. The mark records that they were
    /// synced, so that a later recovery does not mistake their corruption for an unfinished write.
    private func begin(
        _ writer: LogWriter, _ preparer: SegmentPreparer, _ shared: LogShared, isMarked: Bool
    ) throws(FileError) {
        if isMarked { return }
        var outcome: LogWriter.Outcome
        repeat {
            outcome = writer.locked { writer.writeMark(isCleanStop: false, mayTakeReserve: true) }
        } while outcome == .stalled && preparer.step() == .worked
        if let failure = shared.locked({ shared.failure }) { throw failure.error }
        // If both the disk and the segment are full, an existing log can still be opened and read, but a new one cannot
        // be created.
        if outcome != .wrote, shared.catalog.live.isEmpty {
            throw shared.shortage ?? writer.lastStall ?? FileError(.allocate, directory, errno: .noSpace)
        }
    }
}
