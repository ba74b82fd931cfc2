internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Makes all changes to an open store. Each one completes at most one table, and then replaces the manifest. The table gets new
/// checksums, so its sources are verified again, however recently a reader did that.
// Safe to share: the store's Mutex guards it.
final class StoreWriter: @unchecked Sendable {
    private(set) var tables: TableSet
    private(set) var lastCheckpoint: CheckpointCounts?
    var folder: TableFolder
    /// Recorded with the next manifest.
    var owner: ClusterID?
    var scale = ProgressScale()
    private let options: ZnodeStoreOptions
    private var tuning: StoreTuning
    private var plan: MergePlan
    private var queue = CombinationQueue()
    /// The combinations that have a file, by number.
    private var writers: [Int: CombinationWriter] = [:]
    private var meta: MetaRow?
    private var nextNumber: Int
    /// A compaction merges the runs that existed when it began.
    private var compaction: (lastRun: Int, formerByteCount: Int)?
    /// Tables without a name that readers may still use. Freeing a file takes time, so the writer keeps the last reference.
    private var retired: [OpenTable] = []
    /// The tables of failed commits, whose manifests may be on the disk until the next commit.
    private var doubtful: [Int] = []

    init(_ tables: TableSet, in folder: TableFolder, _ options: ZnodeStoreOptions) throws(StoreError) {
        self.tables = tables
        self.folder = folder
        self.options = options
        tuning = options.tuning
        tuning.allowExistingRuns(of: tables.manifest)
        plan = MergePlan(tables.manifest, queue, tuning)
        meta = try StoreView(tables).meta()
        nextNumber = tables.manifest.nextNumber
        updatePlan()
    }

    var shape: StoreShape {
        var shape = StoreShape()
        shape.usedByteCount = tables.byteCount
        shape.packedByteCount = tables.manifest.packedByteCount(meta)
        shape.unmergedByteCount = tables.manifest.unmergedByteCount
        shape.backlog = plan.backlog
        shape.retiredByteCount = retired.reduce(0) { $0 + $1.file.geometry.byteCount }
        shape.diskNanoseconds = folder.diskTimer.nanoseconds
        return shape
    }

    /// - Parameter runByteCount: the space that the runs should take from now on.
    func write(_ delta: Delta, runByteCount: Int, progress: WriteProgress) throws(StoreError) -> StoreWork {
        // This happens only if the merge has failed, or was cancelled, for many checkpoints.
        while tables.manifest.runs.count == TableSet.runCountMax { _ = try merge(plan.oldest) { _ in progress(0) } }
        var counts = CheckpointCounts()
        var rowByteCount = 0
        let work = try commit(takeNumber()) { number throws(StoreError) in
            var writer = try CheckpointWriter(delta, after: tables.unloaded(), number: number, in: folder)
            try writer.write(delta, progress: progress)
            let (table, open) = try writer.output.finish(progress: progress)
            writer.noteShrinkage(
                byteCount: Int(clamping: meta?.approximateByteCount ?? 0)
                    - Int(clamping: delta.meta.approximateByteCount))
            var manifest = writer.manifest
            manifest.runs.insert(table, at: 0)
            guard
                manifest.packedByteCount(delta.meta) <= options.byteCountMax
                    || delta.meta.approximateByteCount <= meta?.approximateByteCount ?? 0
            else {
                throw StoreError(
                    .mapFull, tables.path, "checkpoint: the store would exceed \(options.byteCountMax) bytes")
            }
            counts = writer.counts
            rowByteCount = table.rowByteCount
            return (manifest, open)
        }
        meta = delta.meta
        lastCheckpoint = counts
        queue.noteCheckpoint(rowByteCount: rowByteCount)
        tuning.allowRuns(
            byteCount: runByteCount, baseByteCount: tables.manifest.baseByteCount, checkpointByteCount: work.byteCount)
        updatePlan()
        return work
    }

    func perform(_ step: StoreStep, progress: WriteProgress) throws(StoreError) -> StoreWork {
        switch step {
        case .merge:
            switch plan.next {
            case .combine: return try combine(progress)
            case .merge(let partition): return try merge(partition, progress)
            case nil: return StoreWork(byteCount: 0)
            }
        case .compact: return try compact(progress)
        case .abandonCompaction:
            compaction = nil
            return StoreWork(byteCount: 0)
        case .release: return StoreWork(byteCount: release())
        }
    }

    /// Checks that the next start will find this state. Open tables stay readable without their names.
    func verifyFolder() throws(StoreError) {
        guard !folder.isTemporary, try folder.open().manifest != tables.manifest, doubtful.isEmpty else { return }
        throw StoreError(.damaged, folder.manifestPath.string, "the manifest is stale")
    }

    /// Any error ends the compaction.
    private func compact(_ progress: WriteProgress) throws(StoreError) -> StoreWork {
        let running = compaction.take() ?? (tables.manifest.runs.first?.number ?? 0, tables.byteCount)
        if let oldest = plan.oldest, tables.manifest.partitions[oldest].mergedThrough < running.lastRun {
            let work = try merge(oldest, progress)
            compaction = running
            return work
        }
        release()
        return StoreWork(
            byteCount: 0,
            compaction: CompactionReport(formerByteCount: running.formerByteCount, byteCount: tables.byteCount))
    }

    private func merge(_ partition: Int?, _ progress: WriteProgress) throws(StoreError) -> StoreWork {
        guard let partition else { return StoreWork(byteCount: 0) }
        defer { updatePlan() }
        return try commit(takeNumber()) { number throws(StoreError) in
            var merge = try PartitionMerge(
                partition, of: tables.unloaded(), tuning, number: number, in: folder)
            try merge.write(progress: progress)
            guard merge.output.rowByteCount > 0 else { return (merge.manifest(with: Manifest.Table()), nil) }
            let (table, open) = try merge.output.finish(progress: progress)
            return (merge.manifest(with: table), open)
        }
    }

    /// Any error abandons the combination.
    private func combine(_ progress: WriteProgress) throws(StoreError) -> StoreWork {
        defer { updatePlan() }
        let last = queue.combinations.count - 1
        let combination = queue.combinations[last]
        let places = combination.places(in: tables.manifest)
        do throws(StoreError) {
            var writer: CombinationWriter
            if let begun = writers.removeValue(forKey: combination.number) {
                writer = begun
            } else {
                writer = try CombinationWriter(tables.manifest.runs[places], number: combination.number, in: folder)
            }
            let output = writer.output
            let formerByteCount = output.writtenByteCount
            try output.verifyLastFlush()
            // A table of a temporary store must lose its name within one step.
            try writer.advance(
                by: folder.isTemporary ? .max / 2 : tuning.tableByteCountMin, from: places,
                of: tables.unloaded(), progress: progress)
            if writer.isComplete {
                _ = try commit(combination.number) { _ throws(StoreError) in
                    let run = output.rowByteCount > 0 ? try output.finish(progress: progress) : nil
                    return (combination.applied(to: tables.manifest, run: run?.0), run?.1)
                }
            } else {
                try output.flush(progress: progress)
                queue.combinations[last].readByteCount = writer.readByteCount
                writers[combination.number] = writer
            }
            return StoreWork(byteCount: output.writtenByteCount - formerByteCount)
        } catch {
            queue.abandonLast()
            if !doubtful.contains(combination.number) { folder.remove(table: combination.number) }
            throw error
        }
    }

    private func updatePlan() {
        let manifest = tables.manifest
        queue.removeObsolete(manifest)
        for number in writers.keys where !queue.combinations.contains(where: { $0.number == number }) {
            writers[number] = nil
            folder.remove(table: number)
        }
        // A snapshot or a compaction must still fit.
        let isTaken = queue.add(number: nextNumber, manifest, tuning) { byteCount in
            byteCount <= tuning.tableByteCountMin
                || (try? folder.fileSystem.freeByteCount(folder.path)) ?? 0 >= byteCount + manifest.baseByteCount
        }
        if isTaken { nextNumber += 1 }
        plan = MergePlan(manifest, queue, tuning)
    }

    private func takeNumber() -> Int { exchange(&nextNumber, with: nextNumber + 1) }

    /// - Parameter change: writes the table with this number, and returns the next manifest.
    private func commit(_ number: Int, _ change: (_ number: Int) throws(StoreError) -> (Manifest, OpenTable?))
        throws(StoreError) -> StoreWork
    {
        release()
        defer { if tables.tables[number] == nil, !doubtful.contains(number) { folder.remove(table: number) } }
        var (manifest, added) = try change(number)
        manifest.owner = owner ?? manifest.owner
        manifest.dropMergedRuns()
        do throws(StoreError) { try folder.commit(manifest) } catch {
            if !folder.lacks(manifest) { doubtful.append(number) }
            throw error
        }
        var open = tables.tables
        open[number] = added
        let listed = Set(manifest.tables.map(\.number))
        for obsolete in open.keys.filter({ !listed.contains($0) }) + exchange(&doubtful, with: []) {
            folder.remove(table: obsolete)
            if let table = open.removeValue(forKey: obsolete) { retired.append(table) }
        }
        tables = TableSet(manifest, open, path: tables.path)
        // Under memory pressure, the kernel evicts new pages first.
        if !options.fitsInMemory(tables) { added?.file.forgetLoadedPages() }
        return StoreWork(byteCount: added?.file.geometry.byteCount ?? 0)
    }

    /// Frees a few retired tables that no reader uses, and returns their size. Freeing many at once would stall the disk.
    @discardableResult
    private func release() -> Int {
        var byteCount = 0
        for index in retired.indices.reversed() where byteCount < 64 * 1_048_576 {
            guard isKnownUniquelyReferenced(&retired[index]) else { continue }
            byteCount += retired.remove(at: index).file.geometry.byteCount
        }
        return byteCount
    }
}
