import Consensus
import CoreTypes
import ReplicaEngine

/// A second process that runs for a while with a voter's ID and an empty directory.
///
/// While the original is connected with all its peers, they must refuse the duplicate. A peer that has lost the original cannot
/// tell the duplicate from a replaced disk, so the vote may move; the cluster must stay safe with both running. When the operator
/// then stops the duplicate, the original gets an empty directory, as its log advises.
final class DuplicateServer {
    let original: SimulatedReplica
    private unowned let world: World
    /// Some peer was not connected with the original.
    private var wasOriginalAway: Bool
    private var wasAccepted = false
    private(set) var isStopped = false

    /// Nil if the cluster could not survive the loss of this vote now.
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

    /// A process that ends loses its connection with the original.
    func noteProcessEnd() { wasOriginalAway = true }

    func noteConnection(of process: SimulatedReplica, at peer: SimulatedReplica) {
        guard process.isSpare else { return }
        wasAccepted = true
        if !wasOriginalAway {
            world.fail(
                .safety, "\(peer) drops its connection to the healthy \(original) for a duplicate with the same ID")
        }
    }

    /// In the middle of a change as few as two servers may vote. The operator then waits before destroying a vote.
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
