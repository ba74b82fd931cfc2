import DurableLog

/// A rare state in which a fault was once found. A seed alone cannot test it, because any change to the code makes the
/// seed produce another run. `simulate situations` therefore tries seeds until a run reports that it reached the state.
package enum Situation: String, CaseIterable, Sendable {
    // MARK: Slow links

    /// A follower resends commands while its link is busy.
    case forwardResentOnBusyLink
    /// The same, but later commands are not resent with them, which would flood the link.
    case overtakenForwardResent
    /// A leader resends a proposal while its link is busy with later ones.
    case proposalResentOnBusyLink
    /// The same with five voters, where a quorum needs several busy links.
    case proposalResentAmongFive
    /// One of a leader's saturated links breaks.
    case saturatedLinkBroken

    // MARK: Leadership

    /// A leader steps down because its links flap.
    case flappingLeader
    /// A leader steps down because another voter has much faster links.
    case slowLeader
    /// Slots take so long to apply that a leader's voters appear stale, which it must not blame on its links.
    case votersStaleAfterLongSlot
    /// A sole voter asks the other servers for a torn slot.
    case soleVoterTorn
    /// The same for several slots, for which it must wait only once.
    case soleVoterManyTorn
    /// A follower learns a slot from the votes, and applies it before the leader does.
    case followerAhead
    /// The same with five voters, where the follower needs the vote of another one.
    case followerAheadAmongFive

    // MARK: Checkers

    /// Damage spares the last durable group, although a group whose sync failed follows it.
    case damageBeforeFailedSync
    /// A session expires before its client is served, and before some running replica has applied its opening.
    case expiryBeforeOpening
    /// A view is read within a slot that no replica has completed.
    case viewWithinSlot

    /// Where the search begins. Replace a seed with the one that `simulate situations` prints when it gets slow.
    package var firstSeed: UInt64 {
        switch self {
        case .forwardResentOnBusyLink: 1_230_001_590
        case .overtakenForwardResent: 70_212
        case .proposalResentOnBusyLink: 70_829_666
        case .proposalResentAmongFive: 179_854_554_257
        case .saturatedLinkBroken: 97_002_251
        case .flappingLeader: 71_080_224
        case .slowLeader: 71_000_388
        case .votersStaleAfterLongSlot: 208_973_607
        case .soleVoterTorn: 1_510_000_492
        case .soleVoterManyTorn: 98_002_305
        case .followerAhead, .followerAheadAmongFive: 1
        case .damageBeforeFailedSync: 55_710_110
        case .expiryBeforeOpening: 17_983_263_893
        case .viewWithinSlot: 226_054_158
        }
    }

    /// The runs from `firstSeed` on whose plan allows the situation.
    package var candidates: some Sequence<WorldOptions> {
        (firstSeed...).lazy.map(options).filter { isPossible(in: World($0)) }
    }

    private func options(_ seed: UInt64) -> WorldOptions {
        var options = WorldOptions(seed: seed)
        options.situation = self
        switch self {
        case .proposalResentAmongFive, .votersStaleAfterLongSlot, .expiryBeforeOpening, .followerAheadAmongFive:
            options.voterCount = 5
            options.observerCount = 1
        case .soleVoterTorn, .soleVoterManyTorn: options.isChanging = true
        case .viewWithinSlot: options.runsTransactions = true
        default: break
        }
        return options
    }

    private func isPossible(in world: World) -> Bool {
        let hardship = world.hardship
        let isOrdinary = hardship.ailing == nil && hardship.strain == nil && world.sessionPlan == .ordinary
        return switch self {
        case .forwardResentOnBusyLink, .overtakenForwardResent, .proposalResentOnBusyLink, .proposalResentAmongFive:
            hardship.ailment == .slowLink
        case .saturatedLinkBroken, .slowLeader: hardship.ailment == .slowLink && hardship.isFlooded
        case .damageBeforeFailedSync, .expiryBeforeOpening, .followerAhead, .followerAheadAmongFive: isOrdinary
        case .flappingLeader: world.sessionPlan != .ordinary
        case .votersStaleAfterLongSlot: hardship.strain == .longWork
        case .soleVoterTorn, .soleVoterManyTorn: isOrdinary && world.options.mayHaveSoleVoter
        case .viewWithinSlot: world.options.hasSmallSteps
        }
    }

    // MARK: Steering

    /// Whether every reconfiguration leaves one voter, and faults target the leader.
    var needsSoleVoter: Bool { [.soleVoterTorn, .soleVoterManyTorn].contains(self) }

    /// Concentrates a run on the faults that lead to the situation.
    func adjust(_ plan: inout WorldPlan) {
        switch self {
        case .saturatedLinkBroken: plan.nemeses = [.handOver, .disconnect]
        case .slowLeader:
            plan.nemeses = [.handOver]
            plan.nemesisMicroseconds = 3_000_000
        case .expiryBeforeOpening:
            plan.nemeses = [.oneWay, .pause, .clog]
            plan.sessionTimeoutMilliseconds = 1_000
        case .soleVoterTorn, .soleVoterManyTorn:
            plan.nemeses = [.crash, .slowDisk]
            plan.nemesisMicroseconds = 400_000
            plan.paddingByteCountMax = 3_000
        case .damageBeforeFailedSync:
            plan.nemeses = [.diskFailure, .unreadable, .unreadable]
            plan.syncMode = .syncCall
        default: break
        }
    }
}
