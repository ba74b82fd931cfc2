import Consensus
import CoreTypes

/// The clock of one replica.
struct DriftingClock {
    var microseconds: UInt64 = 1_000
    /// The microseconds that this clock advances per true millisecond.
    var rate: UInt64 = 1_000
    /// Until this true time, the replica receives every input except ticks.
    var staleUntil = Tick(rawValue: 0)

    var tick: Tick { Tick(rawValue: microseconds / 1_000) }
}

/// Leases, and the clocks that they depend on.
extension Simulation {
    /// Advances the clocks by one true millisecond. With leases, most clocks run at the slowest or fastest allowed
    /// rate.
    mutating func moveClocks() {
        for index in clocks.indices { clocks[index].microseconds += clocks[index].rate }
        guard options.leaseMilliseconds > 0 else { return }
        let index = Int(draw(UInt64(clocks.count)))
        let excess: UInt64 = mutant == .fastClock ? 600 : 250
        if isTime(100) { clocks[index].rate = 1_000 + (draw(4) == 0 ? draw(excess) : draw(2) * excess) }
        if isLossy, isTime(options.stalePeriod) { clocks[index].staleUntil = now.adding(milliseconds: draw(400)) }
    }

    mutating func tick(_ index: Int) {
        guard now >= clocks[index].staleUntil else { return }
        nodes[index].step(.tick(clocks[index].tick))
        checkLease(index)
    }

    mutating func renewLease(_ index: Int) {
        readNumber += 1
        nodes[index].step(.renewLease(ReadToken(rawValue: readNumber)))
    }

    /// Checks that no replica has committed a later slot than a valid lease returns. The passage of time can only end
    /// leases. So it suffices to check each state that a replica went through, and to check the other replicas whenever
    /// it is the first to commit a slot.
    mutating func checkLease(_ index: Int) {
        guard let states = nodes[index].states, !states.isEmpty else { return }
        nodes[index].states = []
        for core in states {
            let isFirst = core.chosenThrough > passedThrough
            if isFirst { passedThrough = core.chosenThrough }
            checkLease(of: core, index)
            for other in nodes.indices where isFirst && other != index {
                if let core = nodes[other].core { checkLease(of: core, other) }
            }
        }
    }

    private mutating func checkLease(of core: ConsensusReplica, _ index: Int) {
        let tick = clocks[index].tick
        if core.leasedSlot(at: tick) != nil { counts.leasesChecked += 1 }
        if let text = core.brokenLease(at: tick, passed: passedThrough, mutant) { checker.fail(text) }
    }
}
