import CoreTypes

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

    /// Nil if the cluster could not survive the loss of this vote now.
    init?(of original: SimulatedReplica) {
        let world = original.world
        guard world.duplicate == nil, original.commandVersionMax == world.commandVersionMax(ofLife: 2),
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
        if !wasOriginalAway { world.fail(.safety, "\(peer) drops the healthy \(original) for a process with its ID") }
    }

    func end() {
        // In the middle of a change as few as two servers may vote, and neither can be spared.
        if world.options.isChanging, !world.isChangeComplete { return world.schedule(.duplicateStops, after: 100_000) }
        world.duplicate = nil
        world.endProcess(of: world.spare)
        guard wasAccepted else { return }
        world.counters.duplicatesAccepted += 1
        world.erase(original)
    }
}
