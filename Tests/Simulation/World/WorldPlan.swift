import CoreTypes
import DurableLog

/// The parameters that a seed determines before the run: network, disk and client behavior, and the possible faults.
package struct WorldPlan: Sendable {
    var network: NetworkOptions
    /// The enabled kinds of fault, in declaration order.
    var nemeses: [Nemesis] = []
    /// The mean time between two faults.
    var nemesisMicroseconds: UInt64
    /// The minimum duration of a synced write. `diskMicrosecondsSpread` is the maximum added to it.
    var diskMicrosecondsMin: UInt64
    var diskMicrosecondsSpread: UInt64
    var segmentByteCount: Int
    var syncMode: SyncMode
    var commandsPerCheckpoint: Int
    var digestPeriodSlotCount: UInt64
    var sessionTimeoutMilliseconds: UInt32
    /// Mean time between two actions of one client.
    var clientMicroseconds: UInt64
    /// The longest time for which a driver collects input before it ends the event-loop iteration.
    var iterationMicroseconds: UInt64
    /// Requests that a client may have outstanding.
    var outstandingCountMax: Int
    /// The maximum number of padding bytes in a znode's data. The data consists of a unique number followed by this
    /// padding.
    var paddingByteCountMax: Int
    /// The number of padding bytes in the data of a large write. About one write in fifty is large. Zero disables large
    /// writes.
    var largeByteCount = 0
    /// The log bytes between snapshots. `logTailByteCount` more bytes are retained for peers, and a peer that is
    /// further behind needs a snapshot.
    var logByteCountPerSnapshot: Int
    var logTailByteCount: Int
    var snapshotPieceByteCount: Int

    init(using generator: inout SplitMix64) {
        network = NetworkOptions(using: &generator)
        for nemesis in Nemesis.allCases where generator.next() % 3 != 0 { nemeses.append(nemesis) }
        nemesisMicroseconds = [20_000, 100_000, 400_000][generator.index(3)] + generator.next() % 200_000
        diskMicrosecondsMin = 20 + generator.next() % 500
        diskMicrosecondsSpread = generator.next() % [500, 5_000, 30_000][generator.index(3)]
        segmentByteCount = [65_536, 131_072, 262_144][generator.index(3)]
        syncMode = [SyncMode.direct, .dataSync, .syncCall][generator.index(3)]
        commandsPerCheckpoint = 20 + generator.index(400)
        digestPeriodSlotCount = [8, 32, 128][generator.index(3)]
        sessionTimeoutMilliseconds = [1_000, 4_000][generator.index(2)] + UInt32(generator.next() % 2_000)
        clientMicroseconds = [300, 3_000, 30_000][generator.index(3)] + generator.next() % 30_000
        iterationMicroseconds = [30, 300, 2_000][generator.index(3)]
        outstandingCountMax = 1 + generator.index(6)
        paddingByteCountMax = [8, 200, 3_000][generator.index(3)]
        logByteCountPerSnapshot = [1, 50_000, .max][generator.index(3)]
        logTailByteCount = [0, 65_536, 1_048_576][generator.index(3)]
        snapshotPieceByteCount = [512, 4_096, 65_536][generator.index(3)]
    }
}

extension WorldPlan {
    /// Removes the faults that a sole voter cannot survive.
    mutating func spareTheOnlyVoter() {
        nemeses.removeAll { [.wipe, .duplicateID, .rot, .misdirect, .unreadable].contains($0) }
    }

    /// Removes the network faults, for a run with a single replica.
    mutating func removePeerFaults() {
        nemeses.removeAll { [.partition, .oneWay, .clog, .disconnect, .tamper].contains($0) }
    }

    /// Enables the faults that are needed to expose the injected bug, and disables those that would get in the way.
    mutating func serve(_ mutant: Mutant?) {
        guard let mutant else { return }
        nemeses.removeAll { [.storeLoss, .duplicateID, .lostEnd].contains($0) }
        // This injected bug shows only after a disk wipe. Disable log corruption, because the damage tracker (`Atlas`)
        // rarely permits a wipe while a log is corrupt.
        if mutant.needs.contains(.wipe) { nemeses.removeAll { [.rot, .misdirect, .unreadable].contains($0) } }
        for nemesis in mutant.needs where !nemeses.contains(nemesis) { nemeses.append(nemesis) }
        guard mutant == .snapshotUnverified else { return }
        logByteCountPerSnapshot = 1
        logTailByteCount = 0
    }
}

extension WorldPlan: CustomStringConvertible {
    package var description: String {
        """
        network: delay \(network.delayMicrosecondsMin)+\(network.delayMicrosecondsSpread) us, loss \
        \(network.lossChance), duplication \(network.duplicationChance), reordering \(network.reorderingChance) ppm
        disk: \(diskMicrosecondsMin)+\(diskMicrosecondsSpread) us, \(syncMode.rawValue), segments of \
        \(segmentByteCount) bytes; a checkpoint after \(commandsPerCheckpoint) commands; digests every \
        \(digestPeriodSlotCount) slots
        iterations of up to \(iterationMicroseconds) us; clients: an action every \(clientMicroseconds) us, \(outstandingCountMax) outstanding, sessions of \
        \(sessionTimeoutMilliseconds) ms, padding up to \(paddingByteCountMax) bytes
        a snapshot every \(logByteCountPerSnapshot) bytes of log, \(logTailByteCount) bytes kept for peers, pieces of \
        \(snapshotPieceByteCount) bytes
        every \(nemesisMicroseconds / 1_000) ms one of: \(nemeses.map(\.rawValue).joined(separator: ", "))
        """
    }
}

extension SplitMix64 {
    /// A random index below `count`.
    mutating func index(_ count: Int) -> Int { Int(next() % UInt64(count)) }

    /// True with a probability of 1 in `count`.
    mutating func oneIn(_ count: UInt64) -> Bool { next() % count == 0 }

    /// A uniformly random duration between zero and twice the mean.
    mutating func around(_ mean: UInt64) -> UInt64 { next() % (2 * mean + 1) }
}

/// The settings of a simulation. Everything else is drawn from the seed.
package struct WorldOptions: Hashable, Sendable {
    package var seed: UInt64
    package var voterCount = 3
    package var observerCount = 0
    /// The first replica starts standalone or as the sole voter, and the others become voters later.
    package var isGrowing = false
    /// The server list changes repeatedly. Two more replicas run, which are initially not members.
    package var isChanging = false
    /// Disks and links are slow until the end; see `Slowness`.
    package var isSlow = false
    /// A `SustainedLoad` runs, and decides what is slow.
    package var isLoaded = false { didSet { if isLoaded { isSlow = true } } }
    /// `Transactors` run in addition to the clients.
    package var runsTransactions = false
    /// Whether the store reports cold pages in the seeds with small steps.
    package var hasColdPages = true
    /// Clients per replica.
    package var clientCount = 2
    /// The number of events in the safety phase.
    package var stepCount = 20_000
    /// The situation towards which the run is steered.
    package var situation: Situation?
    /// The bug to inject.
    package var mutant: Mutant? {
        didSet {
            if mutant == .positionIgnored { voterCount = 1 }
            if mutant?.needsChanges == true { isChanging = true }
            if mutant?.needsTransactions == true { runsTransactions = true }
        }
    }

    package init(seed: UInt64) { self.seed = seed }

    package var replicaCount: Int { voterCount + observerCount + (isChanging ? 2 : 0) }

    /// In a third of the seeds, steps are so small that ordinary slots and deliveries are split, and the gateway's
    /// limits are so low that ordinary requests reach every kind of wait.
    var hasSmallSteps: Bool { seed % 3 == 0 && !isLoaded || mutant == .readBeforeEvents || mutant?.lostWakeUp != nil }

    /// Whether the few batches of ordinary clients share slots, as those of many clients do on a slow disk.
    var sharesSlotsEarly: Bool { seed % 7 < 3 && mutant == nil && !isLoaded }
    /// Whether log groups are so small that the writer merges several.
    var mergesGroups: Bool { seed % 11 < 3 && mutant == nil && situation == nil && !isSlow }
    /// Whether several log groups are in flight, and reach the disk in any order.
    var overlapsSyncs: Bool { (2...5).contains(seed % 13) && mutant == nil && situation == nil }
    /// Whether the gateway schedules its own ticks, as in a server, so that idle replicas rest.
    var rests: Bool { seed % 17 < 5 && mutant == nil && situation == nil && !isChanging }
    var hasSmallWriteBudget: Bool { mutant == nil ? seed % 2 == 0 : mutant == .lostWriteQueueWakeUp }
    var hasSmallMemoryBudget: Bool { mutant == nil ? seed % 4 == 1 : mutant == .lostMemoryWakeUp }
    var hasRateLimits: Bool { seed % 9 == 0 }
    var hasReadOnlyMode: Bool { seed % 5 < 2 }

    /// In half of those seeds, every change has so many watchers that its delivery pauses.
    var hasCrowdedWatches: Bool {
        hasSmallSteps && (seed % 12 < 6 || mutant == .readBeforeEvents || mutant == .lostDeliveryWakeUp)
    }

    /// Whether `LargeSession` runs.
    var hasLargeSessions: Bool { mutant == nil ? seed % 15 == 0 : mutant == .lostCleanupWakeUp }

    /// Whether there may be fewer than three voters, in which case every voter is indispensable.
    var mayHaveSoleVoter: Bool { isGrowing || isChanging && (voterCount < 3 || seed % 4 < 2) }
}

extension WorldOptions: CustomStringConvertible {
    package var description: String {
        let slow = isLoaded ? " --loaded" : isSlow ? " --slow" : ""
        let growing = (isGrowing ? " --growing" : "") + (isChanging ? " --changing" : "") + slow
        let bug = mutant.map { " --mutant \($0.rawValue)" } ?? ""
        let steering = situation.map { " --situation \($0.rawValue)" } ?? ""
        return "--first-seed \(seed) --replicas \(voterCount) --observers \(observerCount) --clients \(clientCount) "
            + "--steps \(stepCount)" + growing + (runsTransactions ? " --transactions" : "") + bug + steering
    }
}
