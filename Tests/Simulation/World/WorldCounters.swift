import Gateway

/// Counts of the events in a run. The network has its own counters.
package struct WorldCounters: Hashable, Sendable {
    // MARK: Faults

    package var crashes = 0
    /// The number of crashes during a log write. The next two counters count crashes between a write and its completion
    /// notice, and crashes during startup.
    package var crashesInWrite = 0
    package var crashesBehindWrite = 0
    package var crashesInStart = 0
    package var blackouts = 0
    package var changesLost = 0
    package var changesKept = 0
    package var changesTorn = 0
    package var pauses = 0
    package var oneWays = 0
    package var drifts = 0
    package var jumps = 0
    package var slowDisks = 0
    package var handOvers = 0
    package var clientDisconnects = 0
    package var sessionFaults = 0
    package var wipes = 0
    package var wipesDenied = 0
    package var storesFailed = 0
    package var storesLost = 0
    package var duplicates = 0
    package var restoredClusters = 0
    package var standalonesGrown = 0
    package var flips = 0
    package var misdirectedWrites = 0
    package var unreadableBlocks = 0
    package var snapshotsDamaged = 0
    package var piecesTampered = 0
    package var fullDisks = 0
    package var diskFailures = 0
    package var segmentHeadersDamaged = 0
    /// Runs in which one replica was faulty throughout.
    package var ailingReplicas = 0
    package var longSteps = 0
    package var deferredSlots = 0
    package var directoriesReturned = 0
    package var damageDenied = 0
    package var tearsDenied = 0

    // MARK: What the engines did

    package var starts = 0
    package var replayedSlots = 0
    package var torn = 0
    /// The number of corrupt log regions found at startup. `damagedReads` counts the slots that were unreadable when
    /// needed.
    package var damagesFound = 0
    package var damagedReads = 0
    /// Promises that reported corrupt slots.
    package var faultyAnswers = 0
    /// The number of engines that stopped because of their disk. `startsWithoutRoom` counts the starts that failed
    /// because the disk was full.
    package var stops = 0
    package var startsWithoutRoom = 0
    package var refusedStarts = 0
    /// Snapshot installations that were restarted because of corrupt pieces or a disk error.
    package var failedInstallations = 0
    package var slotsRepaired = 0
    package var leaderChanges = 0
    /// The number of starts from a data directory in which the simulated upgrade's fictitious next command version was
    /// already active.
    package var startsUpgraded = 0
    /// New leaders that re-proposed values from an earlier leader.
    package var inheritedSuffixes = 0
    package var gapsRefused = 0
    package var repeatsSkipped = 0
    package var segmentsCreated = 0
    package var segmentsRecycled = 0
    package var checkpoints = 0
    package var digestsAgreed = 0
    package var snapshots = 0
    package var installations = 0
    /// Snapshot installations that were interrupted because the process ended.
    package var installationsCut = 0
    package var readmissions = 0
    package var storesRebuilt = 0
    package var duplicatesRefused = 0
    package var duplicatesAccepted = 0
    package var duplicatesBarred = 0
    package var displacedDirectories = 0
    package var oldImagesRefused = 0
    package var quorumTrials = 0
    package var slots = 0

    // MARK: Clients

    package var sessionsOpened = 0
    package var sessionsMoved = 0
    package var sessionsRefused = 0
    package var sessionsClosed = 0
    package var sessionsExpired = 0
    package var writesAnswered = 0
    package var readsAnswered = 0
    package var syncedReadsAnswered = 0
    package var unanswered = 0
    package var refusals = 0
    package var events = 0
    package var feedTransactions = 0
    package var compactions = 0
    package var cutOffs = 0
    package var locksTaken = 0
    package var withheldMessages = 0
    package var aclRefusals = 0
    package var quotaRefusals = 0
    package var ttlZnodes = 0
    package var pipelinedCommits = 0
    package var failedCommits = 0
    package var oldViewReads = 0
    package var scans = 0
    package var readOnlyReads = 0
    package var wireViewReads = 0
    package var wireFeedPages = 0
    var waits: [Wait: Int] = [:]

    private subscript(wait wait: Wait) -> Int {
        get { waits[wait] ?? 0 }
        set { waits[wait] = newValue }
    }

    // MARK: Reconfiguration

    package var changesAsked = 0
    package var votersChanged = 0
    package var leasedReads = 0

    package init() {}

    /// Adds the counters of another run.
    package mutating func add(_ other: WorldCounters) {
        for (path, _) in Self.rows { self[keyPath: path] += other[keyPath: path] }
    }

    private static var rows: [(WritableKeyPath<WorldCounters, Int>, String)] {
        [
            (\.crashes, "crashes"), (\.crashesInWrite, "in a write"), (\.crashesBehindWrite, "behind a write"),
            (\.crashesInStart, "in a start"), (\.blackouts, "blackouts"), (\.changesLost, "unsynced changes lost"),
            (\.changesKept, "kept"), (\.changesTorn, "torn"), (\.pauses, "pauses"), (\.oneWays, "one-way partitions"),
            (\.drifts, "clock drifts"), (\.jumps, "clock jumps"), (\.slowDisks, "slow disks"),
            (\.handOvers, "hand-overs"), (\.clientDisconnects, "client disconnects"),
            (\.wipes, "directories lost"), (\.wipesDenied, "not lost, for a copy must be left"),
            (\.storesFailed, "stores failed"), (\.storesLost, "stores lost"),
            (\.storesRebuilt, "stores rebuilt from a snapshot"), (\.duplicates, "duplicate servers"),
            (\.duplicatesRefused, "duplicate connections refused"), (\.duplicatesAccepted, "duplicates accepted"),
            (\.duplicatesBarred, "restarts beside a refused duplicate"),
            (\.displacedDirectories, "intact directories displaced"),
            (\.restoredClusters, "clusters restored at slot 2^40"), (\.standalonesGrown, "standalone servers grown"),
            (\.oldImagesRefused, "old disk images refused"), (\.aclRefusals, "ACL refusals"),
            (\.quotaRefusals, "quota refusals"), (\.ttlZnodes, "TTL znodes"),
            (\.pipelinedCommits, "pipelined commits"), (\.failedCommits, "failed commits"),
            (\.oldViewReads, "reads of old views"), (\.scans, "large reads"),
            (\.quorumTrials, "bare quorums that served"),
            (\.flips, "flipped bits in logs"), (\.misdirectedWrites, "misdirected writes"),
            (\.unreadableBlocks, "unreadable blocks"), (\.snapshotsDamaged, "damaged snapshots"),
            (\.piecesTampered, "tampered pieces"), (\.failedInstallations, "pieces or snapshots refused"),
            (\.fullDisks, "full disks"), (\.startsWithoutRoom, "starts without room"),
            (\.refusedStarts, "starts refused for a block"), (\.diskFailures, "failing disks"),
            (\.stops, "engines stopped"), (\.ailingReplicas, "replicas bad for a whole run"),
            (\.longSteps, "slots that took long"), (\.deferredSlots, "slots applied during a large write"),
            (\.directoriesReturned, "lost directories that came back"),
            (\.segmentHeadersDamaged, "damaged segment headers"),
            (\.damageDenied, "damage denied"), (\.tearsDenied, "tears denied"),
            (\.damagesFound, "damaged places found"), (\.damagedReads, "slots unreadable when needed"),
            (\.faultyAnswers, "faulty answers"), (\.slotsRepaired, "slots repaired"),
            (\.readmissions, "wiped replica readmitted"), (\.starts, "starts"), (\.replayedSlots, "slots replayed"),
            (\.torn, "torn groups cut"), (\.leaderChanges, "leader changes"),
            (\.startsUpgraded, "starts behind an upgrade"),
            (\.inheritedSuffixes, "with an inherited suffix"),
            (\.gapsRefused, "gaps refused"), (\.repeatsSkipped, "repeats skipped"),
            (\.segmentsCreated, "segments created"), (\.segmentsRecycled, "segments recycled"),
            (\.checkpoints, "checkpoints"), (\.digestsAgreed, "digests agreed"), (\.slots, "slots"),
            (\.snapshots, "snapshots"), (\.installations, "snapshots installed"),
            (\.installationsCut, "installations cut"), (\.compactions, "compactions"),
            (\.sessionsOpened, "sessions opened"), (\.sessionsMoved, "attached again"),
            (\.sessionsRefused, "refused"), (\.sessionsClosed, "closed"), (\.sessionsExpired, "expired"),
            (\.writesAnswered, "writes answered"), (\.readsAnswered, "reads answered"),
            (\.syncedReadsAnswered, "synced reads answered"), (\.unanswered, "unanswered"),
            (\.refusals, "refused requests"), (\.events, "watch events"), (\.cutOffs, "connections cut off"),
            (\.withheldMessages, "messages that waited for a confirmation"),
            (\.locksTaken, "locks taken"), (\.sessionFaults, "faults as long as a session timeout"),
            (\.feedTransactions, "transactions in the change feed"),
            (\.changesAsked, "changes of servers asked for"), (\.votersChanged, "changes of voters"),
            (\.leasedReads, "reads by a lease"), (\.readOnlyReads, "reads in read-only mode"),
            (\.wireViewReads, "view reads through the gateway"), (\.wireFeedPages, "feed pages through the gateway"),
        ] + Wait.allCases.map { (\.[wait: $0], "waits: \($0.rawValue)") }
    }

    /// The names of the counters that are still zero although their events could have occurred with these options. They
    /// point to behavior that the simulation did not exercise.
    package func missing(isChanging: Bool, runsTransactions: Bool = false) -> [String] {
        let impossible: [WritableKeyPath<WorldCounters, Int>] =
            isChanging ? [\.directoriesReturned, \.startsUpgraded] : [\.changesAsked, \.votersChanged, \.leasedReads]
        var optional = impossible + [\.refusedStarts, \.standalonesGrown]
        if !runsTransactions {
            optional += [\.pipelinedCommits, \.failedCommits, \.oldViewReads, \.wireViewReads, \.[wait: .priority]]
        }
        return Self.rows.filter { self[keyPath: $0.0] == 0 && !optional.contains($0.0) }.map(\.1)
    }

    /// The counters with their names, in output order.
    package var named: [(name: String, count: Int)] { Self.rows.map { ($0.1, self[keyPath: $0.0]) } }
}
