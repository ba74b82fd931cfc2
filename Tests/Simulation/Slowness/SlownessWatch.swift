import Consensus
import CoreTypes
import Gateway
import ReplicaEngine

/// Checks that slowness alone is never treated as a failure: the leader stays, no command is sent twice, and every client
/// keeps its connection and gets its output promptly.
final class SlownessWatch {
    private unowned let world: World
    private var ballot: Ballot?
    private var repeatedCount: UInt64 = 0
    /// By client, when its server last had no output held back for it.
    private var lastUnheld: [SimulatedTime]
    private var sampleTime = SimulatedTime.zero

    private static let sampleMicroseconds: UInt64 = 50_000
    /// Enough for a report, two rounds of heartbeats and a confirmation.
    private static let holdMicrosecondsMax: UInt64 = 700_000

    init?(_ world: World) {
        // A reconfiguration moves the leadership and the clients on purpose. So can the other conditions of a load.
        guard world.slowness?.hasFaults == false, !world.options.isChanging,
            world.load?.condition ?? .slowDisks == .slowDisks
        else { return nil }
        self.world = world
        lastUnheld = Array(repeating: .zero, count: world.clients.count)
    }

    /// Candidates of the first election can still depose each other until their promises are durable.
    private var isActive: Bool { world.phase == .safety && world.now.rawValue > 3_000_000 + world.delay(ofCommits: 5) }

    func connectionLost(by client: SimulatedClient) {
        if isActive, client.phase == .served { fail("client \(client.index) loses its connection") }
    }

    /// Called after each event of the simulation.
    func check() {
        guard world.now >= sampleTime else { return }
        sampleTime = world.now.adding(microseconds: Self.sampleMicroseconds)
        world.clients.forEach(checkOutput)
        guard isActive else { return }
        guard let engine = world.leader?.engine, case .leader(let current, _) = engine.roleState,
            current == ballot ?? current
        else { return fail("the leadership is lost") }
        let count = engine.status.counters.repeatedCommands
        if ballot != nil, count > repeatedCount { fail("a command is replicated twice") }
        ballot = current
        repeatedCount = count
    }

    private func checkOutput(of client: SimulatedClient) {
        guard isActive, let socket = client.connection.map({ world.links[$0].socket }),
            socket.replica.host?.gateway.withheld.contains(where: { $0 === socket.connection }) == true
        else { return lastUnheld[client.index] = world.now }
        guard world.now > lastUnheld[client.index].adding(microseconds: Self.holdMicrosecondsMax) else { return }
        fail("the output for client \(client.index) (\(client.pingRule)) is held back")
    }

    private func fail(_ text: String) {
        world.fail(.liveness, "\(text), although nothing has failed: \(world.situation)")
    }
}
