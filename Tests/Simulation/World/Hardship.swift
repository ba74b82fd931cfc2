import CoreTypes

/// Adverse conditions that last for a whole run, unlike the momentary faults of `Nemesis`.
///
/// The conditions are drawn from a separate random generator, so that drawing them does not change runs that have none.
/// Runs with an injected bug (`Mutant`) have no such conditions, because ordinary faults are enough to expose those
/// bugs.
package struct Hardship: Sendable {
    /// The permanent problem of the faulty replica, in a run where all faults target a single replica.
    enum Ailment: String, CaseIterable, Sendable {
        /// The replica has no permanent problem, but all faults target it.
        case unlucky
        /// Every log write is slow.
        case slowDisk
        /// The disk has almost no free space.
        case fullDisk
        /// All links to and from the replica are slow.
        case slowLink
    }

    /// Slowness that affects all replicas in a run without faults. It must not cause a leader change.
    enum Strain: String, CaseIterable, Sendable {
        /// Sending a large value takes longer than an election timeout.
        case slowNetwork
        /// Some slots take longer than an election timeout to apply on all replicas, as the largest multi may on a
        /// slow machine.
        case longWork
    }

    /// The index of the only replica that suffers faults, or nil if faults are not confined to one replica. Clients of
    /// the other replicas must get replies within `waitMicrosecondsMax`.
    var ailing: Int?
    var ailment = Ailment.unlucky
    var strain: Strain?
    /// Whether clients write as fast as the healthy replicas allow. That load is far more than a slow disk or link can
    /// handle, and it produces more log than the peers retain for a replica that was down.
    var isFlooded = false
    /// Whether a data directory that a replica lost may come back after its replacement has joined the cluster, as if
    /// an operator switched the old machine on again.
    var returnsDirectories = false
    /// The maximum simulated duration of writing a checkpoint, or of writing or verifying a snapshot.
    var workMicrosecondsMax: UInt64 = 1

    /// The longest that clients of the healthy replicas may wait for a reply.
    static let waitMicrosecondsMax: UInt64 = 3_000_000
    /// The time by which a cluster with a slow network or slow slots (see `Strain`) must have elected its first leader.
    static let electionMicrosecondsMax: UInt64 = 3_000_000
    /// The time that a replica needs to apply one of the deliberately slow slots in a `Strain.longWork` run.
    static let longStepMilliseconds = 800
    static let slotsPerLongStep: UInt64 = 32
    /// The most log bytes that may wait for a slow disk.
    static let undurableByteCountMax = 65_536

    private var generator: SplitMix64
    /// Clients per replica.
    private let clientCount: Int

    init(_ options: WorldOptions) {
        generator = SplitMix64(seed: options.seed ^ 0x4A7D)
        clientCount = options.clientCount
        guard options.mutant == nil, !options.isSlow, generator.oneIn(2) else { return }
        workMicrosecondsMax = [1, 200_000, 4_000_000][generator.index(3)]
        returnsDirectories = generator.oneIn(2) && !options.isChanging
        guard options.voterCount > 2 else { return }
        if generator.oneIn(2) {
            ailing = generator.index(options.replicaCount)
            ailment = Ailment.allCases[generator.index(Ailment.allCases.count)]
            isFlooded = ailment != .fullDisk && generator.oneIn(2)
        } else if generator.oneIn(4) {
            strain = Strain.allCases[generator.index(Strain.allCases.count)]
        }
    }

    /// The minimum duration of a write to a slow disk.
    var slowWriteMicroseconds: UInt64 { isFlooded ? 100_000 : 50_000 }
    /// The throughput of a slow disk or link. It is low, but enough for all clients to open their sessions. With less,
    /// even a correct leader on that link could serve no client.
    var bytesPerMillisecond: UInt64 {
        if strain != nil { return 50 }
        return isFlooded ? 5 * UInt64(max(clientCount, 2)) : 200
    }

    /// Adjusts the run's randomly drawn workload and fault parameters so that these adverse conditions have an
    /// observable effect.
    func adjust(_ plan: inout WorldPlan) {
        // Disable random message loss. These runs limit how long the healthy replicas may stall, and each lost message
        // would cost half a second.
        if ailing != nil || strain != nil { plan.network.lossChance = 0 }
        if isFlooded {
            plan.clientMicroseconds = 10_000
            plan.outstandingCountMax = 6
            plan.paddingByteCountMax = ailment == .slowDisk ? 2_000 : 200
            if ailment == .unlucky {
                // Snapshot constantly and retain no log for peers. A replica that was down then needs a snapshot, and
                // may be offered leadership while it catches up.
                (plan.logByteCountPerSnapshot, plan.logTailByteCount) = (1, 0)
                plan.nemeses = [.crash, .handOver, .clientDisconnect]
                plan.nemesisMicroseconds = 1_000_000
            }
        }
        guard let strain else { return }
        plan.nemeses.removeAll()
        guard strain == .slowNetwork else { return }
        plan.clientMicroseconds = 300_000
        plan.paddingByteCountMax = 8
        plan.largeByteCount = 50_000
        plan.segmentByteCount = 1_048_576
    }

    /// The factor by which the fault-injection (safety) phase is lengthened, so that a slow replica has time to fall
    /// far behind.
    var stepCountFactor: Int { isFlooded || ailment == .slowDisk ? 3 : 1 }

    /// Draws the duration of the next checkpoint, snapshot or verification.
    mutating func drawWorkMicroseconds() -> UInt64 { generator.next() % workMicrosecondsMax }
}

extension Hardship: CustomStringConvertible {
    package var description: String {
        let work = "maintenance tasks take up to \(workMicrosecondsMax / 1_000) ms"
        if let strain { return work + "; no faults (\(strain.rawValue))" }
        guard let ailing else { return work }
        let flood = isFlooded ? ", under heavy write load" : ""
        return work + "; all faults target replica \(ailing + 1) (\(ailment.rawValue))" + flood
    }
}
