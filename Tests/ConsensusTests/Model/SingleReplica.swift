import Consensus
import CoreTypes

/// Replica 1 of three, driven directly by a test. It is for claims about a single acceptor or proposer.
struct SingleReplica {
    var core: ConsensusReplica
    var effects = Effects()

    init(_ change: (inout RecoveredState) -> Void = { _ in }, configure: (inout Configuration) -> Void = { _ in }) {
        var recovered = RecoveredState(
            memberships: Membership.voters(3).map { [ScheduledMembership(firstSlot: 1, membership: $0)] } ?? [])
        change(&recovered)
        var configuration = Configuration(identity: identity(1), seed: 1)
        configuration.electionJitterMilliseconds = 0
        configure(&configuration)
        core = ConsensusReplica(configuration: configuration, recovered: recovered)
        core.start(at: Tick(rawValue: 1), into: &effects)
    }

    /// Creates a replica with the given voters, keyed by their first slot, and a window of four slots. Replicas 2 to 5
    /// are connected.
    init(voters: KeyValuePairs<Slot, [UInt8]>, lease: UInt16 = 0) {
        let schedule = voters.map { ScheduledMembership(firstSlot: $0.key, membership: .of($0.value, lease: lease)) }
        self.init(
            { $0.memberships = schedule },
            configure: {
                $0.windowSlotCountMax = 4
                $0.membershipDelaySlotCount = 4
            })
        for number: UInt8 in 2...5 { step(.peerConnected(ReplicaID(rawValue: number))) }
    }

    /// Advances the clock to `end`. The peers answer heartbeats and send nothing else.
    mutating func idle(through end: UInt64) {
        for tick in stride(from: 10, through: end, by: 10) {
            for envelope in step(.tick(Tick(rawValue: tick))).send {
                guard case .heartbeat(let heartbeat) = envelope.message else { continue }
                receive(
                    .heartbeatReply(ballot: heartbeat.ballot, round: heartbeat.round, tick: Tick(rawValue: tick)),
                    from: envelope.receiver.rawValue)
            }
        }
    }

    /// Processes one input, and returns only its effects.
    @discardableResult
    mutating func step(_ input: Input) -> Effects {
        effects.removeAll()
        core.step(input, into: &effects)
        return effects
    }

    @discardableResult
    mutating func receive(_ message: Message, from sender: UInt8) -> Effects {
        step(.message(message, from: identity(sender)))
    }

    @discardableResult
    mutating func persistAll() -> Effects { step(.persisted(through: core.issued)) }

    /// Builds an accept message from the leader of `ballot`.
    static func accept(_ slot: Slot, _ ballot: Ballot, _ name: Character, chosenThrough: Slot = .none) -> Message {
        .accept(Accept(ballot: ballot, slot: slot, value: .named(name), chosenThrough: chosenThrough))
    }

    /// Makes the replica the leader of its next ballot, with a promise from replica 2 that reports `entries`.
    @discardableResult
    mutating func lead(with entries: [PromiseEntry] = [], chosenThrough: Slot = .none) -> Ballot {
        step(.campaign)
        let ballot = core.promised
        persistAll()
        receive(
            .promise(Promise(ballot: ballot, chosenThrough: chosenThrough, entries: entries, unknown: [])), from: 2)
        return ballot
    }
}

extension Ballot {
    /// A ballot, as transcripts write it.
    static func of(_ round: UInt64, _ replica: UInt8) -> Ballot {
        Ballot(round: round, replica: ReplicaID(rawValue: replica))
    }
}

extension Effects {
    /// All immediate and deferred messages.
    var messages: [Message] { send.map(\.message) + sendAfterPersist.map(\.envelope.message) }

    /// The values in accept records, by slot.
    var acceptedValues: [ValueDescriptor] {
        persist.compactMap { if case .accept(let accept) = $0 { accept.value } else { nil } }
    }
}
