import Consensus
import CoreTypes
import ReplicaEngine
import ZnodeTree

/// Checks the promises about expiry (article *Guarantees*) in simulated time:
///
/// - *Safety.* A session expires only after its client has given up its connection, so no two clients hold one lock.
/// - *Liveness.* While a quorum works, a silent session expires within its timeout plus a bound.
/// - *Time.* A TTL znode is deleted after its TTL has elapsed, and soon after.
///
/// The promises assume that monotonic clocks are accurate. The bounds therefore widen by the drift that a run has injected.
final class ExpiryWatch {
    private unowned let world: World
    /// When a server last received a message of each session, or the leader opened or attached it.
    private var contacts: [SessionID: SimulatedTime] = [:]
    /// The latest time to which a server may have extended each session for its output.
    private var extensions: [SessionID: SimulatedTime] = [:]
    /// The last event after which a leader may restart all timeouts: an election, or a delay of the peers' messages.
    private var restart = SimulatedTime.zero
    /// The last time at which the leader was not part of a healthy quorum.
    private var outage = SimulatedTime.zero
    private var leadership: (ballot: Ballot, since: SimulatedTime)?
    private var transfer: (ballot: Ballot, at: SimulatedTime)?
    private var sampleTime = SimulatedTime.zero
    /// The largest drift of any clock so far.
    private var driftPartsPerMillion: UInt64 = 0

    private static let sampleMicroseconds: UInt64 = 50_000
    private static let lateMicrosecondsMax: UInt64 = 2_000_000
    /// A transfer that takes longer counts as an election.
    private static let transferMicrosecondsMax: UInt64 = 300_000

    init(_ world: World) { self.world = world }

    func noteContact(of session: SessionID) { contacts[session] = world.now }

    /// Called when a server has output for a client. Only late output may extend the session, and only by a bounded time.
    func noteOutput(for session: SessionID) {
        let timeout = world.timeoutMicroseconds
        guard let contact = contacts[session], world.now >= contact.adding(microseconds: timeout / 3) else { return }
        extensions[session] = min(world.now, contact.adding(microseconds: timeout * 2 / 3 + drift(in: timeout)))
    }

    func noteDrift(partsPerMillion: Int64) {
        driftPartsPerMillion = max(driftPartsPerMillion, partsPerMillion.magnitude)
    }

    /// Activity reports may be late until `end`, and the leader counts from their arrival.
    func noteDelay(until end: SimulatedTime) { restart = max(restart, end) }

    func noteTransfer(by engine: ReplicaEngine) {
        if case .leader(let ballot, _) = engine.roleState { transfer = (ballot, world.now) }
    }

    /// How far two clocks can diverge during a period.
    private func drift(in microseconds: UInt64) -> UInt64 { microseconds * driftPartsPerMillion / 440_000 }

    // MARK: Safety

    /// Called when the first replica applies a session's expiry.
    func expired(_ session: SessionID) {
        contacts[session] = nil
        guard world.service != nil else { return }
        for client in world.clients where client.session == session && reliesOnSession(client) {
            world.fail(
                .safety,
                "session \(session.rawValue) expires while client \(client.index) is connected, and has last heard "
                    + "from its server at \(client.lastHeardAt.rawValue) us")
        }
    }

    /// Called when a client has received a message, on which it may have taken or resumed a lock.
    func expectExclusion(of client: SimulatedClient) {
        guard let recipe = client.recipe, recipe.isHolding, reliesOnSession(client) else { return }
        for other in world.clients
        where other.index != client.index && other.recipe?.kind == recipe.kind && other.recipe?.isHolding == true
            && reliesOnSession(other)
        {
            world.fail(.safety, "clients \(client.index) and \(other.index) both hold \(recipe.kind.rawValue)")
        }
    }

    private func reliesOnSession(_ client: SimulatedClient) -> Bool {
        let allowance = drift(in: world.timeoutMicroseconds + 1_000_000)
        let end = PingRule.java.giveUpTime(of: client, timeout: world.timeoutMicroseconds)
        return client.phase == .served && world.now.adding(microseconds: allowance) < end
    }

    // MARK: Liveness and time

    /// Called after each event of the simulation.
    func check() {
        guard world.now >= sampleTime, let service = world.service else { return }
        sampleTime = world.now.adding(microseconds: Self.sampleMicroseconds)
        if let newest = world.mostAdvancedEngine { expectUnexpiredZnodes(in: newest) }
        // The former leader hands over its deadlines within a few ticks, unless a replica or a link fails meanwhile.
        if let since = leadership?.since, world.now <= since.adding(microseconds: Self.transferMicrosecondsMax),
            !service.isAllHealthy(forMicroseconds: 2 * Self.transferMicrosecondsMax)
        {
            restart = max(restart, world.now)
        }
        guard let leader = world.leader, let engine = leader.engine, case .leader(let ballot, _) = engine.roleState
        else { return }
        if ballot != leadership?.ballot { follow(ballot) }
        guard service.healthyQuorum(forMicroseconds: 2 * Self.sampleMicroseconds, with: leader) != nil else {
            return outage = world.now
        }
        for session in engine.read({ $0.openSessions }) where !session.isHidden {
            let timeout = UInt64(session.timeoutMilliseconds) * 1_010
            guard
                isOverdue(
                    after: max(contacts[session.id] ?? world.now, extensions[session.id] ?? .zero, restart), timeout)
            else { continue }
            world.fail(
                .liveness,
                "session \(session.id.rawValue) with a timeout of \(session.timeoutMilliseconds) ms is still open, "
                    + "and silent since \(contacts[session.id]?.rawValue ?? 0) us")
        }
        for znode in world.tenant?.ttlZnodes(in: engine) ?? [] where znode.isTimed {
            let start = max(znode.created, leadership?.since ?? .zero)
            guard isOverdue(after: start, TenantModel.ttlMicroseconds), znode.exists else { continue }
            world.fail(.liveness, "\(znode.path), created at \(znode.created.rawValue) us, has outlived its TTL")
        }
    }

    private func follow(_ ballot: Ballot) {
        let isTransfer = transfer.map { transfer in
            transfer.ballot == leadership?.ballot && ballot.round == transfer.ballot.round + 1
                && world.now <= transfer.at.adding(microseconds: Self.transferMicrosecondsMax)
        }
        if isTransfer != true { restart = max(restart, world.now) }
        leadership = (ballot, world.now)
    }

    private func isOverdue(after start: SimulatedTime, _ microseconds: UInt64) -> Bool {
        let due = max(start.adding(microseconds: microseconds), outage)
        let late = Self.lateMicrosecondsMax + drift(in: microseconds + Self.lateMicrosecondsMax)
        // A change of voters first needs the slots before it, and then the promises of the new quorum.
        let commitCount: UInt64 = world.options.isChanging ? 4 : 2
        return world.now > due.adding(microseconds: late + world.delay(ofCommits: commitCount))
    }

    private func expectUnexpiredZnodes(in engine: ReplicaEngine) {
        let lifetime = TenantModel.ttlMicroseconds - drift(in: TenantModel.ttlMicroseconds) - 5_000
        for znode in world.tenant?.ttlZnodes(in: engine) ?? []
        where znode.isTimed && !znode.exists && world.now < znode.requested.adding(microseconds: lifetime) {
            world.fail(.safety, "\(znode.path), requested at \(znode.requested.rawValue) us, is deleted before its TTL")
        }
    }
}
