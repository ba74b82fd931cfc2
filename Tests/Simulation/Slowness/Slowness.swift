import CoreTypes

/// Slow disks and links on any set of servers. Unlike a `Hardship`, they last through the liveness phase, and a slow
/// server counts as healthy.
struct Slowness: Sendable {
    /// By replica, the longest time from appending a record until it is durable; 0 for a fast disk. It covers the sync in
    /// progress and the record's own.
    private var writeMicroseconds: [UInt64] = []
    /// When the disks slow down.
    private var onset = SimulatedTime.zero
    /// The bandwidth of every link, in bytes per millisecond; nil if it is unlimited.
    private(set) var bandwidth: UInt64?
    private var delayMicroseconds: UInt64 = 0
    /// Whether servers also crash, lose connections and transfer leadership.
    private(set) var hasFaults = false
    private let load: SustainedLoad.Condition?
    private let hasLargeSessions: Bool

    /// The time that the clients' writes can spend in the queues of limited links.
    private static let queueMicroseconds: UInt64 = 4_000_000

    init?(_ options: WorldOptions) {
        guard options.isSlow else { return nil }
        load = SustainedLoad.Condition(options)
        hasLargeSessions = options.hasLargeSessions
        if let load {
            writeMicroseconds = Array(repeating: load == .slowDisks ? 1_400_000 : 0, count: options.replicaCount)
            return
        }
        var generator = SplitMix64(seed: options.seed ^ 0x510E)
        let syncs: [UInt64] = [150_000, 500_000, 1_000_000, 3_000_000]
        let common = generator.oneIn(2) ? syncs[generator.index(syncs.count)] : nil
        if generator.oneIn(4) { bandwidth = 100 }
        for _ in 0..<options.replicaCount {
            let isFast = generator.oneIn(4) || bandwidth != nil && common == nil
            writeMicroseconds.append(isFast ? 0 : 2 * (common ?? syncs[generator.index(syncs.count)]))
        }
        if generator.oneIn(2) { onset = SimulatedTime(rawValue: generator.next() % 5_000_000) }
        if generator.oneIn(3) { delayMicroseconds = 50_000 }
        hasFaults = generator.oneIn(2)
    }

    /// The longest time that slowness adds to one commit.
    var commitMicroseconds: UInt64 {
        if load == .distantServer { return 400_000 }
        return (writeMicroseconds.max() ?? 0) + 4 * delayMicroseconds + (bandwidth == nil ? 0 : Self.queueMicroseconds)
    }

    func writeMicroseconds(at place: Int, now: SimulatedTime) -> UInt64 { now < onset ? 0 : writeMicroseconds[place] }

    func adjust(_ plan: inout WorldPlan) {
        // As on TCP, an intact connection delivers every message once and in order.
        plan.network = NetworkOptions()
        plan.network.delayMicrosecondsMin += delayMicroseconds
        plan.nemeses = hasFaults ? [.crash, .disconnect, .handOver] : []
        plan.nemesisMicroseconds = 2_000_000 + 4 * commitMicroseconds
        // A commit can then take longer than a third of the timeout, but no client gives up on it.
        plan.sessionTimeoutMilliseconds = UInt32(2_000 + commitMicroseconds / 500)
        // A server that lags by a third of the timeout rightly drops its clients, also while it applies a large session.
        if hasLargeSessions {
            plan.sessionTimeoutMilliseconds += UInt32(3 * LargeSession.stepCount * plan.iterationMicroseconds / 1_000)
        }
        plan.clientMicroseconds = 100_000 + commitMicroseconds / 8
        plan.paddingByteCountMax = 200
        plan.segmentByteCount = 1_048_576
        plan.logTailByteCount = 4 * 1_048_576
        if bandwidth != nil { plan.largeByteCount = 80_000 }
        guard load != nil else { return }
        plan.diskMicrosecondsSpread = 1_000
        plan.iterationMicroseconds = 100
        plan.commandsPerCheckpoint = 2_000
        plan.logByteCountPerSnapshot = .max
    }
}

extension Slowness: CustomStringConvertible {
    var description: String {
        "syncs of \(writeMicroseconds.map { $0 / 2_000 }) ms from \(onset.rawValue) us on"
            + (bandwidth.map { ", links of \($0) kB/s" } ?? "")
    }
}
