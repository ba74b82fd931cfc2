import CoreTypes
import Gateway
import Logging
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// The event loop of one process. It runs the server's own `WireGateway`, which drives the engine.
final class SimulatedHost: GatewayHost {
    private unowned let replica: SimulatedReplica
    private unowned let world: World
    private let engine: ReplicaEngine
    /// Nil after `abandon`, because the gateway retains its host.
    private var ownGateway: WireGateway?
    /// The connections that the gateway has accepted, and that are still open.
    var sockets: [SimulatedSocket] = []
    /// The connections whose credentials are being verified. Their sockets may have closed meanwhile.
    var logins: Set<ObjectIdentifier> = []
    private var timers: [Int: () -> Void] = [:]
    private var timerCount = 0
    private var areReadsDue = false
    /// The clock at the last tick.
    private var tickMicroseconds: UInt64

    init(_ replica: SimulatedReplica, _ engine: ReplicaEngine) {
        (self.replica, world, self.engine) = (replica, replica.world, engine)
        tickMicroseconds = replica.face.microseconds
        ownGateway = WireGateway(engine, settings: settings, host: self, logger: ProcessStart.logger)
        gateway.scheduler.lostWakeUp = world.options.mutant?.lostWakeUp
        gateway.scheduler.ignoresDelivery = world.options.mutant == .readBeforeEvents
        gateway.scheduler.onWait = { [unowned world] in world.counters.waits[$0, default: 0] += 1 }
    }

    var gateway: WireGateway {
        guard let ownGateway else { invariantBroken("a process runs after its end", #fileID, #line) }
        return ownGateway
    }

    private var settings: GatewaySettings {
        var settings = GatewaySettings()
        let timeout = Int(world.plan.sessionTimeoutMilliseconds)
        settings.sessionTimeoutMilliseconds = timeout...timeout
        // The duration of a sync is measured on the real machine, and must not influence a run.
        settings.fastSyncNanoseconds = 0
        settings.allowsReadOnlyMode = world.options.hasReadOnlyMode
        guard world.options.hasSmallSteps else { return settings }
        (settings.shareCost, settings.contendedShareCost, settings.keptRequestCountMax) = (3, 2, 2)
        (settings.outputByteCountPause, settings.smallReadCostMax, settings.isAudited) = (200, 2, true)
        (settings.sharedByteCountMin, settings.notifiedCountMax, settings.newWatchCountMax) = (16, 1, 2)
        settings.keptOutputByteCountMax = 64
        if world.options.hasSmallMemoryBudget { settings.memoryWaitByteCount = 300 }
        if world.options.hasRateLimits {
            settings.rateLimits.limits[.session] = RateLimitSettings.Limit(requestCount: 60, byteCount: 0)
        }
        return settings
    }

    /// Ends the process's reference cycles.
    func abandon() {
        gateway.stopTicks()
        gateway.stop()
        timers = [:]
        for socket in exchange(&sockets, with: []) { socket.abandon() }
        ownGateway = nil
    }

    // MARK: The event loop

    func tick() {
        tickMicroseconds = replica.face.microseconds
        // Installing a snapshot replaces the tree.
        engine.read { tree in
            tree.lists.servesStaleLists = world.options.mutant == .staleList
            if world.options.hasSmallSteps { tree.lists.byteCountMax = 3_000 }
        }
        gateway.tick()
        world.counters.withheldMessages += gateway.withheld.count
        for socket in sockets { socket.tick(gateway) }
        let lost = gateway.lostWakeUp { logins.contains(ObjectIdentifier($0)) }
        if let lost { world.fail(.liveness, "lost wake-up at \(replica): \(lost)") }
    }

    /// Runs `body` on this event loop, unless the process ends first.
    func schedule(after microseconds: UInt64, _ body: @escaping () -> Void) {
        timerCount += 1
        timers[timerCount] = body
        world.schedule(.timer(replica.place, runCount: replica.runCount, number: timerCount), after: microseconds)
    }

    func fire(_ number: Int) { timers.removeValue(forKey: number)?() }

    /// Lets the threads that load pages and encode large replies start, if they have work.
    func scheduleReads() {
        guard !engine.reads.isIdle, !exchange(&areReadsDue, with: true) else { return }
        let delay = world.load?.condition == .slowLogReads ? 4 * SustainedLoad.readMicroseconds : 1
        schedule(after: delay + world.generator.next() % 2_000) { [self] in
            areReadsDue = false
            if replica.onOtherThread(engine.reads.step) { gateway.processCompletions() }
        }
    }

    // MARK: GatewayHost

    var nanoseconds: Int64 {
        Int64(world.options.mutant == .readBeforeClock ? tickMicroseconds : replica.face.microseconds) * 1_000
    }

    func scheduleTurnEnd() { world.scheduleIterationEnd(replica) }

    func schedulePoll() {
        // A driver with many sockets takes a while to return to a paused delivery.
        let most = world.plan.iterationMicroseconds * (engine.isDeliveryPaused ? 3 : 1)
        schedule(after: 1 + world.generator.next() % most) { [self] in gateway.poll() }
    }

    func schedule(atNanoseconds time: Int64, _ body: @escaping () -> Void) {
        schedule(after: 1 + UInt64(max(time - nanoseconds, 0)) / 1_000, body)
    }

    func willWrite(toSocketCount count: Int) {}
    func didWrite() {}
    var makeBlock: @Sendable (RawSpan) -> any OutputBlock { { SimulatedSocket.Block(bytes: [UInt8](copying: $0)) } }
    func randomNumber() -> UInt64 { world.generator.next() }
    var closedReason: String? { nil }

    /// The audit log stalls for 20 ms in every half second.
    var isAuditBehind: Bool { replica.face.tick.rawValue % 500 < 20 }

    func displayName(of identity: ClientIdentities.Identity) -> [UInt8] { identity.name }
    func digest(of bytes: [UInt8]) -> [UInt8] { bytes }
    func administer(_ body: RawSpan, from connection: Connection, into bytes: ByteBuilder) -> ErrorCode { .noAuth }

    func reconfiguration(_ body: RawSpan, identities: RawSpan) throws(ServerChangeRefusal) -> SetServersBody {
        throw ServerChangeRefusal(.reconfigDisabled, "the simulator's operator changes the servers")
    }

    func reconfigured(by connection: Connection) {}
    func engineStopped(_ reason: String) {}
}

/// Carries the engine's wake-ups to the gateway.
// The engine calls it within a call of the world, on the world's thread.
final class WakeLine: @unchecked Sendable {
    weak var host: SimulatedHost?
    /// Set while the world does the work of another thread, for which it schedules the completions itself.
    var isOtherThread = false

    func wake() { if !isOtherThread { host?.gateway.load.wakeEngine() } }
}
