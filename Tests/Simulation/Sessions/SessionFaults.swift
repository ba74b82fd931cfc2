import CoreTypes
import ReplicaEngine

/// Faults on the time scale of a session timeout. One follows another throughout the safety phase.
final class SessionFaults {
    enum Kind: CaseIterable {
        /// A replica, usually the leader, is paused for up to three session timeouts.
        case longPause
        /// A replica is cut off from its peers for as long. Its clients still reach it.
        case longPartition
        /// A replica's links fail and work in turns.
        case flapping
        /// The leader transfers leadership about twice a second.
        case transfers
        /// A client stops without closing its connection.
        case frozenClient
        /// A client's messages are lost, while it still receives the server's.
        case mutedClient
        /// The wall clocks of all replicas step by up to a year.
        case clockStep
    }

    private unowned let world: World
    private var generator: SplitMix64
    /// The fault that repeats until its end.
    private var series: (kind: Kind, replica: SimulatedReplica, end: SimulatedTime)?

    /// Whether a flapping replica still receives its peers' messages, and so does not notice the outages.
    private var losesOnlyOutput = false

    init(_ world: World) {
        self.world = world
        generator = SplitMix64(seed: world.options.seed ^ 0xFA17)
    }

    private var timeout: UInt64 { world.timeoutMicroseconds }

    func act() {
        guard world.phase == .safety else { return }
        if let series, world.now >= series.end { self.series = nil }
        let wait = series.map { repeatFault($0.kind, at: $0.replica) } ?? begin()
        world.service?.noteFaults()
        world.schedule(.sessionFault, after: wait)
    }

    /// - Returns: the time until the next action.
    private func begin() -> UInt64 {
        var kinds = world.options.mutant?.sessionFaults ?? Kind.allCases
        if world.replicas.count == 1 { kinds.removeAll { [.longPartition, .flapping, .transfers].contains($0) } }
        guard !kinds.isEmpty else { return timeout }
        let kind = kinds[generator.index(kinds.count)]
        let drawn = world.replicas[generator.index(world.replicas.count)]
        let duration = timeout / 2 + generator.next() % (timeout * 5 / 2)
        world.logEvent("fault \(kind) for \(duration) us")
        world.counters.sessionFaults += 1
        switch kind {
        case .longPause: world.pause(generator.oneIn(4) ? drawn : world.leader ?? drawn, microseconds: duration)
        case .longPartition: isolate(drawn, microseconds: duration)
        case .flapping, .transfers:
            series = (kind, drawn, world.now.adding(microseconds: 2 * timeout + duration))
            losesOnlyOutput = generator.oneIn(2)
            if kind == .transfers { world.freeze(generator.index(world.clients.count)) }
            return 1
        case .frozenClient: world.freeze(generator.index(world.clients.count))
        case .mutedClient:
            world.clients[generator.index(world.clients.count)].connection.map {
                world.links[$0].socket.isMuted = true
            }
            return generator.around(timeout / 4)
        case .clockStep:
            let most: UInt64 = [3_000_000, 3_600_000_000, 31_536_000_000_000][generator.index(3)]
            let step = Int64(generator.next() % (2 * most)) - Int64(most)
            for replica in world.processes { replica.clock.jump(microseconds: step) }
            return generator.around(timeout / 4)
        }
        return duration + generator.around(timeout / 2)
    }

    private func repeatFault(_ kind: Kind, at replica: SimulatedReplica) -> UInt64 {
        guard kind == .transfers else {
            // Each outage is too short to make the replica stale, but it can swallow the report of a ping.
            let outage = timeout / 8 + generator.next() % (timeout / 8)
            if losesOnlyOutput {
                for peer in world.replicas where peer !== replica {
                    world.network.setBlocked(true, from: replica.id, to: peer.id)
                }
                world.schedule(.partitionEnds, after: outage)
            } else {
                isolate(replica, microseconds: outage)
            }
            return outage + 50_000 + generator.next() % 100_000
        }
        if let leader = world.leader, !leader.isPaused { world.transferLeadership(from: leader) }
        return 300_000 + generator.next() % 400_000
    }

    private func isolate(_ replica: SimulatedReplica, microseconds: UInt64) {
        world.network.partition([replica.id])
        world.schedule(.partitionEnds, after: microseconds)
    }
}
