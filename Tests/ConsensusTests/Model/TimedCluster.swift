import Consensus
import CoreTypes

/// A cluster with leases on a single clock. Messages are instantaneous, so a write can wait only for a lease or a
/// slow disk. A replica gets a tick only at the deadline that it requests.
struct TimedCluster {
    var nodes: [Node]
    private(set) var now = Tick(rawValue: 1)
    /// The index of the replica that renews its lease whenever that is due.
    var reader: Int?
    var isLost: (Flight) -> Bool = { _ in false }
    /// The duration of a sync, by the index of each replica with a slow disk.
    var syncMilliseconds: [Int: UInt64] = [:]
    private var syncs: [Int: (recordCount: Int, end: Tick)] = [:]
    private var tokenCount: UInt64 = 0

    /// Creates a cluster whose first replica has just been elected.
    init(voters: [UInt8] = [1, 2, 3], count: UInt8 = 3, lease: UInt16) {
        let schedule = [ScheduledMembership(firstSlot: 1, membership: .of(voters, lease: lease))]
        nodes = (1...count).map { number in
            var configuration = Configuration(identity: identity(number), seed: 1)
            configuration.membershipDelaySlotCount = 4
            configuration.windowSlotCountMax = 4
            return Node(configuration, memberships: schedule)
        }
        for index in nodes.indices {
            nodes[index].start(at: now)
            for number in 1...count where number != index + 1 {
                nodes[index].step(.peerConnected(ReplicaID(rawValue: number)))
            }
        }
        step(0, .campaign)
    }

    mutating func step(_ index: Int, _ input: Input) {
        nodes[index].step(input)
        settle()
    }

    mutating func renewLease(at index: Int) {
        tokenCount += 1
        nodes[index].step(.tick(now))
        step(index, .renewLease(ReadToken(rawValue: tokenCount)))
    }

    func hasLease(_ index: Int) -> Bool { nodes[index].core?.leasedSlot(at: now) != nil }

    mutating func pass(_ milliseconds: UInt64) {
        for _ in 0..<milliseconds {
            now = now.adding(milliseconds: 1)
            if let reader { renewLease(at: reader) } else { settle() }
        }
    }

    /// Proposes values as fast as the window allows. Returns the milliseconds until all are applied, at most 3,000.
    mutating func write(_ values: [ValueDescriptor] = [.named("A")], at index: Int = 0) -> UInt64 {
        var (values, last) = (values[...], Slot.none)
        for waited: UInt64 in 0..<3_000 {
            var before: Int
            repeat {
                before = values.count
                while let value = values.first, let slot = nodes[index].step(.propose(value)) {
                    values.removeFirst()
                    last = slot
                }
                settle()
            } while values.count < before
            if values.isEmpty, nodes[index].applied.count >= last.rawValue { return waited }
            pass(1)
        }
        return 3_000
    }

    /// - Returns: whether a sync has ended.
    private mutating func sync(_ index: Int) -> Bool {
        guard !nodes[index].pending.isEmpty else { return false }
        let sync = syncs[index] ?? (nodes[index].pending.count, now.adding(milliseconds: syncMilliseconds[index] ?? 0))
        syncs[index] = now < sync.end ? sync : nil
        if now >= sync.end { nodes[index].persist(sync.recordCount) }
        return now >= sync.end
    }

    private mutating func settle() {
        // As in a resting engine, the clock also advances between the ticks.
        for index in nodes.indices where nodes[index].core.map({ now < $0.nextDeadline }) == true {
            nodes[index].core?.advanceClock(to: now)
        }
        var isMoving = true
        while isMoving {
            isMoving = false
            for index in nodes.indices {
                guard let core = nodes[index].core else { continue }
                if now >= core.nextDeadline { nodes[index].step(.tick(now)) }
                if core.isLeader { nodes[index].step(.flush) }
                guard sync(index) || !nodes[index].outbox.isEmpty else { continue }
                isMoving = true
                let (sender, envelopes) = (core.configuration.identity, nodes[index].outbox)
                nodes[index].outbox = []
                for envelope in envelopes
                where !isLost(Flight(sender: sender, receiver: envelope.receiver, message: envelope.message)) {
                    nodes[Int(envelope.receiver.rawValue) - 1].step(.message(envelope.message, from: sender))
                }
            }
        }
    }
}
