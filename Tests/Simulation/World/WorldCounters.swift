import Gateway

/// Counts of the events in a run. The network has its own counters.
@dynamicMemberLookup
package struct WorldCounters: Hashable, Sendable {
    /// Declares each counter with its unique name, in output order.
    package final class Names: Sendable {
        package let crashes = "crashes"
        /// The number of crashes during a log write. The next two counters count crashes between a write and its
        /// completion notice, and crashes during startup.
        package let crashesInWrite = "in a write"
        package let crashesBehindWrite = "behind a write"
        package let crashesInStart = "in a start"
        package let blackouts = "blackouts"
        package let changesLost = "unsynced changes lost"
        package let changesKept = "kept"
        package let changesTorn = "torn"
        package let pauses = "pauses"
        package let oneWays = "one-way partitions"
        package let drifts = "clock drifts"
        package let jumps = "clock jumps"
        package let slowDisks = "slow disks"
        package let handOvers = "hand-overs"
        package let clientDisconnects = "client disconnects"
        package let wipes = "directories lost"
        package let wipesDenied = "not lost, for a copy must be left"
        package let storesFailed = "stores failed"
        package let storesLost = "stores lost"
        package let storesRebuilt = "stores rebuilt from a snapshot"
        package let duplicates = "duplicate servers"
        package let duplicatesRefused = "duplicate connections refused"
        package let duplicatesAccepted = "duplicates accepted"
        package let duplicatesBarred = "restarts beside a refused duplicate"
        package let displacedDirectories = "intact directories displaced"
        package let restoredClusters = "clusters restored at slot 2^40"
        package let standalonesGrown = "standalone servers grown"
        package let oldImagesRefused = "old disk images refused"
        package let aclRefusals = "ACL refusals"
        package let quotaRefusals = "quota refusals"
        package let ttlZnodes = "TTL znodes"
        package let pipelinedCommits = "pipelined commits"
        package let failedCommits = "failed commits"
        package let oldViewReads = "reads of old views"
        package let scans = "large reads"
        package let quorumTrials = "bare quorums that served"
        package let flips = "flipped bits in logs"
        package let misdirectedWrites = "misdirected writes"
        package let unreadableBlocks = "unreadable blocks"
        package let endsLost = "ends of logs lost"
        package let lostEndsRefused = "starts refused for a lost end"
        package let lostEndsFound = "members started after a lost end"
        package let positionsLost = "durable positions damaged"
        package let snapshotsDamaged = "damaged snapshots"
        package let piecesTampered = "tampered pieces"
        /// Snapshot installations that were restarted because of corrupt pieces or a disk error.
        package let failedInstallations = "pieces or snapshots refused"
        package let fullDisks = "full disks"
        package let startsWithoutRoom = "starts without room"
        package let refusedStarts = "starts refused for a block"
        package let diskFailures = "failing disks"
        /// The number of engines that stopped because of their disk. `startsWithoutRoom` counts the starts that failed
        /// because the disk was full.
        package let stops = "engines stopped"
        /// Runs in which one replica was faulty throughout.
        package let ailingReplicas = "replicas bad for a whole run"
        package let longSteps = "slots that took long"
        package let deferredSlots = "slots applied during a large write"
        package let directoriesReturned = "lost directories that came back"
        package let segmentHeadersDamaged = "damaged segment headers"
        package let damageDenied = "damage denied"
        package let tearsDenied = "tears denied"
        /// The number of corrupt log regions found at startup. `damagedReads` counts the slots that were unreadable
        /// when needed.
        package let damagesFound = "damaged places found"
        package let damagedReads = "slots unreadable when needed"
        /// Promises that reported corrupt slots.
        package let faultyAnswers = "faulty answers"
        package let slotsRepaired = "slots repaired"
        package let readmissions = "wiped replica readmitted"
        package let starts = "starts"
        package let replayedSlots = "slots replayed"
        package let torn = "torn groups cut"
        package let leaderChanges = "leader changes"
        /// The number of starts from a data directory in which the simulated upgrade's fictitious next command version
        /// was already active.
        package let startsUpgraded = "starts behind an upgrade"
        package let heldRollbacks = "rollbacks of a held upgrade"
        package let upgradesFinalized = "upgrades finalized"
        /// New leaders that re-proposed values from an earlier leader.
        package let inheritedSuffixes = "with an inherited suffix"
        package let gapsRefused = "gaps refused"
        package let repeatsSkipped = "repeats skipped"
        package let overlappingGroups = "overlapping groups"
        package let segmentsCreated = "segments created"
        package let segmentsRecycled = "segments recycled"
        package let checkpoints = "checkpoints"
        package let digestsAgreed = "digests agreed"
        package let slots = "slots"
        package let snapshots = "snapshots"
        package let installations = "snapshots installed"
        /// Snapshot installations that were interrupted because the process ended.
        package let installationsCut = "installations cut"
        package let compactions = "compactions"
        package let sessionsOpened = "sessions opened"
        package let sessionsMoved = "attached again"
        package let sessionsRefused = "refused"
        package let sessionsClosed = "closed"
        package let sessionsExpired = "expired"
        package let writesAnswered = "writes answered"
        package let readsAnswered = "reads answered"
        package let syncedReadsAnswered = "synced reads answered"
        package let unanswered = "unanswered"
        package let refusals = "refused requests"
        package let events = "watch events"
        package let cutOffs = "connections cut off"
        package let withheldMessages = "messages that waited for a confirmation"
        package let locksTaken = "locks taken"
        package let sessionFaults = "faults as long as a session timeout"
        package let feedTransactions = "transactions in the change feed"
        package let changesAsked = "changes of servers asked for"
        package let votersChanged = "changes of voters"
        package let leasedReads = "reads by a lease"
        package let readOnlyReads = "reads in read-only mode"
        package let wireViewReads = "view reads through the gateway"
        package let libraryLocks = "locks of the library"
        package let claimedJobs = "jobs claimed"
        package let wireFeedPages = "feed pages through the gateway"
    }

    private static let names = Names()
    /// The nonzero counters by name.
    private var counts: [String: Int] = [:]
    var waits: [Wait: Int] = [:]

    package init() {}

    package subscript(dynamicMember counter: KeyPath<Names, String>) -> Int {
        get { counts[Self.names[keyPath: counter]] ?? 0 }
        set { counts[Self.names[keyPath: counter]] = newValue == 0 ? nil : newValue }
    }

    /// Adds the counters of another run.
    package mutating func add(_ other: WorldCounters) {
        counts.merge(other.counts, uniquingKeysWith: +)
        waits.merge(other.waits, uniquingKeysWith: +)
    }

    /// The names of the counters that are still zero although their events could have occurred with these options. They
    /// point to behavior that the simulation did not exercise.
    package func missing(isChanging: Bool, runsTransactions: Bool = false) -> [String] {
        let impossible: [KeyPath<Names, String>] =
            isChanging
            ? [\.directoriesReturned, \.startsUpgraded, \.heldRollbacks, \.upgradesFinalized]
            : [\.changesAsked, \.votersChanged, \.leasedReads]
        var optional = impossible + [\.refusedStarts, \.standalonesGrown]
        if !runsTransactions {
            optional += [
                \.pipelinedCommits, \.failedCommits, \.oldViewReads, \.wireViewReads, \.libraryLocks, \.claimedJobs,
            ]
        }
        let excused = optional.map { Self.names[keyPath: $0] } + (runsTransactions ? [] : [Self.name(of: .priority)])
        return named.filter { $0.count == 0 && !excused.contains($0.name) }.map(\.name)
    }

    /// The counters with their names, in output order.
    package var named: [(name: String, count: Int)] {
        let names = Mirror(reflecting: Self.names).children.compactMap { $0.value as? String }
        return names.map { ($0, counts[$0] ?? 0) } + Wait.allCases.map { (Self.name(of: $0), waits[$0] ?? 0) }
    }

    private static func name(of wait: Wait) -> String { "waits: \(wait.rawValue)" }
}
