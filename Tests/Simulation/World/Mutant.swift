import AviaryCommon
import Gateway

/// A bug that the simulator injects at an interface that it controls: disk, store, link or gateway. The checkers must
/// detect each mutant within `seedCountMax` seeds. An undetected mutant reveals a gap in the simulator's coverage.
package enum Mutant: String, CaseIterable, Sendable {
    // MARK: Disk and store

    /// Injected bug: the transaction log is never synced to disk.
    case unsyncedLog
    /// Injected bug: a replica that lost its disk comes back empty, under its old identity, and votes.
    case forgottenLog
    /// Injected bug: a replica's disk reverts to the state that it had at an earlier process start.
    case staleDisk
    /// Injected bug: a crash loses the last groups of a transaction log, although they were acknowledged.
    case tailForgotten
    /// Injected bug: a standalone server relies on its segments alone to find the end of its log.
    case positionIgnored
    /// Injected bug: the store's checkpoint includes slots that the transaction log does not have.
    case checkpointAhead
    /// Injected bug: an installed snapshot differs from the one that was sent.
    case snapshotUnverified
    /// Injected bug: a checkpoint omits one of the store's rows.
    case tornCheckpoint
    /// Injected bug: every replica considers itself the only voter.
    case splitBrain

    // MARK: Lost directories

    /// Injected bug: a replica that lost its data directory keeps its old incarnation.
    case wipedKeepsName
    /// Injected bug: a replica that lost its data directory has a new incarnation, but votes as the old incarnation
    /// until it is readmitted as a voter.
    case votesBeforeReadmission

    // MARK: Changing members

    /// Injected bug: a non-voter's acceptances are counted as those of voters.
    case learnerVotes
    /// Injected bug: a leader grants a lease, but commits slots without waiting for the lease holder.
    case leaseUnnoted

    // MARK: Link

    /// Injected bug: an acceptor reports an acceptance before it is durable.
    case acceptedEarly
    /// Injected bug: a Paxos promise omits the values that the replica has accepted.
    case promiseWithoutEntries
    /// Injected bug: a leader treats a value as chosen as soon as it proposes it.
    case chosenEarly
    /// Injected bug: a leader always returns slot 1 as the read index, the slot that a replica must apply before it
    /// answers a `sync`.
    case readIndexStale
    /// Injected bug: two commands of one session are swapped on their way to the leader.
    case forwardSwapped
    /// Injected bug: a command is lost on its way to the leader, and the next command takes its sequence number.
    case forwardShifted
    /// Injected bug: a leader sends two different values for one slot.
    case valueChanged
    /// Injected bug: a replica that fetches a slot from a peer receives the value of another slot, as after an
    /// undetected misdirected write.
    case learnShifted
    /// Injected bug: a replica that fetches a slot from a peer receives corrupt bytes, as if the peer had verified no
    /// checksum.
    case servedUnchecked
    /// Injected bug: a replica that fetches a slot from a peer receives a no-op, although the slot has a value.
    case holeAsNoOp
    /// Injected bug: a Paxos promise reports slots with corrupt records as empty.
    case faultyAsNone
    /// Injected bug: a replica accepts a ballot lower than the one it promised.
    case promiseForgotten
    /// Injected bug: a leader answers a read index request with the result of an earlier request.
    case readIndexReused

    // MARK: Change feed

    /// Injected bug: the feed resumes one zxid after the stored one.
    case feedResumesLate
    /// Injected bug: a page that ends inside a transaction claims to complete it.
    case feedSplits

    // MARK: Gateway

    /// Injected bug: a client's `sync` returns without waiting for the replica to catch up.
    case staleSync
    /// Injected bug: a cached child list is used after the children have changed.
    case staleList
    /// Injected bug: a local read does not wait for the earlier writes of its session.
    case readBeforeWrites
    /// Injected bug: some watch events arrive late.
    case eventLate
    /// Injected bug: a read runs although watch events of earlier writes are not yet delivered.
    case readBeforeEvents
    /// Injected bug: some watch events are lost.
    case eventLost
    /// Injected bug: some watch events arrive twice.
    case eventTwice
    /// Injected bug: some watches are not registered.
    case watchLost
    /// Injected bug: a client's watches are not set again when it moves to another replica.
    case watchesForgotten
    /// Injected bug: a replica serves a session before it has applied the command that attached the session to this
    /// connection.
    case attachUnseen
    /// Injected bug: a write is submitted twice.
    case submitTwice
    /// Injected bug: the expected version of a conditional write is ignored.
    case versionIgnored
    /// Injected bug: an ephemeral znode is created as a persistent one.
    case ephemeralPersistent
    /// Injected bug: the reply to a write is also used for the next write.
    case answerTwice

    // Injected bugs: the gateway loses the wake-ups of one kind of `Wait`.
    case lostNewInputWakeUp, lostTurnEndWakeUp, lostPollWakeUp, lostZxidWakeUp
    case lostHerdWakeUp, lostSessionWakeUp, lostLoginWakeUp, lostRepliesWakeUp, lostReaderWakeUp
    case lostThrottleWakeUp, lostPagesWakeUp, lostLargeReadWakeUp, lostScannerWakeUp
    case lostDeliveryWakeUp, lostCleanupWakeUp, lostPriorityWakeUp, lostBackoffWakeUp, lostWriteQueueWakeUp
    case lostMemoryWakeUp

    // MARK: Expiry

    /// Injected bug: a replica reports a client's activity once, and counts it as confirmed.
    case activityUnconfirmed
    /// Injected bug: watch events are sent to a client whose session may be about to expire.
    case eventsUnconfirmed
    /// Injected bug: a leader that resumes from a long pause expires the sessions that it has not heard from.
    case expiryAfterPause
    /// Injected bug: a leadership transfer restarts all session timeouts.
    case deadlinesRestarted
    /// Injected bug: the backlog of a client that has stopped counts as contact.
    case backlogAsContact
    /// Injected bug: a replica judges its staleness by its last tick, not by the clock.
    case readBeforeClock
    /// Injected bug: a step of the wall clock counts as elapsed time.
    case ttlByWallClock

    // MARK: Upgrades

    /// Injected bug: a held upgrade takes effect as soon as the last replica is upgraded.
    case holdIgnored

    // MARK: Views and transactions

    /// Injected bug: a view returns the current data of a znode.
    case viewSeesNewData
    /// Injected bug: a view lists the current children of a znode.
    case viewSeesNewChildren
    /// Injected bug: a commit does not validate reads of absent znodes.
    case absenceUnchecked
    /// Injected bug: a commit does not validate child lists.
    case childrenUnchecked
    /// Injected bug: a commit does not validate ranges of children.
    case rangesUnchecked
    /// Injected bug: a commit does not validate the Stats that it read.
    case statsUnchecked
    /// Injected bug: a transaction assumes that its predecessors commit the data that it read.
    case predecessorAssumed
    /// An exclusive contender for the library's lock does not wait for others.
    case lockAlwaysShared
    /// A lock's holder writes without the check of its znode.
    case lockWritesUnfenced
    /// The closure of a lost lock writes on the store without the check of its znode.
    case closureWritesUnfenced
    /// A transaction commits although its task was cancelled.
    case cancellationIgnored
    /// An embedded replica answers reads however stale it is.
    case embeddedReadsUnbounded

    // Injected bugs: the library loses the wake-ups of one kind of `TransactionWait`.
    case lostTurnWakeUp, lostReservationWakeUp, lostOwnClaimWakeUp, lostForeignClaimWakeUp, lostClosureWakeUp

    var lostTransactionWakeUp: TransactionWait? {
        switch self {
        case .lostTurnWakeUp: .turn
        case .lostReservationWakeUp: .reservation
        case .lostOwnClaimWakeUp: .ownClaim
        case .lostForeignClaimWakeUp: .foreignClaim
        case .lostClosureWakeUp: .closure
        default: nil
        }
    }

    var lostWakeUp: Wait? {
        switch self {
        case .lostNewInputWakeUp: .newInput
        case .lostTurnEndWakeUp: .turnEnd
        case .lostPollWakeUp: .poll
        case .lostZxidWakeUp: .zxid
        case .lostHerdWakeUp: .herd
        case .lostSessionWakeUp: .session
        case .lostLoginWakeUp: .login
        case .lostRepliesWakeUp: .replies
        case .lostReaderWakeUp: .reader
        case .lostThrottleWakeUp: .throttle
        case .lostPagesWakeUp: .pages
        case .lostLargeReadWakeUp: .largeRead
        case .lostScannerWakeUp: .scanner
        case .lostDeliveryWakeUp: .delivery
        case .lostCleanupWakeUp: .cleanup
        case .lostPriorityWakeUp: .priority
        case .lostBackoffWakeUp: .backoff
        case .lostWriteQueueWakeUp: .writeQueue
        case .lostMemoryWakeUp: .memory
        default: nil
        }
    }

    var needsTransactions: Bool {
        [
            .viewSeesNewData, .viewSeesNewChildren, .absenceUnchecked, .childrenUnchecked, .rangesUnchecked,
            .statsUnchecked, .predecessorAssumed, .lockAlwaysShared, .lockWritesUnfenced,
            .closureWritesUnfenced, .cancellationIgnored, .embeddedReadsUnbounded,
        ]
        .contains(self) || self == .lostPriorityWakeUp || lostTransactionWakeUp != nil
    }

    /// The faults that are needed to expose a bug in expiry; nil for other bugs.
    var sessionFaults: [SessionFaults.Kind]? {
        switch self {
        case .activityUnconfirmed: [.flapping]
        case .eventsUnconfirmed: [.mutedClient]
        case .expiryAfterPause: [.longPause, .transfers]
        case .deadlinesRestarted: [.transfers]
        case .backlogAsContact: [.frozenClient]
        case .readBeforeClock: [.longPause]
        case .ttlByWallClock: [.clockStep]
        default: nil
        }
    }

    var sessionPlan: SessionPlan {
        switch self {
        case .readBeforeClock: .recipes
        case .expiryAfterPause: .idle
        default: sessionFaults == nil ? .ordinary : .quiet
        }
    }

    /// Whether the bug is visible only in runs with membership changes.
    var needsChanges: Bool { self == .learnerVotes || self == .leaseUnnoted }

    /// Whether the bug alters a disk after a power failure.
    var forgets: Bool {
        switch self {
        case .forgottenLog, .staleDisk, .tailForgotten, .checkpointAhead: true
        default: false
        }
    }

    /// The faults that are needed to expose the bug.
    var needs: [Nemesis] {
        switch self {
        case .wipedKeepsName, .votesBeforeReadmission: [.wipe]
        case .holdIgnored: [.crash]
        case .positionIgnored: [.lostEnd]
        case .faultyAsNone: [.rot, .unreadable, .misdirect, .crash, .partition]
        case .tailForgotten, .checkpointAhead, .learnerVotes: [.crash, .partition]
        case .promiseForgotten: [.crash, .partition, .oneWay, .handOver, .disconnect]
        case .embeddedReadsUnbounded: [.partition]
        case .servedUnchecked, .holeAsNoOp, .snapshotUnverified: [.partition, .crash, .pause]
        default: []
        }
    }

    /// Where the search begins by default. Record the seed that `simulate --mutant` prints when it needs many runs.
    package var firstSeed: UInt64 {
        switch self {
        case .learnerVotes: 5_210
        case .promiseForgotten: 5_151
        case .leaseUnnoted: 5_132
        case .faultyAsNone: 5_084
        case .promiseWithoutEntries: 5_081
        case .rangesUnchecked: 5_050
        case .readBeforeClock: 5_049
        case .votesBeforeReadmission: 5_045
        case .readBeforeEvents: 5_038
        case .readIndexStale, .readIndexReused, .acceptedEarly: 5_036
        case .holdIgnored: 5_030
        case .lostCleanupWakeUp: 5_026
        case .staleSync: 5_024
        default: 5_021
        }
    }

    /// The number of consecutive seeds within which at least one must detect the bug.
    package var seedCountMax: Int {
        switch self {
        case .acceptedEarly, .unsyncedLog, .staleDisk, .forgottenLog, .readIndexStale,
            .attachUnseen, .wipedKeepsName, .tailForgotten, .positionIgnored, .checkpointAhead,
            .servedUnchecked, .holeAsNoOp, .readIndexReused, .activityUnconfirmed, .eventsUnconfirmed,
            .deadlinesRestarted, .backlogAsContact, .readBeforeClock, .ttlByWallClock, .holdIgnored:
            40
        case .snapshotUnverified, .faultyAsNone, .promiseForgotten, .promiseWithoutEntries, .learnerVotes,
            .leaseUnnoted, .votesBeforeReadmission, .readBeforeEvents, .expiryAfterPause:
            200
        default: lostWakeUp == nil ? 10 : 40
        }
    }
}
