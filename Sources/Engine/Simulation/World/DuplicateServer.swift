import Consensus
import CoreTypes
import ReplicaEngine

/// A second process that runs for a while with a voter's ID and an empty directory.
///
/// While the original process is connected with all its peers, they must refuse the duplicate. A peer that has lost its
/// connection to the original cannot tell the duplicate from a server whose disk was replaced, so the duplicate may
/// take over the original's vote. The cluster must stay safe with both processes running. If a peer accepted the
/// duplicate, the simulated operator erases the original's data directory after stopping the duplicate, as the
/// original's server log advises.
final class DuplicateServer {
    let original: SimulatedReplica
    private unowned let world: World
    /// Whether some peer has been without a connection to the original process at any time since the duplicate was
    /// created. Only then may a peer accept the duplicate.
    private var wasOriginalAway: Bool
    private var wasAccepted = false
    private(set) var isStopped = false

    /// Prepares a second process with the server ID of `original`. That process may take over the original's vote, so
    /// this returns nil if the cluster could not currently survive the loss of the original's data.
    init?(of original: SimulatedReplica) {
        let world = original.world
        guard world.duplicate == nil, original.commandVersionMax == world.commandVersionMax(ofRun: 2),
            world.reserveLoss(of: original)
        else { return nil }
        (self.original, self.world) = (original, world)
        wasOriginalAway = world.replicas.contains {
            $0 !== original && $0.transport?.isConnected(with: original) != true
        }
        original.isWiped = true
    }

    func begin() {
        world.counters.duplicates += 1
        world.spare.identity = original.identity
        world.spare.eraseDirectory()
        world.start(world.spare)
        world.schedule(.duplicateStops, after: 200_000 + world.generator.next() % 4_000_000)
    }

    func noteDisconnection(of process: SimulatedReplica) {
        if process === original { wasOriginalAway = true }
    }

    /// Called when any process ends. That process loses its connection to the original server, so it may legitimately
    /// accept the duplicate after it restarts.
    func noteProcessEnd() { wasOriginalAway = true }

    func noteConnection(of process: SimulatedReplica, at peer: SimulatedReplica) {
        guard process.isSpare else { return }
        wasAccepted = true
        if !wasOriginalAway {
            world.fail(
                .safety, "\(peer) drops its connection to the healthy \(original) for a duplicate with the same ID")
        }
    }

    /// Stops the duplicate process and, if a peer accepted it, erases the original's directory. During a membership
    /// change as few as two servers may vote, so any step that destroys a voter's data is postponed until the change is
    /// complete.
    func end() {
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
        world.erase(original)
    }
}
