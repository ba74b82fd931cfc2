import Consensus
import CoreTypes

/// The features that a run exercises in addition to faults.
enum SimulationKind: CaseIterable {
    /// The voters never change.
    case fixed
    /// The voters change from time to time.
    case changing
    /// Like `changing`, with leases, drifting clocks and late ticks.
    case leasing
}

/// The parameters of one simulation run. They are drawn from its seed, and printed if it fails.
struct SimulationOptions {
    var replicaCount = 3
    /// The numbers of lost and duplicated messages per thousand.
    var lossPerMille: UInt64 = 0
    var doublePerMille: UInt64 = 0
    var delayMillisecondsMax: UInt64 = 5
    var diskMillisecondsMax: UInt64 = 5
    /// The mean milliseconds between faults of each kind, or 0 for never.
    var crashPeriod: UInt64 = 0
    var partitionPeriod: UInt64 = 0
    var isolationPeriod: UInt64 = 0
    var slowApplyPeriod: UInt64 = 0
    var transferPeriod: UInt64 = 0
    var checkpointPeriod: UInt64 = 0
    var diskFailurePeriod: UInt64 = 0
    /// The only replica whose disk may be corrupted or lost. Damage to more replicas could be unrecoverable.
    var victim: UInt8 = 1
    var damagePeriod: UInt64 = 0
    var wipePeriod: UInt64 = 0
    /// The mean milliseconds between forced campaigns, which skip the pre-vote.
    var campaignPeriod: UInt64 = 0
    var hasObserver = false
    var safetyMilliseconds: UInt64 = 4_000
    /// The mean milliseconds between changes of the target voters. If it is 0, the membership changes only when a wiped
    /// replica rejoins.
    var changePeriod: UInt64 = 0
    /// The number of replicas that start as non-members.
    var nonMemberCount = 0
    /// Whether leaders change the voters without waiting for them to catch up, or for the last change to become active.
    var isHasty = false
    /// The mean milliseconds between faults during a membership change.
    var strikePeriod: UInt64 = 0
    /// The lease duration of the first membership. If it is 0, the run never uses leases.
    var leaseMilliseconds: UInt16 = 0
    /// The mean milliseconds between periods in which a replica runs without ticks.
    var stalePeriod: UInt64 = 0

    var isChanging: Bool { changePeriod > 0 }

    init(using generator: inout SplitMix64, kind: SimulationKind) {
        func draw(_ bound: UInt64) -> UInt64 { generator.next() % bound }
        func period(_ percent: UInt64, _ base: UInt64) -> UInt64 {
            draw(100) < percent ? base / 2 + draw(base) : 0
        }
        replicaCount = draw(3) == 0 ? 5 : 3
        lossPerMille = draw(2) == 0 ? 0 : draw(150)
        doublePerMille = draw(2) == 0 ? 0 : draw(150)
        delayMillisecondsMax = 1 + draw(draw(4) == 0 ? 60 : 8)
        diskMillisecondsMax = 1 + draw(draw(4) == 0 ? 60 : 8)
        crashPeriod = period(70, 700)
        partitionPeriod = period(60, 900)
        isolationPeriod = period(30, 900)
        slowApplyPeriod = period(30, 500)
        transferPeriod = period(30, 600)
        checkpointPeriod = period(50, 400)
        diskFailurePeriod = period(15, 2_000)
        victim = UInt8(1 + draw(UInt64(replicaCount)))
        damagePeriod = period(35, 800)
        wipePeriod = period(25, 2_000)
        hasObserver = draw(5) == 0
        campaignPeriod = period(40, 120)
        guard kind != .fixed else { return }
        changePeriod = period(100, 600)
        nonMemberCount = Int(draw(3))
        isHasty = draw(3) == 0
        strikePeriod = period(60, 25)
        guard kind == .leasing else { return }
        leaseMilliseconds = UInt16(20 + draw(200))
        stalePeriod = period(70, 300)
        changePeriod *= 1 + draw(4)
        campaignPeriod *= 4
    }
}

/// Event counts, which reveal a run that exercises nothing.
struct SimulationCounts {
    var messages = 0, losses = 0, doubles = 0, crashes = 0, partitions = 0, transfers = 0, diskFailures = 0
    var damages = 0, faultyStarts = 0, unknownStarts = 0, wipes = 0, readmissions = 0, snapshots = 0, repairs = 0
    var memberChanges = 0, leaseChanges = 0, leasesChecked = 0
    var campaigns = 0, readsAnswered = 0, readsFailed = 0, proposals = 0, slots = 0, ballots = 0, inherited = 0,
        milliseconds: UInt64 = 0

    static func + (left: Self, right: Self) -> Self {
        var sum = left
        sum.messages += right.messages
        sum.losses += right.losses
        sum.doubles += right.doubles
        sum.crashes += right.crashes
        sum.partitions += right.partitions
        sum.transfers += right.transfers
        sum.diskFailures += right.diskFailures
        sum.damages += right.damages
        sum.faultyStarts += right.faultyStarts
        sum.unknownStarts += right.unknownStarts
        sum.wipes += right.wipes
        sum.readmissions += right.readmissions
        sum.snapshots += right.snapshots
        sum.repairs += right.repairs
        sum.memberChanges += right.memberChanges
        sum.leaseChanges += right.leaseChanges
        sum.leasesChecked += right.leasesChecked
        sum.campaigns += right.campaigns
        sum.readsAnswered += right.readsAnswered
        sum.readsFailed += right.readsFailed
        sum.proposals += right.proposals
        sum.slots += right.slots
        sum.ballots += right.ballots
        sum.inherited += right.inherited
        sum.milliseconds += right.milliseconds
        return sum
    }
}
