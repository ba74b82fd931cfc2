/// A bug that the simulator injects at an interface that it controls: disk, store, link or gateway. The checkers must
/// detect each mutant within `seedCountMax` seeds. An undetected mutant reveals a gap in the simulator's coverage.
package enum Mutant: String, CaseIterable, Sendable {
    // MARK: Disk and store

    /// The log is never synced.
    case unsyncedLog
    /// A replica that lost its disk comes back empty, under its old identity, and votes.
    case forgottenLog
    /// A disk reverts to its state at an earlier start.
    case staleDisk
    /// A crash loses the last groups of a log, although they were acknowledged.
    case tailForgotten
    /// The store has a checkpoint of slots that the log does not have.
    case checkpointAhead
    /// An installed snapshot differs from the one that was sent.
    case snapshotUnverified
    /// A checkpoint omits a row.
    case tornCheckpoint
    /// Every replica considers itself the only voter.
    case splitBrain

    // MARK: Lost directories

    /// A replica that lost its directory keeps its old incarnation.
    case wipedKeepsName
    /// A wiped replica has a new incarnation, but votes as the old one until it is readmitted.
    case votesBeforeReadmission

    // MARK: Changing members

    /// A non-voter's acceptances are counted as those of voters.
    case learnerVotes
    /// A leader grants a lease but does not wait for its holder.
    case leaseUnnoted

    // MARK: Link

    /// An acceptor reports an acceptance before it is durable.
    case acceptedEarly
    /// A promise omits the accepted values.
    case promiseWithoutEntries
    /// A leader treats a value as chosen as soon as it proposes it.
    case chosenEarly
    /// A leader always returns slot 1 as the read index.
    case readIndexStale
    /// Two commands of one session are swapped on their way to the leader.
    case forwardSwapped
    /// A command is lost on its way to the leader, and the next one takes its sequence number.
    case forwardShifted
    /// A leader sends two different values for one slot.
    case valueChanged
    /// A fetch response has the value of another slot, as after an undetected misdirected write.
    case learnShifted
    /// A fetch response has corrupt bytes, as if no checksum had been verified.
    case servedUnchecked
    /// A fetch response reports a no-op for a slot that has a value.
    case holeAsNoOp
    /// A promise reports slots with corrupt records as empty.
    case faultyAsNone
    /// A replica accepts a ballot lower than the one it promised.
    case promiseForgotten
    /// A leader answers a read index request with the result of an earlier one.
    case readIndexReused

    // MARK: Gateway

    /// A sync does not wait.
    case staleSync
    /// A local read does not wait for the writes before it.
    case readBeforeWrites
    /// Some watch events arrive late.
    case eventLate
    /// Some watch events are lost.
    case eventLost
    /// Some watch events arrive twice.
    case eventTwice
    /// Some watches are not registered.
    case watchLost
    /// Watches are not set again on another replica.
    case watchesForgotten
    /// A replica serves a session before it has applied the session's attachment.
    case attachUnseen
    /// A write is submitted twice.
    case submitTwice
    /// The expected version is ignored.
    case versionIgnored
    /// An ephemeral znode is created as a persistent one.
    case ephemeralPersistent
    /// The reply to a write is also used for the next write.
    case answerTwice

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
        case .faultyAsNone: [.rot, .unreadable, .misdirect, .crash, .partition]
        case .tailForgotten, .checkpointAhead, .learnerVotes: [.crash, .partition]
        case .promiseForgotten: [.crash, .partition, .oneWay, .handOver, .disconnect]
        case .servedUnchecked, .holeAsNoOp, .snapshotUnverified: [.partition, .crash, .pause]
        default: []
        }
    }

    /// The number of consecutive seeds within which at least one must detect the bug.
    package var seedCountMax: Int {
        switch self {
        case .acceptedEarly, .unsyncedLog, .staleDisk, .forgottenLog, .readIndexStale,
            .attachUnseen, .wipedKeepsName, .votesBeforeReadmission, .tailForgotten, .checkpointAhead,
            .servedUnchecked, .holeAsNoOp, .readIndexReused:
            40
        case .snapshotUnverified, .faultyAsNone, .promiseForgotten, .promiseWithoutEntries, .learnerVotes,
            .leaseUnnoted:
            200
        default: 10
        }
    }
}
