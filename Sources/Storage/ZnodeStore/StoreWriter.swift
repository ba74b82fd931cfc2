internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Makes all changes to an open store: checkpoints, merge steps and compactions.
// Safe to share: the store's Mutex guards it.
final class StoreWriter: @unchecked Sendable {
    private(set) var file: StoreFile
    private(set) var compaction: Compaction?
    private(set) var plan = MaintenancePlan()
    private let directory: FilePath
    private let options: ZnodeStoreOptions
    private var retired: [RetiredFile] = []
    /// Whether the rename that ended a compaction may not be durable yet. A crash would then bring back the old file.
    private var needsDirectorySync = false
    /// Whether the last step was a merge step. Merging and compacting take turns.
    private var didMerge = false
    /// The used share of the leaf pages of `nodes`: at the last sample, and as a compaction leaves it.
    private var fill = (current: 1.0, packed: StoreWriter.packedFillMax)

    private static let packedFillMax = 0.85
    private static let fillSampleCount = 32

    /// The free disk space that a compaction must leave for the transaction log.
    private static let spareByteCount = 128 * 1_048_576

    init(_ file: StoreFile, in directory: FilePath, _ options: ZnodeStoreOptions) throws(StoreError) {
        self.file = file
        self.directory = directory
        self.options = options
        plan.tuning = options.tuning
        plan.lastRunTime = MonotonicClock.nanoseconds
        try measure()
    }

    private var location: FilePath { StoreFiles.data(in: directory) }

    func write(_ delta: Delta, allowsRuns: Bool, progress: (_ rowCount: Int) -> Void) throws(StoreError) -> Written {
        try syncDirectoryIfNeeded()
        let written = try CheckpointWriter.write(
            delta, to: file, allowsRuns: allowsRuns, upTo: .end, progress: progress)
        file.didCommit(at: location)
        if let compaction {
            compaction.write { () throws(StoreError) in
                _ = try CheckpointWriter.write(
                    delta, to: compaction.target, allowsRuns: allowsRuns, upTo: compaction.position
                ) { _ in }
            }
        }
        plan.noteCheckpoint(written.counts, now: MonotonicClock.nanoseconds)
        // The checkpoint is durable. If its runs cannot be read, the next reader reports that.
        sampleFill()
        try? measure()
        return written
    }

    typealias Written = (counts: CheckpointCounts, commitNanoseconds: UInt64)

    /// Does one step of background work, if any is due.
    ///
    /// - Parameter compacts: begins a compaction even if it would gain little.
    /// - Returns: the bytes written to the store's file, and the result of a compaction that this step completed.
    func maintain(compacts: Bool) throws(StoreError) -> (byteCount: Int, compaction: CompactionReport?) {
        let now = MonotonicClock.nanoseconds
        defer { try? measure() }
        releaseRetired(now: now)
        if compaction == nil, compacts || plan.isCompactionDue(now: now) { try beginCompaction(now: now) }
        // A compaction copies the runs' rows too, so the merge then runs only when it is late.
        didMerge = compaction == nil ? plan.isMergeDue(now: now) : plan.lateness > 0 && !didMerge || plan.isOverdue
        if didMerge, !plan.isTargetLater {
            defer {
                file.didCommit(at: location)
                if plan.runCount > 0, (try? file.runSet(file.beginReading())) == nil { sampleFill() }
            }
            return (try RunMerge.step(file), nil)
        }
        guard let compaction else { return (0, nil) }
        do throws(StoreError) {
            return (0, try advance(compaction))
        } catch {
            self.compaction = nil
            plan.postponeCompaction(now: now)
            throw error
        }
    }

    private func advance(_ compaction: Compaction) throws(StoreError) -> CompactionReport? {
        if didMerge {
            compaction.write { () throws(StoreError) in _ = try RunMerge.step(compaction.target) }
        } else {
            try compaction.step(file)
        }
        if let failure = compaction.failure { throw Self.abandoned(failure) }
        guard compaction.position.section == .end else { return nil }
        try RunVerifier.countRows(StoreView(file))
        let fileSystem = RealFileSystem()
        let handle = try? fileSystem.open(location, [.write]) as? RealFile
        do throws(FileError) {
            try fileSystem.rename(compaction.location, to: location)
        } catch {
            throw Self.abandoned(StoreError(error))
        }
        compaction.target.environment.takeName(of: file.environment)
        retired.append(RetiredFile(exchange(&file, with: compaction.target), handle: handle))
        (self.compaction, needsDirectorySync, plan.releaseTime) = (nil, true, 0)
        // Some row sizes pack badly. Remembering that keeps one compaction from causing the next.
        fill.packed = min(compaction.fill ?? 1, Self.packedFillMax)
        sampleFill()
        // Both files hold the same checkpoint, so a failure matters only to the next one, which tries again.
        try? syncDirectoryIfNeeded()
        return CompactionReport(formerByteCount: compaction.formerByteCount, byteCount: file.usedByteCount)
    }

    private func beginCompaction(now: UInt64) throws(StoreError) {
        do throws(StoreError) {
            let needed = (plan.liveByteCount - plan.sparseByteCount) / 4 * 5 + Self.spareByteCount
            let free = try StoreError.ofFiles { () throws(FileError) in try options.fileSystem.freeByteCount(directory)
            }
            guard free >= needed else {
                throw StoreError(
                    .outOfSpace, file.path,
                    "\(needed >> 20) MiB of free space are needed, and \(free >> 20) MiB are free")
            }
            compaction = try Compaction(of: file, in: directory, options)
        } catch {
            plan.postponeCompaction(now: now)
            throw Self.abandoned(error)
        }
    }

    /// Turns an error of the new file into one that does not put the store in doubt.
    private static func abandoned(_ error: StoreError) -> StoreError {
        let kind = error.kind == .outOfSpace || error.kind == .mapFull ? error.kind : .failed
        return StoreError(kind, error.path, "compaction abandoned, and the store is unchanged: \(error.what)")
    }

    private func syncDirectoryIfNeeded() throws(StoreError) {
        guard needsDirectorySync else { return }
        try StoreError.ofFiles { () throws(FileError) in try RealFileSystem().syncDirectory(directory) }
        needsDirectorySync = false
    }

    private func releaseRetired(now: UInt64) {
        guard let time = plan.releaseTime, now >= time else { return }
        for index in retired.indices.reversed() where retired[index].release() { retired.remove(at: index) }
        plan.releaseTime = retired.isEmpty ? nil : retired.allSatisfy(\.isInUse) ? now + 100_000_000 : now
    }

    /// LMDB merges pages only when they are three quarters empty, so the number of pages overstates the rows' size.
    private func sampleFill() {
        guard let transaction = try? file.beginReading() else { return }
        fill.current = transaction.leafFill(
            ofDatabaseNamed: StoreDatabases.nodesName, sampleCount: Self.fillSampleCount)
    }

    /// Updates the plan from the newest state. This also loads the filter of a new run, so that no reader has to.
    private func measure() throws(StoreError) {
        let own = try StoreShape(file)
        let target = compaction.flatMap { try? StoreShape($0.target) }
        plan.runCount = own.runCount
        plan.liveByteCount = own.liveByteCount
        plan.sparseByteCount = Int(Double(own.leafByteCount) * (1 - min(fill.current / fill.packed, 1) * own.liveShare))
        plan.usedByteCount = file.usedByteCount
        plan.isCompacting = compaction != nil
        plan.isTargetLater = target.map { $0.lateness > max(own.lateness, 0) } ?? false
        plan.lateness = max(own.lateness, target?.lateness ?? -.infinity)
    }
}

/// The sizes of one state of a file.
private struct StoreShape {
    var runCount = 0
    /// The size of the pages that hold rows.
    var liveByteCount = 0
    /// The size of the leaf pages of `nodes`.
    var leafByteCount = 0
    /// The share of the rows in `nodes` that remain. Tombstones in runs hide the others.
    var liveShare = 1.0
    var lateness = -Double.infinity

    init(_ file: StoreFile) throws(StoreError) {
        let view = try StoreView(file)
        func byteCount(_ database: Database, _ pages: (DatabaseStatistics) -> Int = { $0.pageCount }) throws(StoreError)
            -> Int
        {
            do throws(LMDBError) {
                return min(pages(try view.transaction.statistics(database)), 1 << 32)
                    * file.environment.pageByteCount
            } catch {
                throw StoreError(error)
            }
        }
        let mainByteCount = try byteCount(file.databases.nodes)
        leafByteCount = try byteCount(file.databases.nodes) { $0.leafPageCount }
        liveByteCount = try mainByteCount + byteCount(file.databases.chunks) + byteCount(file.databases.system)
        guard let table = view.runs?.table else { return }
        runCount = table.runs.count
        liveByteCount = table.runs.reduce(liveByteCount) { $0 + $1.byteCount }
        lateness = table.lateness(mainByteCount: mainByteCount)
        guard let nodeCount = try? view.meta()?.nodeCount,
            let rowCount = try? view.transaction.statistics(file.databases.nodes).entryCount
        else { return }
        liveShare = min(Double(nodeCount) / Double(max(rowCount, 1)), 1)
    }
}
