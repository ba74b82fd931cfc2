internal import CoreTypes
internal import PeerWire

/// Reports the contacts with this replica's clients to the leader, and repeats them until the leader confirms them. A
/// leader reports to itself.
final class ActivityReports {
    private let time: DriverClock
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let cluster: ClusterView

    /// The leases with an unconfirmed contact, oldest first.
    private var leases: [SessionLease] = []
    /// The numbers of this process run's reports. The run number in their high bits tells them from an earlier run's.
    private var numbers: ClosedRange<UInt64>
    /// When the last report was due. A serving leader has recorded all earlier contacts with its own clients.
    private(set) var lastTick = Tick(rawValue: 0)
    private var isHurried = false
    private let payload = ByteBuilder()

    private static let periodMilliseconds: UInt64 = 100
    private static let hurriedCountMax = 1_024

    init(state: EngineState) {
        time = state.time
        links = state.links
        consensus = state.consensus
        cluster = state.cluster
        numbers = (state.parts.runNumber << 40)...(state.parts.runNumber << 40)
    }

    func list(_ lease: SessionLease) {
        lease.isListed = true
        leases.append(lease)
    }

    /// Sends the next report at the next tick, unless it is large.
    func hurry() { isHurried = leases.count <= Self.hurriedCountMax }

    /// - Parameter expiry: receives the report if this replica is the leader.
    func tick(expiry: SessionExpiry) {
        guard exchange(&isHurried, with: false) || time.now >= lastTick.adding(milliseconds: Self.periodMilliseconds)
        else { return }
        lastTick = time.now
        let leader = consensus.followedLeader
        guard !leases.isEmpty, leader != .none else { return }
        let (number, payload) = (numbers.upperBound + 1, payload)
        numbers = numbers.lowerBound...number
        let reported = leases.prefix(Limits.sessionCountMax)
        payload.removeAll()
        for lease in reported {
            if lease.reported == nil { lease.reported = (number, lease.contact) }
            payload.append(littleEndian: lease.session.rawValue)
            payload.append(littleEndian: time.now.idleMilliseconds(since: lease.contact))
        }
        let count = UInt32(reported.count)
        if leader == cluster.own {
            expiry.receive(report: number, payload.bytes, from: leader)
        } else {
            links.send(.sessions(.activity(number: number, count: count)), payload: payload.bytes, to: leader)
        }
    }

    /// Renews the leases that a report held, and stops reporting those without a newer contact.
    func confirm(_ number: UInt64, refused: Set<SessionID>) {
        guard numbers.contains(number) else { return }
        let now = time.read()
        leases.removeAll { lease in
            guard let reported = lease.reported, reported.number <= number else { return false }
            if !refused.contains(lease.session) { lease.confirm(reported.contact, at: now) }
            lease.reported = nil
            lease.isListed = lease.contact > reported.contact
            return !lease.isListed
        }
    }
}

extension Tick {
    /// The time since a contact, as a peer message holds it.
    func idleMilliseconds(since contact: Tick) -> UInt32 { UInt32(clamping: rawValue - min(contact, self).rawValue) }

    /// The time of the contact that a message, which has arrived at this tick, describes. It is never too early.
    func contact(idleMilliseconds: UInt32) -> Tick {
        Tick(rawValue: rawValue - min(UInt64(idleMilliseconds), rawValue))
    }
}
