internal import CoreTypes
internal import ZnodeTree

/// Divides the memory and the disk among the deltas, the runs, the log and the history. It has no clock, thread or file. The
/// article *Capacity* has the rules.
struct CapacityPlan {
    /// The space that admits writes. It is unlimited if no reserve is kept.
    let space: DiskSpace
    /// The budget of the recovery window.
    let historyByteCountMax: Int

    /// The sizes at which a checkpoint starts: of the delta, of its replay time, and of its log.
    let checkpoint: (deltaByteCount: Int, replayNanoseconds: UInt64, writtenByteCount: Int)
    /// The combined size of the deltas at which writers wait.
    let deltaByteCountMax: Int
    /// The size of the log at which a snapshot starts, and the size from which its padding counts.
    let snapshot: (logByteCount: Int, writtenByteCountMin: Int)
    /// The space that the store's runs may take in exchange for fewer merges.
    let runByteCountMax: Int

    /// Even a small volume allows this much of the derived budget of a store that undoes deletions.
    private static let historyByteCountMin = 64 * 1_048_576

    init(_ survey: CapacitySurvey, _ options: EngineOptions) {
        let measured = survey.space
        space = options.reservesDiskSpace ? measured : DiskSpace()
        historyByteCountMax = options.recoveryWindowByteCount ?? Self.derivedHistoryByteCount(survey, options)

        let memoryByteCount = survey.doClientsNeedMemory ? options.deltaByteCountMax : options.grownDeltaByteCountMax
        let pressure = min(survey.pressure, Double(memoryByteCount) / Double(max(options.deltaByteCountMax, 1)))
        // Growth takes only free space, and never that of the reserve or the history. Without a reserve, none is known to be spare.
        let runByteCount = max(survey.store.usedByteCount - survey.store.packedByteCount, 0)
        let logByteCount = measured.logFreeByteCount == nil ? measured.releasableByteCount : 0
        let spareByteCount =
            options.reservesDiskSpace
            ? measured.deltaReserveByteCount + runByteCount + logByteCount - measured.dataDeficit : 0
        func grown(_ usual: Int, within limit: Int) -> Int {
            pressure > 1 ? max(usual, Int(min(Double(usual) * pressure, Double(limit)))) : usual
        }
        deltaByteCountMax = grown(options.deltaByteCountMax, within: spareByteCount / 8)
        runByteCountMax = grown(options.runByteCountMax, within: min(spareByteCount / 4, options.grownByteCountMax))
        let logRoom =
            measured.logFreeByteCount == nil || !options.reservesDiskSpace
            ? spareByteCount : measured.releasableByteCount - measured.logDeficit

        // The window advances from snapshot to snapshot, so the log between two must fit in its budget.
        let keepsWindow = options.recoveryWindowMilliseconds > 0 && historyByteCountMax >= 2 * measured.segmentByteCount
        let windowStep = keepsWindow ? historyByteCountMax / 2 : .max
        let step = min(windowStep, options.segmentCountPerSnapshotMax * measured.segmentByteCount)
        // A snapshot of a large store costs more than the log it frees, so wait until the log is about as large. During a bulk
        // load the log never catches up with the store, so the store's former size also sets a limit. To keep the window,
        // snapshots may be up to four times as frequent as that.
        var ofStore = options.staggered(min(survey.store.usedByteCount, survey.formerStoreByteCount))
        if ofStore / 4 <= windowStep { ofStore = min(ofStore, windowStep) }
        let logLimit = min(step, logRoom / 4, options.grownByteCountMax)
        snapshot = (
            logByteCount: grown(max(min(options.logByteCountPerSnapshot, step), ofStore), within: logLimit),
            writtenByteCountMin: grown(min(options.writtenByteCountPerSnapshotMin, step), within: logLimit)
        )

        let growth = Double(deltaByteCountMax) / Double(max(options.deltaByteCountMax, 1))
        let usualDelta = options.deltaByteCountCheckpoint
        checkpoint = (
            deltaByteCount: options.staggered(growth > 1 ? Int(Double(usualDelta) * growth) : usualDelta),
            replayNanoseconds: options.staggered(options.replayMillisecondsCheckpoint * 1_000_000)
                * UInt64(max(growth, 1)),
            // A snapshot makes the log obsolete only up to the last checkpoint.
            writtenByteCount: options.staggered(snapshot.writtenByteCountMin / 2)
        )
    }

    private static func derivedHistoryByteCount(_ survey: CapacitySurvey, _ options: EngineOptions) -> Int {
        // The log between two snapshots is about as large as the store.
        let largest = survey.largestSnapshotByteCount
        let wanted = max(options.recoveryWindowByteCountMin, 2 * (max(survey.store.usedByteCount, largest) + largest))
        let affordable = (survey.logVolumeByteCount ?? .max) / 4
        return min(wanted, max(affordable, options.keepsStateBeforeDeletions ? historyByteCountMin : 0))
    }
}

extension EngineOptions {
    /// The memory that the clients' buffers may take before large requests wait. The budget is twice that, and the deltas
    /// borrow its second half.
    package static func memoryShare(of memoryByteCount: Int) -> Int { memoryByteCount / 8 }

    /// The largest `CapacityPlan.deltaByteCountMax`. A follower can exceed it by half.
    var grownDeltaByteCountMax: Int {
        let affordable = Self.memoryShare(of: memoryByteCount) / 3 * 2
        return max(deltaByteCountMax, Int(min(Double(deltaByteCountMax) * DiskPressure.factorMax, Double(affordable))))
    }

    /// The least `CapacityPlan.runByteCountMax`.
    var runByteCountMax: Int { min(logByteCountPerSnapshot, 256 * 1_048_576) }

    /// Gives each of five consecutive replicas a different limit. They receive the same writes, so they would otherwise
    /// always write their large checkpoints and snapshots together, and slow down every quorum.
    func staggered<Limit: BinaryInteger>(_ limit: Limit) -> Limit {
        limit - limit / 100 * Limit((Int(replica.rawValue) + 4) % 5 * 6)
    }
}
