import Consensus
import CoreTypes

/// Visits every state of a `ChangeScope` by driving the real `ConsensusReplica`.
///
/// As in `Explorer`, a sent message may arrive at any later time, many times or never. To make larger scopes feasible,
/// disk writes are instantaneous, no replica restarts, and the result of each step from each replica state is cached.
/// Time advances for all replicas together, but each learns of it through its own tick, at any later point or never.
struct ChangeExplorer {
    let scope: ChangeScope
    private(set) var stateCount = 0
    /// The violation found, with the steps that led to it.
    private(set) var violation: String?
    /// The number of states in which the holder has a valid lease.
    private(set) var leasedCount = 0
    /// The highest slot that a rival committed as the leader.
    private(set) var rivalThrough = Slot.none

    /// The state of one replica, and the actions that it has left.
    private struct Local: Hashable {
        var node: Node
        var mayCampaign: Bool
        var proposals: [ValueDescriptor]
        var requestCount: UInt64
        /// Every value that the replica has ever accepted. It stays empty in scopes with leases.
        var votes: Set<AcceptRecord> = []
    }

    private enum Step: Hashable {
        case deliver(Flight)
        case campaign, propose, ask
        case tick(period: Int)
        case learn([ChosenValue], from: ReplicaIdentity)
    }

    /// A global state. Replica states and steps are represented by their numbers in `locals` and `steps`.
    private struct State: Hashable {
        var locals: [Int]
        /// The deliverable messages of each receiver, in ascending order.
        var deliveries: [[Int]]
        var period = 0
    }

    private struct Outcome {
        var local: Int
        var sent: [(receiver: Int, step: Int)] = []
    }

    private var locals = Numbering<Local>()
    private var steps = Numbering<Step>()
    /// Cached outcomes. A key has the number of a replica state in its upper 32 bits, and the number of a step in its
    /// lower 32 bits.
    private var outcomes: [Int: Outcome] = [:]
    /// For each replica state, the step by which other replicas learn its chosen values.
    private var lessons: [Int: Int] = [:]
    /// For each period, the steps that a replica may take spontaneously.
    private var ownSteps: [[Int]] = []
    /// The 64-bit hashes of the visited states.
    private var seen: Set<Int> = []
    /// The hash of the votes of each replica state. Many states share the same votes, which are checked only once.
    private var voteHashes: [Int] = []
    private var checkedVotes: Set<Int> = []

    init(_ scope: ChangeScope) { self.scope = scope }

    /// Explores until every state is visited or a violation is found.
    mutating func run() {
        for period in 0...scope.periodCount {
            ownSteps.append([Step.campaign, .propose, .ask, .tick(period: period)].map { steps.number(of: $0) })
        }
        let first = scope.nodes.map { node in
            let number = node.replica.rawValue
            return self.number(
                of: Local(
                    node: node, mayCampaign: scope.rivals.contains(number), proposals: scope.proposals[number] ?? [],
                    requestCount: number == scope.holder ? scope.requestCount : 0))
        }
        visit(State(locals: first, deliveries: first.map { _ in [] }))
    }

    private mutating func visit(_ state: State) {
        guard seen.insert(state.hashValue).inserted else { return }
        stateCount += 1
        violation = checkSafety(state)
        guard violation == nil else { return }
        for index in state.locals.indices {
            var possible = state.deliveries[index] + ownSteps[state.period]
            if scope.learners.contains(UInt8(index + 1)) { possible += state.locals.compactMap { lessons[$0] } }
            for step in possible {
                guard let next = take(step, at: index, in: state) else { continue }
                visit(next)
                if let text = violation { return violation = "\(index + 1): \(steps.values[step])\n\(text)" }
            }
        }
        guard state.period < scope.periodCount else { return }
        var later = state
        later.period += 1
        visit(later)
        violation = violation.map { "time passes\n\($0)" }
    }

    // MARK: Steps

    /// Returns the state after a step, or nil if the step changes nothing.
    private mutating func take(_ step: Int, at index: Int, in state: State) -> State? {
        let outcome = outcomes[state.locals[index] << 32 | step] ?? workOut(step, from: state.locals[index])
        var (next, isChanged) = (state, outcome.local != state.locals[index])
        if isChanged {
            next.locals[index] = outcome.local
            next.deliveries[index].removeAll { isPast($0, at: outcome.local) }
        }
        for (receiver, step) in outcome.sent
        where !next.deliveries[receiver].contains(step) && !isPast(step, at: next.locals[receiver]) {
            next.deliveries[receiver].insert(step, at: next.deliveries[receiver].count { $0 < step })
            isChanged = true
        }
        return isChanged ? next : nil
    }

    private func isPast(_ step: Int, at local: Int) -> Bool {
        guard case .deliver(let flight) = steps.values[step] else { return false }
        return locals.values[local].node.core?.isPast(flight.message) == true
    }

    private mutating func workOut(_ step: Int, from start: Int) -> Outcome {
        var local = locals.values[start]
        carryOut(steps.values[step], at: &local)
        repeat {
            local.node.persist(.max)
            local.node.step(.flush)
        } while !local.node.pending.isEmpty
        var outcome = Outcome(local: number(of: local))
        for envelope in local.node.outbox {
            guard let core = local.node.core, let message = scope.explored(envelope, of: core) else { continue }
            let flight = Flight(sender: core.configuration.identity, receiver: envelope.receiver, message: message)
            outcome.sent.append((Int(envelope.receiver.rawValue) - 1, steps.number(of: .deliver(flight))))
        }
        if let core = local.node.core, core.isServing, core.promised.round > 1 {
            rivalThrough = max(rivalThrough, core.chosenThrough)
        }
        outcomes[start << 32 | step] = outcome
        return outcome
    }

    private func carryOut(_ step: Step, at local: inout Local) {
        switch step {
        case .deliver(let flight):
            if case .askLease = flight.message, local.node.core?.hasHadReadRound == true { return }
            local.node.step(.message(flight.message, from: flight.sender))
        case .campaign:
            guard local.mayCampaign, local.node.core?.mayVote == true else { return }
            local.mayCampaign = false
            local.node.step(.campaign)
        case .propose:
            guard let value = local.proposals.first, local.node.step(.propose(value)) != nil else { return }
            local.proposals.removeFirst()
        case .ask:
            guard local.requestCount > 0, local.node.core?.isLeaseDue == true else { return }
            local.node.step(.renewLease(ReadToken(rawValue: local.requestCount)))
            local.requestCount -= 1
        case .tick(let period):
            // Time matters only to leaders and lease holders. Skipping the others also gives a new leader the oldest
            // possible tick.
            guard local.node.core?.isLeader == true || local.requestCount > 0 else { return }
            local.node.step(.tick(scope.clock(of: local.node.replica, period: period)))
        case .learn(let values, let sender):
            for value in values.dropFirst(local.node.applied.count) {
                local.node.step(.message(.learn(value), from: sender))
            }
        }
    }

    private mutating func number(of local: Local) -> Int {
        var local = local
        local.node.forgetHistory()
        for case .accept(var accept) in local.node.disk.records.map(\.record) where scope.holder == nil {
            accept.source = accept.ballot
            local.votes.insert(accept)
        }
        local.node.disk.records = []
        local.node.core?.forgetBookkeeping()
        let (number, node) = (locals.number(of: local), local.node)
        if number == voteHashes.count { voteHashes.append(local.votes.hashValue) }
        guard lessons[number] == nil, !node.applied.isEmpty else { return number }
        let values = node.latest.sorted { $0.key < $1.key }.prefix(node.applied.count).map {
            ChosenValue(slot: $0.key, ballot: $0.value.ballot, value: $0.value.value, isLast: false)
        }
        lessons[number] = steps.number(of: .learn(values, from: node.configuration.identity))
        return number
    }

    // MARK: Checking

    private mutating func checkSafety(_ state: State) -> String? {
        var history: [ValueDescriptor] = []
        for local in state.locals {
            if let text = locals.values[local].node.violation { return text }
            let applied = locals.values[local].node.applied
            if zip(applied, history).contains(where: { $0 != $1 }) { return "a slot was applied with two values" }
            if applied.count > history.count { history = applied }
        }
        guard let holder = scope.holder else { return checkVotes(state, history) }
        let node = locals.values[state.locals[Int(holder) - 1]].node
        let tick = scope.clock(of: node.replica, period: state.period)
        if node.core?.leasedSlot(at: tick) != nil { leasedCount += 1 }
        return node.core?.brokenLease(at: tick, passed: Slot(rawValue: UInt64(history.count)), scope.mutant)
    }

    /// Checks the votes. A value is chosen when a quorum of its slot's voters has accepted it under one ballot, even if
    /// no replica knows that.
    private mutating func checkVotes(_ state: State, _ history: [ValueDescriptor]) -> String? {
        guard checkedVotes.insert((state.locals.map { voteHashes[$0] } + [history.hashValue]).hashValue).inserted else {
            return nil
        }
        let first = ScheduledMembership(firstSlot: 1, membership: .of(scope.voters))
        var schedule = MembersBySlot(memberships: [first], delaySlotCount: ChangeScope.delaySlotCount)
        for (number, value) in zip(UInt64(1)..., history) { schedule.note(value, in: Slot(rawValue: number)) }
        var voters: [AcceptRecord: Set<ReplicaIdentity>] = [:]
        for (number, local) in zip(UInt8(1)..., state.locals) {
            for vote in locals.values[local].votes { voters[vote, default: []].insert(identity(number)) }
        }
        var chosen: [UInt64: ValueDescriptor] = [:]
        for (vote, identities) in voters where schedule.isQuorum(identities, at: vote.slot) {
            if let other = chosen.updateValue(vote.value, forKey: vote.slot.rawValue), other != vote.value {
                return "slot \(vote.slot.rawValue) has two chosen values"
            }
        }
        return zip(UInt64(1)..., history).first { chosen[$0] != $1 }.map { "slot \($0.0) is applied and not chosen" }
    }
}

/// Assigns consecutive numbers to values in order of first appearance.
private struct Numbering<Value: Hashable> {
    private(set) var values: [Value] = []
    private var numbers: [Value: Int] = [:]

    mutating func number(of value: Value) -> Int {
        if let number = numbers[value] { return number }
        numbers[value] = values.count
        values.append(value)
        return values.count - 1
    }
}
