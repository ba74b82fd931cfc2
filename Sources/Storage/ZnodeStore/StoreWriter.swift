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
    private(set) var shape = StoreShape()
    private let directory: FilePath
    private let options: ZnodeStoreOptions
    private var retired: [RetiredFile] = []
    /// Whether the rename that ended a compaction may not be durable yet. A crash would then bring back the old file.
    private var needsDirectorySync = false
    /// The used share of the leaf pages of `nodes`: at the last sample, and as a compaction leaves it.
    private var fill = (current: 1.0, packed: StoreWriter.packedFillMax)

    private static let packedFillMax = 0.85
    private static let fillSampleCount = 32

    init(_ file: StoreFile, in directory: FilePath, _ options: ZnodeStoreOptions) throws(StoreError) {
        self.file = file
        self.directory = directory
        self.options = options
        try measure()
    }

    private var location: FilePath { StoreFiles.data(in: directory) }

    func write(_ delta: Delta, allowsRuns: Bool, progress: (_ rowCount: Int) -> Bool) throws(StoreError)
        -> CheckpointCounts
    {
        try syncDirectoryIfNeeded()
        let written = try CheckpointWriter.write(
            delta, to: file, allowsRuns: allowsRuns, upTo: .end, progress: progress)
        file.didCommit(at: location)
        if let compaction {
            compaction.write { () throws(StoreError) in
                _ = try CheckpointWriter.write(
                    delta, to: compaction.target, allowsRuns: allowsRuns, upTo: compaction.position
                ) { _ in true }
            }
        }
        // The checkpoint is durable. If its runs cannot be read, the next reader reports that.
        sampleFill()
        try? measure()
        return written
    }

    func perform(_ step: StoreStep) throws(StoreError) -> StoreWork {
        defer { try? measure() }
        switch step {
        case .merge:
            defer {
                file.didCommit(at: location)
                if !shape.backlog.runs.isEmpty, (try? file.runSet(file.beginReading())) == nil { sampleFill() }
            }
            return StoreWork(byteCount: try RunMerge.step(file))
        case .compact:
            return try advanceCompaction(byteCount: options.tuning.bytesPerCompactionStep) {
                compaction throws(StoreError) in
                try compaction.step(file)
            }
        case .mergeCopy:
            return try advanceCompaction(byteCount: 0) { compaction in
                compaction.write { () throws(StoreError) in _ = try RunMerge.step(compaction.target) }
            }
        case .abandonCompaction:
            compaction = nil
            return StoreWork(byteCount: 0)
        case .release:
            for index in retired.indices.reversed() where retired[index].release() { retired.remove(at: index) }
            let isBlocked = !retired.isEmpty && retired.allSatisfy(\.isInUse)
            return StoreWork(byteCount: isBlocked ? 0 : RetiredFile.byteCountPerStep)
        }
    }

    /// Any error ends the compaction, and removes its file.
    private func advanceCompaction(byteCount: Int, _ work: (Compaction) throws(StoreError) -> Void) throws(StoreError)
        -> StoreWork
    {
        let running = if let begun = compaction.take() { begun } else { try beginCompaction() }
        try work(running)
        if let failure = running.failure { throw Self.abandoned(failure) }
        if running.isVerified { return StoreWork(byteCount: byteCount, compaction: try adopt(running)) }
        compaction = running
        return StoreWork(byteCount: byteCount)
    }

    private func adopt(_ compaction: Compaction) throws(StoreError) -> CompactionReport {
        let fileSystem = RealFileSystem()
        let handle = try? fileSystem.open(location, [.write]) as? RealFile
        do throws(FileError) {
            try fileSystem.rename(compaction.location, to: location)
        } catch {
            throw Self.abandoned(StoreError(error))
        }
        compaction.target.environment.takeName(of: file.environment)
        retired.append(RetiredFile(exchange(&file, with: compaction.target), handle: handle))
        needsDirectorySync = true
        // Some row sizes pack badly. Remembering that keeps one compaction from causing the next.
        fill.packed = min(compaction.fill ?? 1, Self.packedFillMax)
        sampleFill()
        // Both files hold the same checkpoint, so a failure matters only to the next one, which tries again.
        try? syncDirectoryIfNeeded()
        return CompactionReport(formerByteCount: compaction.formerByteCount, byteCount: file.usedByteCount)
    }

    private func beginCompaction() throws(StoreError) -> Compaction {
        do throws(StoreError) {
            let needed = shape.copyByteCountMax + 1_048_576
            let free = try StoreError.ofFiles { () throws(FileError) in try options.fileSystem.freeByteCount(directory)
            }
            guard free >= needed else {
                throw StoreError(
                    .outOfSpace, file.path,
                    "\(needed >> 20) MiB of free space are needed, and \(free >> 20) MiB are free")
            }
            return try Compaction(of: file, in: directory, options)
        } catch {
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

    /// LMDB merges pages only when they are three quarters empty, so the number of pages overstates the rows' size.
    private func sampleFill() {
        guard let transaction = try? file.beginReading() else { return }
        fill.current = transaction.leafFill(
            ofDatabaseNamed: StoreDatabases.nodesName, sampleCount: Self.fillSampleCount)
    }

    /// Updates the shape from the newest state. This also loads the filter of a new run, so that no reader has to.
    private func measure() throws(StoreError) {
        shape.copy = compaction.map {
            ($0.target.usedByteCount, (try? FileSizes($0.target))?.backlog ?? MergeBacklog())
        }
        shape.retiredByteCount = retired.reduce(0) { $0 + $1.byteCount }
        let sizes = try FileSizes(file)
        let sparseShare = 1 - min(fill.current / fill.packed, 1) * sizes.liveShare
        (shape.usedByteCount, shape.liveByteCount, shape.backlog) = (
            file.usedByteCount, sizes.liveByteCount, sizes.backlog
        )
        shape.packedByteCount =
            sizes.liveByteCount - sizes.sparseChunkByteCount - Int(Double(sizes.leafByteCount) * sparseShare)
    }
}

/// The sizes of one state of a file.
private struct FileSizes {
    var backlog = MergeBacklog()
    /// The size of the pages that hold rows.
    var liveByteCount = 0
    /// The size of the leaf pages of `nodes`.
    var leafByteCount = 0
    /// The share of the rows in `nodes` that remain. Tombstones in runs hide the others.
    var liveShare = 1.0
    /// What a compaction saves at least in `chunks`, where a packed row takes at most 2 KiB.
    var sparseChunkByteCount = 0

    init(_ file: StoreFile) throws(StoreError) {
        let view = try StoreView(file)
        func statistics(_ database: Database) throws(StoreError) -> DatabaseStatistics {
            do throws(LMDBError) { return try view.transaction.statistics(database) } catch { throw StoreError(error) }
        }
        // A corrupt count must not overflow.
        func bounded(_ count: Int) -> Int { min(max(count, 0), 1 << 32) }
        func size(_ pageCount: Int) -> Int { bounded(pageCount) * file.environment.pageByteCount }
        let (nodes, chunks) = (try statistics(file.databases.nodes), try statistics(file.databases.chunks))
        backlog.mainByteCount = size(nodes.pageCount)
        leafByteCount = size(nodes.leafPageCount)
        liveByteCount =
            try size(nodes.pageCount) + size(chunks.pageCount) + size(statistics(file.databases.system).pageCount)
        sparseChunkByteCount = max(size(chunks.leafPageCount) - bounded(chunks.entryCount) * 2_048, 0)
        guard let runs = view.runs?.table.runs else { return }
        backlog.runs = runs.map { ($0.rowCount, $0.mergedCount, $0.byteCount) }
        liveByteCount = runs.reduce(liveByteCount) { $0 + $1.byteCount }
        guard let nodeCount = try? view.meta()?.nodeCount else { return }
        liveShare = min(Double(nodeCount) / Double(max(nodes.entryCount, 1)), 1)
    }
}
