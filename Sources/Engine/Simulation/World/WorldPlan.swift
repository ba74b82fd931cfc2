import CoreTypes
import DurableLog

/// What a seed draws once, before anything runs: how good network, disks and clients are, and what may go wrong.
package struct WorldPlan: Sendable {
    var network: NetworkOptions
    /// Those that may happen, by their declaration.
    var nemeses: [Nemesis] = []
    /// Mean time between two of them.
    var nemesisMicroseconds: UInt64
    /// A durable write takes at least so long, and up to so much more.
    var diskMicrosecondsMin: UInt64
    var diskMicrosecondsSpread: UInt64
    var segmentByteCount: Int
    var syncMode: SyncMode
    var commandsPerCheckpoint: Int
    var digestPeriodSlotCount: UInt64
    var sessionTimeoutMilliseconds: UInt32
    /// Mean time between two actions of one client.
    var clientMicroseconds: UInt64
    /// The longest time that a driver takes inputs in, before it ends the turn.
    var turnMicroseconds: UInt64
    /// Requests that a client may have outstanding.
    var outstandingCountMax: Int
    /// Bytes that data has beyond the number it spells, at most.
    var paddingByteCountMax: Int
    /// What a request in fifty has instead; 0 for none.
    var largeByteCount = 0
    /// Bytes of log after which a snapshot is taken, and kept for peers beyond it: whoever needs older values needs a
    /// snapshot.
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
        turnMicroseconds = [30, 300, 2_000][generator.index(3)]
        outstandingCountMax = 1 + generator.index(6)
        paddingByteCountMax = [8, 200, 3_000][generator.index(3)]
        logByteCountPerSnapshot = [1, 50_000, .max][generator.index(3)]
        logTailByteCount = [0, 65_536, 1_048_576][generator.index(3)]
        snapshotPieceByteCount = [512, 4_096, 65_536][generator.index(3)]
    }
}

extension WorldPlan {
    /// Lets happen nothing that one replica alone cannot survive.
    mutating func spareTheOnlyVoter() {
        nemeses.removeAll { [.wipe, .duplicateID, .rot, .misdirect, .unreadable].contains($0) }
    }

    /// For a single replica.
    mutating func removePeerFaults() {
        nemeses.removeAll { [.partition, .oneWay, .clog, .disconnect, .tamper].contains($0) }
    }

    /// Lets happen what a bug needs to show.
    mutating func serve(_ mutant: Mutant?) {
        guard let mutant else { return }
        nemeses.removeAll { $0 == .storeLoss || $0 == .duplicateID }
        // Where something is damaged, the atlas lets hardly a directory be lost.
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
        \(network.lossChance), doubling \(network.duplicationChance), reordering \(network.reorderingChance) ppm
        disk: \(diskMicrosecondsMin)+\(diskMicrosecondsSpread) us, \(syncMode.rawValue), segments of \
        \(segmentByteCount) bytes; a checkpoint after \(commandsPerCheckpoint) commands; digests every \
        \(digestPeriodSlotCount) slots
        turns of up to \(turnMicroseconds) us; clients: an action every \(clientMicroseconds) us, \(outstandingCountMax) outstanding, sessions of \
        \(sessionTimeoutMilliseconds) ms, padding up to \(paddingByteCountMax) bytes
        a snapshot every \(logByteCountPerSnapshot) bytes of log, \(logTailByteCount) bytes kept for peers, pieces of \
        \(snapshotPieceByteCount) bytes
        every \(nemesisMicroseconds / 1_000) ms one of: \(nemeses.map(\.rawValue).joined(separator: ", "))
        """
    }
}

extension SplitMix64 {
    /// A place in a list of so many.
    mutating func index(_ count: Int) -> Int { Int(next() % UInt64(count)) }

    /// True once in so many times.
    mutating func oneIn(_ count: UInt64) -> Bool { next() % count == 0 }

    /// A time between nothing and twice the mean.
    mutating func around(_ mean: UInt64) -> UInt64 { next() % (2 * mean + 1) }
}

/// What a simulation is asked for. Everything else is drawn from the seed.
package struct WorldOptions: Hashable, Sendable {
    package var seed: UInt64
    package var voterCount = 3
    package var observerCount = 0
    /// The first replica is standalone or the sole voter at the beginning, and gives the others their votes.
    package var isGrowing = false
    /// The list of servers is changed again and again. Two more replicas run, which are no members at first.
    package var isChanging = false
    /// For each replica.
    package var clientCount = 2
    /// Events of the safety phase.
    package var stepCount = 20_000
    /// The bug that is built in.
    package var mutant: Mutant? {
        didSet { if mutant?.needsChanges == true { isChanging = true } }
    }

    package init(seed: UInt64) { self.seed = seed }

    package var replicaCount: Int { voterCount + observerCount + (isChanging ? 2 : 0) }

    /// Whether fewer than three may vote, of whom none can be done without.
    var mayVoteAlone: Bool { isGrowing || isChanging && (voterCount < 3 || seed % 4 < 2) }
}

extension WorldOptions: CustomStringConvertible {
    package var description: String {
        let growing = (isGrowing ? " --growing" : "") + (isChanging ? " --changing" : "")
        let bug = mutant.map { " --mutant \($0.rawValue)" } ?? ""
        return "--first-seed \(seed) --replicas \(voterCount) --observers \(observerCount) --clients \(clientCount) "
            + "--steps \(stepCount)" + growing + bug
    }
}
