internal import CoreTypes
internal import PeerWire

/// Finds a voter whose links are much faster than the saturated links of the leader (article *Replication*).
///
/// A leader cannot tell its own slow links from a slow network, in which a leader change would gain nothing. So it
/// measures both:
///
/// 1. While a slot waits for its quorum, the leader sends empty probes through its send queues.
/// 2. If no quorum answers in time, it asks the voters to send each other four times the bytes that it has moved.
/// 3. A voter whose probes a quorum answers in the same time reports that.
/// 4. If the leader's next probe is late too, that voter is the successor. A single stall therefore changes nothing.
final class LinkComparison {
    /// The leader's proposals.
    struct Pipeline {
        var applied: Slot
        var lastProposed: Slot
        /// The total size of the values that this replica has applied.
        var appliedByteCount: Int
        /// The size of the oldest unapplied value, which may be partly sent.
        var firstByteCount: Int
    }

    private struct Probe {
        let number: UInt64
        let deadline: Tick
        /// The voters that have not answered, and how many of them must.
        var silent: [ReplicaID]
        var missingCount: Int
        /// The request that this probe serves; nil for a leader's own probe.
        var request: (leader: ReplicaID, number: UInt64)?
        var appliedByteCount = 0
    }

    private let links: PeerLinks
    private var lastNumber: UInt64 = 0
    private var probe: Probe?
    /// The leader's last proposal at some time, until it is applied.
    private var watched: (slot: Slot, since: Tick)?
    /// The leader's request, and the first voter that has fulfilled it. Nil while the leader's probes are in time.
    private var request: (number: UInt64, candidate: ReplicaID?)?
    /// After a failed probe, a voter ignores requests until then.
    private var restEnd = Tick(rawValue: 0)
    private(set) var successor: ReplicaID?
    /// When the leader resumes at the latest; nil until it has asked the successor to take over.
    var drainEnd: Tick?

    private static let waitMilliseconds: UInt64 = 100
    static let probeMilliseconds: UInt64 = 200
    private static let restMilliseconds: UInt64 = 10_000
    private static let speedFactor = 4
    /// The leader's estimate of its speed misses retransmissions and fetches, so a successor must move at least this.
    private static let byteCountMin = 65_536

    init(_ links: PeerLinks) { self.links = links }

    // MARK: The leader

    /// Called at each tick of a serving leader.
    ///
    /// - Parameters:
    ///   - voters: the other voters, of which `neededCount` make a quorum with this replica.
    ///   - milliseconds: the time within which they must answer a probe.
    func watch(_ pipeline: Pipeline, voters: [ReplicaID], neededCount: Int, milliseconds: UInt64, now: Tick) {
        guard voters.count > neededCount else { return reset() }
        guard successor == nil else { return }
        if watched.map({ $0.slot <= pipeline.applied }) ?? true { watched = (pipeline.lastProposed, now) }
        if let probe {
            guard now >= probe.deadline else { return }
            self.probe = nil
            if probe.request == nil {
                let movedByteCount = pipeline.appliedByteCount - probe.appliedByteCount + pipeline.firstByteCount
                ask(voters, toMove: max(Self.speedFactor * movedByteCount, Self.byteCountMin))
            }
        }
        guard let watched, request != nil || now >= watched.since.adding(milliseconds: Self.waitMilliseconds) else {
            return
        }
        start(to: voters, neededCount: neededCount, byteCount: 0, deadline: now.adding(milliseconds: milliseconds))
        probe?.appliedByteCount = pipeline.appliedByteCount
    }

    private func ask(_ voters: [ReplicaID], toMove byteCount: Int) {
        guard byteCount <= ProbeMessage.byteCountMax else { return request = nil }
        successor = request?.candidate
        guard successor == nil else { return }
        let number = request?.number ?? nextNumber()
        request = (number, nil)
        for voter in voters {
            links.sendIfConnected(.probes(.request(number: number, byteCount: UInt32(byteCount))), to: voter)
        }
    }

    /// Forgets the leader's measurements.
    func reset() {
        (watched, request, successor) = (nil, nil, nil)
        drainEnd = nil
        if probe?.request == nil { probe = nil }
    }

    // MARK: The voters

    /// Handles the request of the current leader at a voter that could succeed it.
    ///
    /// - Parameter voters: all except this replica and the leader.
    func test(
        _ voters: [ReplicaID], neededCount: Int, byteCount: UInt32, for request: (leader: ReplicaID, number: UInt64),
        now: Tick
    ) {
        if let probe {
            guard now >= probe.deadline else { return }
            (self.probe, restEnd) = (nil, probe.deadline.adding(milliseconds: Self.restMilliseconds))
        }
        guard now >= restEnd, voters.count >= neededCount else { return }
        let deadline = now.adding(milliseconds: Self.probeMilliseconds)
        start(to: voters, neededCount: neededCount, byteCount: byteCount, deadline: deadline)
        probe?.request = request
    }

    // MARK: Probes

    func receiveReply(_ number: UInt64, from voter: ReplicaID, now: Tick) {
        if number == request?.number, request?.candidate == nil { request?.candidate = voter }
        guard var answered = probe, answered.number == number, now < answered.deadline,
            let index = answered.silent.firstIndex(of: voter)
        else { return }
        answered.silent.remove(at: index)
        answered.missingCount -= 1
        guard answered.missingCount == 0 else { return probe = answered }
        (probe, watched, request) = (nil, nil, nil)
        if let (leader, number) = answered.request {
            links.sendIfConnected(.probes(.reply(number: number)), to: leader)
        }
    }

    private func start(to voters: [ReplicaID], neededCount: Int, byteCount: UInt32, deadline: Tick) {
        let (number, padding) = (nextNumber(), ByteBuilder(capacity: Int(byteCount)))
        padding.append(zeros: Int(byteCount))
        probe = Probe(number: number, deadline: deadline, silent: voters, missingCount: neededCount)
        for voter in voters where links.isConnected(voter) {
            links.send(.probes(.probe(number: number, byteCount: byteCount)), payload: padding.bytes, to: voter)
        }
    }

    private func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }
}
