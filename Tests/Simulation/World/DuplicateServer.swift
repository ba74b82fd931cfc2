import Consensus
import CoreTypes
import ReplicaEngine

/// A second process that runs for a while with a server's ID and an empty directory.
///
/// While the original process is connected with all its peers, they must refuse the duplicate. Once they all know it as
/// a duplicate, it must never get the vote, even while the original is down. Before that, a peer that has lost its
/// connection to the original cannot tell the duplicate from a server whose disk was replaced, so the duplicate may
/// take over the vote. The cluster must stay safe with both processes running. After the duplicate has stopped, the
/// original must vote again by itself, on its intact directory or after losing it.
final class DuplicateServer {
    let original: SimulatedReplica
    private unowned let world: World
    /// The original's directory, if it had a vote when the duplicate was created.
    private let voter: ReplicaIdentity?
    /// Whether some peer has been without a connection to the original process at any time since the duplicate was
    /// created. Only then may a peer accept the duplicate.
    private var wasOriginalAway: Bool
    private var wasAccepted = false
    /// The duplicate's directory, once all servers know it as a duplicate and none has accepted it. Nil again after one
    /// of the original's peers has crashed, because it may not have saved that knowledge.
    private var barred: ReplicaIdentity?
    private var hasRestartedOriginal = false
    private(set) var isStopped = false

    /// Prepares a second process with the server ID of `original`. That process may take over the original's vote, so
    /// this returns nil if the cluster could not currently survive the loss of the original's data.
    init?(of original: SimulatedReplica) {
        let world = original.world
        guard world.duplicate == nil, original.commandVersionMax == world.commandVersionMax(ofRun: 2),
            world.reserveLoss(of: original)
        else { return nil }
        (self.original, self.world) = (original, world)
        voter = world.mostAdvancedEngine?.hasVoted(original.identity) == true ? original.identity : nil
        wasOriginalAway = world.replicas.contains {
            $0 !== original && $0.transport?.isConnected(with: original) != true
        }
        original.isWiped = true
    }

    func begin() {
        world.counters.duplicates += 1
        let headStart = world.generator.oneIn(3) ? restartOriginal() : 0
        world.spare.identity = original.identity
        world.spare.eraseDirectory()
        world.start(world.spare)
        world.schedule(.duplicateStops, after: headStart + 200_000 + world.generator.next() % 4_000_000)
    }

    /// Keeps the original down for long enough that a replacement could get its vote.
    ///
    /// - Returns: the microseconds until it starts again.
    private func restartOriginal() -> UInt64 {
        hasRestartedOriginal = true
        world.crash(original)
        let microseconds = 1_500_000 + world.generator.next() % 2_500_000
        world.schedule(.restart(original.place), after: microseconds)
        return microseconds
    }

    func noteDisconnection(of process: SimulatedReplica) {
        if process === original { wasOriginalAway = true }
    }

    /// Called when any process ends. That process loses its connection to the original server, so it may legitimately
    /// accept the duplicate after it restarts.
    func noteEnd(of process: SimulatedReplica) {
        wasOriginalAway = true
        if process.id != original.id { barred = nil }
    }

    func noteRefusal() {
        let directory = world.spare.identity
        guard !wasAccepted, world.replicas.allSatisfy({ $0.engine?.isDuplicate(directory) == true }) else { return }
        barred = directory
    }

    func noteConnection(of process: SimulatedReplica, at peer: SimulatedReplica) {
        guard process.isSpare else { return }
        wasAccepted = true
        if !wasOriginalAway {
            world.fail(
                .safety, "\(peer) drops its connection to the healthy \(original) for a duplicate with the same ID")
        }
    }

    /// Stops the duplicate process, but first restarts the original if the duplicate has only been refused. During a
    /// membership change as few as two servers may vote, so any step that destroys a voter's data is postponed until the
    /// change is complete.
    func end() {
        if let barred, world.mostAdvancedEngine?.hasVoted(barred) == true {
            return world.fail(.safety, "a refused duplicate has taken the vote of \(original)")
        }
        if barred != nil, !hasRestartedOriginal, world.phase == .safety {
            world.counters.duplicatesBarred += 1
            return world.schedule(.duplicateStops, after: restartOriginal() + 500_000)
        }
        let mustWait = world.options.isChanging && !world.isChangeComplete
        let isVoter = world.mostAdvancedEngine?.activeMemberships.contains {
            $0.voterIndex(of: world.spare.identity) != nil
        }
        if !mustWait || isVoter == false {
            isStopped = true
            world.endProcess(of: world.spare)
        }
        if mustWait { return world.schedule(.duplicateStops, after: 100_000) }
        world.duplicate = nil
        guard wasAccepted else { return }
        world.counters.duplicatesAccepted += 1
        original.contest = .open
        // If the original's directory has never voted, the peers may have taken that one for the duplicate. The operator
        // then erases it, as their refusal advises. Any other directory is sometimes lost as well.
        if original.identity != voter || world.generator.oneIn(3) { return world.erase(original) }
        if isVoter == true { world.counters.displacedDirectories += 1 }
    }
}
