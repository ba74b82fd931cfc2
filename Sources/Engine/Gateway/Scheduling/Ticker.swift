internal import CoreTypes
internal import ReplicaEngine

/// Runs a host's tick when the engine needs it, and whenever input has woken a resting engine anyway.
final class Ticker {
    private let engine: ReplicaEngine
    private let host: any GatewayHost
    private let isIdle: () -> Bool
    /// Nil once the ticks have stopped.
    private var tick: (() -> Void)?
    /// Whether the next tick is later than the earliest one. An embedded store's driver also plans ticks for the engine.
    @safe @exclusivity(unchecked) private var isResting = false
    private var due = Tick(rawValue: 0)
    /// The times of the host's timers. A timer is never canceled, because it can serve a later tick.
    private var timers: [Tick] = []

    /// - Parameter isIdle: whether the gateway has no work that waits for a tick.
    init(_ engine: ReplicaEngine, _ host: any GatewayHost, isIdle: @escaping () -> Bool, tick: @escaping () -> Void) {
        self.engine = engine
        self.host = host
        self.isIdle = isIdle
        self.tick = tick
        plan()
    }

    func stop() { tick = nil }

    /// Called at the end of each turn, which may have interrupted a rest.
    @inline(__always)
    func turnEnded(at now: @autoclosure () -> Tick) {
        guard isResting else { return }
        plan(mayRest: now() < engine.earliestTick)
    }

    private func plan(mayRest: Bool = true) {
        expect(engine.planTick(mayRest: mayRest && isIdle()))
        isResting = engine.isResting
    }

    private func expect(_ time: Tick) {
        due = time
        guard !timers.contains(where: { $0 <= time }) else { return }
        timers.append(time)
        host.schedule(atNanoseconds: Int64(time.rawValue) * 1_000_000) { [self] in fire(time) }
    }

    private func fire(_ time: Tick) {
        timers.removeAll { $0 == time }
        guard let tick else { return }
        guard max(time, Tick(nanoseconds: host.nanoseconds)) >= due else { return expect(due) }
        isResting = false
        tick()
        if self.tick != nil { plan() }
    }
}
