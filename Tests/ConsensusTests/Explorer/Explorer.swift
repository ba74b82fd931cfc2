import CoreTypes

@testable import Consensus

/// Bounds of an exhaustive exploration.
struct ExplorerScope {
    var replicaCount = 3
    /// The replicas that may campaign, once for each time that they are listed.
    var campaigns: [UInt8] = [1, 2]
    /// The total number of values proposed.
    var proposals = 2
    /// The replicas that may crash and restart, once for each time that they are listed. Records that are not durable
    /// are lost.
    var crashes: [UInt8] = []
    /// If true, disk writes are separate steps that interleave with the others. If false, every record is durable
    /// immediately.
    var hasSlowDisk = true
    /// Whether to deliver fetches and their responses, in addition to phase 1, phase 2 and announcements.
    var hasCatchUp = false
    /// Whether replicas learn from shared votes. Replica 2 is the origin of every value.
    var sharesVotes = false
    /// If true, replica 1 leads from the start, and only its rivals campaign.
    var startsWithLeader = false
    /// If false, no acknowledgement reaches a leader, so that only shared votes can make a slot known.
    var hasAcknowledgements = true
    /// The exploration stops after this many states.
    var stateCountMax = 2_000_000
    var mutant: Mutant?
    var valueCountPerLeader = 1
}

/// Visits every state that a small cluster can reach by driving the real `ConsensusReplica`.
///
/// The network is a set of messages, as in Lamport's specification of Paxos. A sent message can be received at any
/// later time, in any order, many times or never. Loss, duplication, delay and reordering therefore need no steps of
/// their own.
struct Explorer {
    let scope: ExplorerScope
    private(set) var stateCount = 0
    private(set) var stepCount = 0
    private(set) var violation: String?
    /// The steps that led to the violation.
    private(set) var trace: [String] = []
    /// The numbers of states in which a slot was chosen, a second ballot was led, and a value was inherited.
    private(set) var chosenCount = 0
    private(set) var secondLeaderCount = 0
    private(set) var inheritedCount = 0
    /// The number of states in which a replica had learned a slot before its leader.
    private(set) var earlyCount = 0
    private(set) var isComplete = false

    private struct State {
        var nodes: [Node]
        /// The sent messages. Their order is not part of the state.
        var flights: [Flight] = []
        var campaigns: [UInt8]
        var crashes: [UInt8]
        var proposals: Int
        /// The hash of each node, and an order-independent hash of the messages, so that a step rehashes only one node.
        var nodeHashes: [Int] = []
        var flightHash = 0

        mutating func send(_ flight: Flight) {
            if flights.contains(flight) { return }
            flights.append(flight)
            flightHash &+= flight.hashValue
        }

        /// The 64-bit hash that represents the state in the visited set.
        var fingerprint: Int {
            var hasher = Hasher()
            hasher.combine(nodeHashes)
            hasher.combine(flightHash)
            hasher.combine(campaigns)
            hasher.combine(crashes)
            hasher.combine(proposals)
            return hasher.finalize()
        }
    }

    private enum Step {
        case deliver(Flight)
        case persist(Int)
        case propose(Int)
        case campaign(Int)
        case crash(Int)
    }

    private struct Frame {
        var state: State
        var steps: [Step]
        /// The step that led here.
        var step: Step?
    }

    init(_ scope: ExplorerScope) { self.scope = scope }

    /// Explores depth first until every state is visited, a violation is found, or the bound is reached.
    mutating func run() {
        var stack = [Frame(state: initial, steps: [], step: nil)]
        var seen: Set<Int> = [stack[0].state.fingerprint]
        stack[0].steps = steps(from: stack[0].state)
        stateCount = 1
        while let top = stack.last {
            guard let step = top.steps.last else {
                stack.removeLast()
                continue
            }
            stack[stack.count - 1].steps.removeLast()
            var state = top.state
            take(step, in: &state)
            stepCount += 1
            guard seen.insert(state.fingerprint).inserted else { continue }
            stateCount += 1
            if let text = checkSafety(state) {
                violation = text
                trace = stack.compactMap(\.step).map { "\($0)" } + ["\(step)"]
                return
            }
            if stateCount >= scope.stateCountMax { return }
            stack.append(Frame(state: state, steps: steps(from: state), step: step))
        }
        isComplete = true
    }

    /// Takes repeated random walks from the initial state. They find bugs sooner than an exhaustive search, but prove
    /// nothing.
    mutating func walk(seed: UInt64, walkCount: Int, length: Int) {
        var generator = SplitMix64(seed: seed)
        for _ in 0..<walkCount {
            var state = initial
            var walked: [Step] = []
            for _ in 0..<length {
                guard let step = steps(from: state).randomElement(using: &generator) else { break }
                take(step, in: &state)
                walked.append(step)
                stepCount += 1
                if let text = checkSafety(state) {
                    violation = text
                    trace = walked.map { "\($0)" }
                    return
                }
            }
        }
    }

    private var initial: State {
        let members = (1...scope.replicaCount).map { Member(identity: identity(UInt8($0)), isVoter: true) }
        let schedule = Membership(members).map { [ScheduledMembership(firstSlot: 1, membership: $0)] } ?? []
        var state = State(
            nodes: members.map { Node(configuration($0.identity), memberships: schedule, mutant: scope.mutant) },
            campaigns: scope.campaigns, crashes: scope.crashes, proposals: scope.proposals)
        for index in state.nodes.indices {
            state.nodeHashes.append(0)
            state.nodes[index].sharesVotes = scope.sharesVotes
            state.nodes[index].start(at: Tick(rawValue: 1))
            introduce(index, in: &state)
            settle(index, in: &state)
        }
        if scope.startsWithLeader { elect(&state) }
        return state
    }

    private func elect(_ state: inout State) {
        state.campaigns.insert(1, at: 0)
        take(.campaign(0), in: &state)
        take(.persist(0), in: &state)
        while let flight = state.flights.popLast() {
            take(.deliver(flight), in: &state)
            take(.persist(Int(flight.receiver.rawValue) - 1), in: &state)
        }
    }

    private func configuration(_ identity: ReplicaIdentity) -> Configuration {
        var configuration = Configuration(identity: identity, seed: 1)
        configuration.electionJitterMilliseconds = 0
        configuration.disconnectJitterMilliseconds = 0
        configuration.membershipDelaySlotCount = 2
        configuration.windowSlotCountMax = 2
        return configuration
    }

    // MARK: Steps

    /// The possible next steps. The last is tried first, so messages are delivered before further faults occur. That
    /// finds bugs with long histories early.
    private func steps(from state: State) -> [Step] {
        var steps: [Step] = []
        for index in state.nodes.indices {
            let node = state.nodes[index]
            guard node.isUp else { continue }
            if state.crashes.contains(node.replica.rawValue) { steps.append(.crash(index)) }
            if state.campaigns.contains(node.replica.rawValue) { steps.append(.campaign(index)) }
            if state.proposals > 0, node.core?.isServing == true { steps.append(.propose(index)) }
            if !node.pending.isEmpty { steps.append(.persist(index)) }
        }
        for flight in state.flights {
            let index = Int(flight.receiver.rawValue) - 1
            if state.nodes[index].isUp { steps.append(.deliver(flight)) }
        }
        return steps
    }

    private func take(_ step: Step, in state: inout State) {
        let index: Int
        switch step {
        case .deliver(let flight):
            index = Int(flight.receiver.rawValue) - 1
            state.nodes[index].step(.message(flight.message, from: flight.sender))
        case .persist(let node):
            index = node
            state.nodes[index].persist(1)
        case .propose(let node):
            index = node
            // Make the value unique through the proposer's ID and the number of proposals left.
            let number = UInt64(state.nodes[index].replica.rawValue) * 100 + UInt64(state.proposals)
            if state.nodes[index].step(.propose(.number(number))) != nil { state.proposals -= 1 }
        case .campaign(let node):
            index = node
            if let place = state.campaigns.firstIndex(of: state.nodes[index].replica.rawValue) {
                state.campaigns.remove(at: place)
            }
            state.nodes[index].step(.campaign)
        case .crash(let node):
            index = node
            if let place = state.crashes.firstIndex(of: state.nodes[index].replica.rawValue) {
                state.crashes.remove(at: place)
            }
            state.nodes[index].crash()
            state.nodes[index].start(at: Tick(rawValue: 1))
            introduce(index, in: &state)
        }
        settle(index, in: &state)
    }

    /// Tells a replica every peer's incarnation, with a message that has no other effect. Whether it knows them is
    /// irrelevant here, and would double the number of states.
    private func introduce(_ index: Int, in state: inout State) {
        let nothing = Message.readIndexReply(
            token: ReadToken(rawValue: 0), ballot: Ballot(round: 1, replica: ReplicaID(rawValue: 1)), slot: nil)
        for node in state.nodes where node.replica != state.nodes[index].replica {
            state.nodes[index].step(.message(nothing, from: node.configuration.identity))
        }
    }

    /// Ends an event-loop iteration: flushes the node, collects its messages, and clears the fields that are not part
    /// of the state.
    private func settle(_ index: Int, in state: inout State) {
        if scope.sharesVotes { state.nodes[index].step(.origin(ReplicaID(rawValue: 2), of: 100)) }
        if !scope.hasSlowDisk { state.nodes[index].persist(.max) }
        state.nodes[index].step(.flush)
        if !scope.hasSlowDisk { state.nodes[index].persist(.max) }
        for envelope in state.nodes[index].outbox where isExplored(envelope.message) {
            state.send(
                Flight(
                    sender: state.nodes[index].configuration.identity, receiver: envelope.receiver,
                    message: envelope.message))
        }
        state.nodes[index].forgetHistory()
        state.nodeHashes[index] = state.nodes[index].hashValue
    }

    private func isExplored(_ message: Message) -> Bool {
        switch message {
        case .prepare, .promise, .accept, .voted, .chosen, .held, .fetchAccepted: true
        case .accepted: scope.hasAcknowledgements
        case .fetch, .learn: scope.hasCatchUp
        case .preVote, .preVoteReply, .reject, .lead, .heartbeat, .heartbeatReply, .unavailable, .readIndex,
            .readIndexReply, .askLease, .lease, .poll, .pollReply:
            false
        }
    }

    // MARK: Checking

    private mutating func checkSafety(_ state: State) -> String? {
        if let text = state.nodes.lazy.compactMap(\.violation).first { return text }
        var decided: [Slot: Decision] = [:]
        for (place, count) in durable(state) where count * 2 > scope.replicaCount {
            if let known = decided[place.slot], known.value != place.value {
                return "slot \(place.slot.rawValue) has two chosen values"
            }
            let lowest = min(decided[place.slot]?.ballot ?? place.ballot, place.ballot)
            decided[place.slot] = Decision(ballot: lowest, value: place.value)
        }
        for node in state.nodes {
            for (index, value) in node.applied.enumerated()
            where decided[Slot(rawValue: UInt64(index) + 1)]?.value != value {
                return "replica \(node.replica.rawValue) applied in slot \(index + 1) what is not chosen"
            }
            if case .leader(let ballot, isServing: true)? = node.core?.roleState {
                for (slot, decision) in decided
                where decision.ballot < ballot && slot.rawValue > node.applied.count {
                    return "replica \(node.replica.rawValue) serves and has not applied slot \(slot.rawValue)"
                }
            }
        }
        let cores = state.nodes.compactMap(\.core)
        let learned = cores.map(\.chosenThrough).max() ?? .none
        for leader in cores where leader.isServing && cores.allSatisfy({ $0.promised <= leader.promised }) {
            if learned > leader.learnableThrough { return "the read index misses slot \(learned.rawValue)" }
            if learned > leader.chosenThrough { earlyCount += 1 }
        }
        if !decided.isEmpty { chosenCount += 1 }
        if state.nodes.contains(where: { $0.core?.isLeader == true && $0.core?.promised.round ?? 0 > 1 }) {
            secondLeaderCount += 1
        }
        return nil
    }

    private struct Decision {
        var ballot: Ballot
        var value: ValueDescriptor
    }

    private struct Place: Hashable {
        var slot: Slot
        var ballot: Ballot
        var value: ValueDescriptor
    }

    /// The number of replicas at which each value is durable under each ballot. The explorer never removes a record, so
    /// a value that was once chosen is visible in every later state.
    private func durable(_ state: State) -> [Place: Int] {
        var counts: [Place: Int] = [:]
        for node in state.nodes {
            var own: Set<Place> = []
            for entry in node.disk.records {
                guard case .accept(let accept) = entry.record else { continue }
                own.insert(Place(slot: accept.slot, ballot: accept.ballot, value: accept.value))
            }
            for place in own { counts[place, default: 0] += 1 }
        }
        return counts
    }
}
