package import CoreTypes

/// Carries opaque frames between replicas. The seed determines which are delayed, duplicated, reordered or lost.
///
/// A link is one direction between two replicas, and both links of a pair share a connection. Frames on a connection
/// keep their order unless reordering is drawn. Frames in flight are lost when the connection ends. Initially all
/// replicas are connected. A partition drops frames both on sending and on arrival, but ends no connection; the caller
/// decides that. One thread owns the network.
package struct SimulatedNetwork: Sendable {
    private struct Link: Sendable {
        var isBlocked = false
        var isClogged = false
        /// Incremented each time the link is clogged (its frames are held back for a while). The scheduled end of a
        /// clog carries this number, so that the end of an earlier clog does not release a later one.
        var clogNumber: UInt64 = 0
        /// The link's bandwidth in bytes per millisecond. A frame is sent only after the frames queued before it.
        var speed = UInt64.max
        /// The time at which the last frame will have been sent completely.
        var lastDeparture = SimulatedTime.zero
        /// The scheduled arrival time of the last frame that was sent in order. Later frames do not arrive before it
        /// unless they are deliberately reordered.
        var lastArrival = SimulatedTime.zero
        var frameCount = 0
        /// Frames that reached the receiving end while the link was clogged. They are delivered when the clog ends.
        var held: [Flight] = []
    }

    private struct Flight: Sendable {
        var frame: [UInt8]
        var link: Int
        var connection: UInt64
        var isReliable = false
    }

    private enum Pending: Sendable {
        case flight(Flight)
        case notice(NetworkEvent)
        case clogEnd(link: Int, number: UInt64)
    }

    private static let retransmissionMicroseconds: UInt64 = 200_000

    private let replicaCount: Int
    private var options: NetworkOptions
    private var generator: SplitMix64
    private var queue = EventQueue<Pending>()
    /// Indexed by sender, then by receiver.
    private var links: [Link]
    /// For each link, the number that identifies its current connection, or 0 if it is disconnected. Both directions
    /// between two replicas have the same number.
    private var connections: [UInt64]
    private var connectionCount: UInt64 = 1
    /// Whether frames are lost, duplicated and reordered according to the options.
    private var isFaulty = true
    /// The bandwidth of every link in bytes per millisecond. It is no fault, so `heal` keeps it.
    var lastingSpeed = UInt64.max
    /// A replica whose links have an additional delay. That is no fault either.
    var distant: (replica: ReplicaID, microseconds: UInt64)?
    package private(set) var counters = NetworkCounters()
    /// The hash of all delivered events.
    package private(set) var trace = TraceHash()

    /// A network of replicas 1 to `replicaCount`.
    package init(replicaCount: Int, options: NetworkOptions, seed: UInt64) {
        invariant(replicaCount > 0 && replicaCount < 255, "\(replicaCount) replicas")
        self.replicaCount = replicaCount
        self.options = options
        generator = SplitMix64(seed: seed)
        links = Array(repeating: Link(), count: replicaCount * replicaCount)
        connections = Array(repeating: 1, count: replicaCount * replicaCount)
    }

    // MARK: Frames

    /// Sends a frame. Its delay, and whether it is lost, duplicated or reordered, are chosen at random during this
    /// call.
    ///
    /// - Parameters:
    ///   - isUrgent: on a slow link, the frame overtakes the waiting frames.
    ///   - isReliable: the frame arrives exactly once unless the connection ends; a partition only delays it.
    package mutating func send(
        _ frame: [UInt8], from sender: ReplicaID, to receiver: ReplicaID, isUrgent: Bool = false,
        isReliable: Bool = false, at now: SimulatedTime
    ) {
        let link = link(sender, receiver)
        counters.sent += 1
        if connections[link] == 0 {
            counters.unconnected += 1
        } else if isReliable {
            links[link].frameCount += 1
            links[link].lastArrival = max(
                links[link].lastArrival, now.adding(microseconds: options.delayMicrosecondsMin))
            let flight = Flight(frame: frame, link: link, connection: connections[link], isReliable: true)
            queue.push(.flight(flight), at: links[link].lastArrival)
        } else if links[link].isBlocked {
            counters.blocked += 1
        } else if isDrawn(options.lossChance) {
            counters.lost += 1
        } else {
            launch(frame, link, isUrgent, at: now)
            guard isDrawn(options.duplicationChance) else { return }
            counters.duplicated += 1
            launch(frame, link, isUrgent, at: now)
        }
    }

    private mutating func launch(_ frame: [UInt8], _ link: Int, _ isUrgent: Bool, at now: SimulatedTime) {
        if links[link].frameCount >= options.linkFrameCountMax {
            counters.overflowed += 1
            return
        }
        links[link].frameCount += 1
        let flight = Flight(frame: frame, link: link, connection: connections[link])
        let spread = generator.next() % (options.delayMicrosecondsSpread + 1)
        var delay = options.delayMicrosecondsMin + spread
        if let distant, [replica(link / replicaCount), replica(link % replicaCount)].contains(distant.replica) {
            delay += distant.microseconds
        }
        if isUrgent, isSending(link, at: now) {
            queue.push(.flight(flight), at: now.adding(microseconds: delay))
            return
        }
        let now = departure(of: frame, link, at: now)
        if isDrawn(options.reorderingChance) {
            counters.reordered += 1
            queue.push(.flight(flight), at: now.adding(microseconds: generator.next() % (delay * 10 + 1)))
            return
        }
        links[link].lastArrival = max(links[link].lastArrival, now.adding(microseconds: delay))
        queue.push(.flight(flight), at: links[link].lastArrival)
    }

    /// The time at which the frame's last byte is sent.
    private mutating func departure(of frame: [UInt8], _ link: Int, at now: SimulatedTime) -> SimulatedTime {
        let speed = min(lastingSpeed, isFaulty ? links[link].speed : .max)
        guard speed < .max else { return now }
        let duration = UInt64(frame.count) * 1_000 / speed
        links[link].lastDeparture = max(links[link].lastDeparture, now).adding(microseconds: duration)
        return links[link].lastDeparture
    }

    /// Whether a slow link is still sending frames.
    package func isSending(from sender: ReplicaID, to receiver: ReplicaID, at now: SimulatedTime) -> Bool {
        let link = link(sender, receiver)
        return connections[link] != 0 && !links[link].isBlocked && isSending(link, at: now)
    }

    private func isSending(_ link: Int, at now: SimulatedTime) -> Bool { links[link].lastDeparture > now }

    // MARK: Events

    /// The time of the next pending event; nil if there is none.
    package var nextTime: SimulatedTime? { queue.firstTime }

    /// Returns the next event that is due at or before `time`; nil if there is none.
    package mutating func next(through time: SimulatedTime) -> (time: SimulatedTime, event: NetworkEvent)? {
        while let (due, pending) = queue.pop(through: time) {
            switch pending {
            case .clogEnd(let link, let number):
                if links[link].clogNumber == number { release(link, at: due) }
            case .notice(let event):
                note(event, at: due)
                return (due, event)
            case .flight(let flight):
                guard let event = arrive(flight, at: due) else { continue }
                note(event, at: due)
                return (due, event)
            }
        }
        return nil
    }

    private mutating func arrive(_ flight: Flight, at now: SimulatedTime) -> NetworkEvent? {
        let link = flight.link
        if flight.connection != connections[link] {
            links[link].frameCount -= 1
            counters.cutOff += 1
            return nil
        }
        if links[link].isClogged {
            counters.held += 1
            links[link].held.append(flight)
            return nil
        }
        if links[link].isBlocked, flight.isReliable {
            queue.push(.flight(flight), at: now.adding(microseconds: Self.retransmissionMicroseconds))
            return nil
        }
        links[link].frameCount -= 1
        if links[link].isBlocked {
            counters.blocked += 1
            return nil
        }
        counters.delivered += 1
        return .frame(
            flight.frame, from: replica(link / replicaCount), to: replica(link % replicaCount))
    }

    private mutating func note(_ event: NetworkEvent, at time: SimulatedTime) {
        trace.add(time.rawValue)
        switch event {
        case .frame(let frame, let sender, let receiver):
            trace.add(UInt64(sender.rawValue) << 8 | UInt64(receiver.rawValue))
            trace.add(frame)
        case .connected(let replica, let peer):
            trace.add(1 << 16 | UInt64(replica.rawValue) << 8 | UInt64(peer.rawValue))
        case .disconnected(let replica, let peer):
            trace.add(2 << 16 | UInt64(replica.rawValue) << 8 | UInt64(peer.rawValue))
        }
    }

    // MARK: Connections

    package func isConnected(_ replica: ReplicaID, _ peer: ReplicaID) -> Bool { connections[link(replica, peer)] != 0 }

    /// Whether the link delivers every frame at full speed.
    func isHealthy(from sender: ReplicaID, to receiver: ReplicaID) -> Bool {
        let link = links[link(sender, receiver)]
        let isImpaired = isFaulty && (options.lossChance > 0 || link.speed < .max)
        return isConnected(sender, receiver) && !link.isBlocked && !link.isClogged && !isImpaired
    }

    /// Ends the connection between two replicas and notifies both immediately.
    package mutating func disconnect(_ replica: ReplicaID, _ peer: ReplicaID, at now: SimulatedTime) {
        guard isConnected(replica, peer) else { return }
        counters.disconnects += 1
        setConnection(0, replica, peer)
        queue.push(.notice(.disconnected(replica: replica, peer: peer)), at: now)
        queue.push(.notice(.disconnected(replica: peer, peer: replica)), at: now)
    }

    /// Connects two replicas and notifies both immediately.
    package mutating func connect(_ replica: ReplicaID, _ peer: ReplicaID, at now: SimulatedTime) {
        guard !isConnected(replica, peer), replica != peer else { return }
        connectionCount += 1
        setConnection(connectionCount, replica, peer)
        queue.push(.notice(.connected(replica: replica, peer: peer)), at: now)
        queue.push(.notice(.connected(replica: peer, peer: replica)), at: now)
    }

    private mutating func setConnection(_ number: UInt64, _ replica: ReplicaID, _ peer: ReplicaID) {
        for link in [link(replica, peer), link(peer, replica)] {
            connections[link] = number
            links[link].lastArrival = .zero
            links[link].lastDeparture = .zero
        }
    }

    // MARK: Faults

    /// Blocks all traffic between `side` and the other replicas, until `heal` or the next partition.
    package mutating func partition(_ side: [ReplicaID]) {
        counters.partitions += 1
        for link in links.indices {
            let isSender = side.contains(replica(link / replicaCount))
            links[link].isBlocked = isSender != side.contains(replica(link % replicaCount))
        }
    }

    /// Unblocks all links. Dropped frames stay lost.
    package mutating func endPartitions() {
        for link in links.indices { links[link].isBlocked = false }
    }

    /// Blocks or unblocks one direction between two replicas.
    package mutating func setBlocked(_ isBlocked: Bool, from sender: ReplicaID, to receiver: ReplicaID) {
        if isBlocked { counters.partitions += 1 }
        links[link(sender, receiver)].isBlocked = isBlocked
    }

    /// Holds back a link's frames for some time, then delivers them in order.
    package mutating func clog(
        from sender: ReplicaID, to receiver: ReplicaID, microseconds: UInt64, at now: SimulatedTime
    ) {
        let link = link(sender, receiver)
        counters.clogs += 1
        links[link].isClogged = true
        links[link].clogNumber += 1
        let end = now.adding(microseconds: microseconds)
        queue.push(.clogEnd(link: link, number: links[link].clogNumber), at: end)
    }

    /// Limits the bandwidth of each link to and from the replica.
    package mutating func setSpeed(_ bytesPerMillisecond: UInt64, of replica: ReplicaID) {
        for link in links.indices where [link / replicaCount, link % replicaCount].contains(Int(replica.rawValue) - 1) {
            links[link].speed = bytesPerMillisecond
        }
    }

    /// Ends all faults. From now on all replicas are connected, and every frame arrives exactly once and in order.
    package mutating func heal(at now: SimulatedTime) {
        isFaulty = false
        hurrySlowLinks(at: now)
        for link in links.indices {
            links[link].isBlocked = false
            links[link].clogNumber += 1
            release(link, at: now)
            let (sender, receiver) = (link / replicaCount, link % replicaCount)
            if sender < receiver { connect(replica(sender), replica(receiver), at: now) }
        }
    }

    /// Delivers the frames queued on bandwidth-limited links at once and in order. Otherwise those links would need
    /// seconds after `heal` to work off their backlog.
    private mutating func hurrySlowLinks(at now: SimulatedTime) {
        guard links.indices.contains(where: { isSending($0, at: now) }) else { return }
        var backlog: [Pending] = []
        while let (_, pending) = queue.pop(through: SimulatedTime(rawValue: .max)) { backlog.append(pending) }
        for pending in backlog { queue.push(pending, at: now) }
        for link in links.indices { (links[link].lastDeparture, links[link].lastArrival) = (now, now) }
    }

    /// Resumes the loss, duplication and reordering that the options specify.
    package mutating func resumeFaults() { isFaulty = true }

    private mutating func release(_ link: Int, at now: SimulatedTime) {
        links[link].isClogged = false
        for flight in links[link].held { queue.push(.flight(flight), at: now) }
        links[link].lastArrival = max(links[link].lastArrival, now)
        links[link].held.removeAll()
    }

    // MARK: Helpers

    private mutating func isDrawn(_ chance: UInt64) -> Bool {
        // Draw a random number even if faults are off, so that enabling or disabling one kind of fault does not change
        // the random numbers that the other kinds receive.
        let isHit = generator.next() % 1_000_000 < chance
        return isHit && isFaulty
    }

    private func link(_ sender: ReplicaID, _ receiver: ReplicaID) -> Int {
        let (from, to) = (Int(sender.rawValue) - 1, Int(receiver.rawValue) - 1)
        invariant(from >= 0 && from < replicaCount && to >= 0 && to < replicaCount, "link from \(from) to \(to)")
        return from * replicaCount + to
    }

    private func replica(_ index: Int) -> ReplicaID { ReplicaID(rawValue: UInt8(index + 1)) }
}

/// The fault rates of a simulated network. Chances are per frame, in parts per million.
package struct NetworkOptions: Hashable, Sendable {
    /// The minimum delay of a frame.
    package var delayMicrosecondsMin: UInt64 = 50
    /// The maximum additional delay, drawn uniformly.
    package var delayMicrosecondsSpread: UInt64 = 200
    package var lossChance: UInt64 = 0
    package var duplicationChance: UInt64 = 0
    /// The probability, in parts per million, that a frame is reordered. Such a frame gets an independent delay, up to
    /// ten times as long, and may overtake other frames or be overtaken.
    package var reorderingChance: UInt64 = 0
    /// The most frames in flight on one link. Further frames are dropped.
    package var linkFrameCountMax = SimulationLimits.linkFrameCountMax

    /// A network without faults.
    package init() {}

    /// Draws random options. Each kind of fault may be absent entirely.
    package init(using generator: inout SplitMix64) {
        delayMicrosecondsMin = 10 + generator.next() % 500
        delayMicrosecondsSpread = generator.next() % 5_000
        lossChance = NetworkOptions.chance(50_000, &generator)
        duplicationChance = NetworkOptions.chance(50_000, &generator)
        reorderingChance = NetworkOptions.chance(100_000, &generator)
    }

    private static func chance(_ bound: UInt64, _ generator: inout SplitMix64) -> UInt64 {
        let (isThere, chance) = (generator.next() % 2 == 0, generator.next() % bound)
        return isThere ? chance : 0
    }
}

/// An event that the simulated network delivers to a replica.
package enum NetworkEvent: Hashable, Sendable {
    case frame([UInt8], from: ReplicaID, to: ReplicaID)
    /// `replica` is now connected to `peer`.
    case connected(replica: ReplicaID, peer: ReplicaID)
    /// The connection ended, and its frames in flight are lost.
    case disconnected(replica: ReplicaID, peer: ReplicaID)
}

/// Counts of the frames and link faults of a simulated network.
package struct NetworkCounters: Hashable, Sendable {
    package var sent = 0
    package var delivered = 0
    /// Frames dropped at random.
    package var lost = 0
    package var duplicated = 0
    package var reordered = 0
    /// Frames dropped by a partition, on sending or on arrival.
    package var blocked = 0
    /// Frames sent without a connection.
    package var unconnected = 0
    /// Frames in flight when their connection ended.
    package var cutOff = 0
    /// Frames dropped because the link had too many in flight.
    package var overflowed = 0
    /// Frames delayed by a clogged link.
    package var held = 0
    package var clogs = 0
    package var partitions = 0
    package var disconnects = 0

    package init() {}

    private static var rows: [(WritableKeyPath<NetworkCounters, Int>, String)] {
        [
            (\.sent, "sent"), (\.delivered, "delivered"), (\.lost, "lost"), (\.duplicated, "duplicated"),
            (\.reordered, "reordered"), (\.blocked, "blocked"), (\.unconnected, "unconnected"),
            (\.cutOff, "cut off"), (\.overflowed, "overflowed"), (\.held, "held"), (\.clogs, "clogs"),
            (\.partitions, "partitions"), (\.disconnects, "disconnects"),
        ]
    }

    /// Adds the counters of another network.
    package mutating func add(_ other: NetworkCounters) {
        for (path, _) in Self.rows { self[keyPath: path] += other[keyPath: path] }
    }
}

extension NetworkCounters: CustomStringConvertible {
    package var description: String { Self.rows.map { "\($1) \(self[keyPath: $0])" }.joined(separator: ", ") }
}
