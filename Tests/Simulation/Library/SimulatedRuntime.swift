import AviaryClient
import AviaryCommon
import CoreTypes
import PosixIO

/// Runs the real Swift library on the world's thread: its tasks, timers and connections (article *0024*).
// Only the world's thread uses it.
final class SimulatedRuntime: ClientRuntime, TaskExecutor, @unchecked Sendable {
    private struct Body: @unchecked Sendable { let run: () async throws -> Void }

    /// Nil after `stop`.
    private weak var world: World?
    private let thread = DedicatedThread.current
    var random: SplitMix64
    private(set) var nanoseconds: Int64 = 0
    private(set) var taskCount = 0
    private var ready: [() -> Void] = []
    private var isRunDue = false
    private var timers = EventQueue<() -> Void>()
    private var sessions: [SessionMachine] = []
    private var schedulers: [TransactionScheduler] = []

    init(_ world: World) {
        self.world = world
        random = SplitMix64(seed: world.options.seed ^ 0x11B2)
    }

    var isStopped: Bool { world == nil }

    // MARK: For programs

    /// Starts a task. An error ends it, as it would end a program.
    func spawn(_ body: @escaping () async throws -> Void) {
        taskCount += 1
        Task(executorPreference: self) { [self, body = Body(run: body)] in
            try? await body.run()
            taskCount -= 1
        }
    }

    func letTimePass(microseconds: UInt64) async throws {
        await withCheckedContinuation { done in
            schedule(afterNanoseconds: Int64(microseconds) * 1_000) { done.resume() }
        }
        if isStopped { throw CancellationError() }
    }

    /// Returns a client once the tenant's root exists, or throws if the safety phase ends without it.
    func connect() async throws -> ZooKeeperClient {
        var options = ZooKeeperClient.Options()
        options.runtime = self
        options.sessionTimeoutMilliseconds = Int(world?.plan.sessionTimeoutMilliseconds ?? 0)
        let servers = (1...(world?.replicas.count ?? 1)).map { "replica:\($0)" }.joined(separator: ",")
        let client = try await ZooKeeperClient.connect(servers, options: options)
        watch(client.transactions)
        try await client.sync()
        while try await client.exists(Tenant.root) == nil {
            guard world?.phase == .safety else { throw CancellationError() }
            try await letTimePass(microseconds: 100_000)
        }
        return client
    }

    /// Checks a scheduler for lost wake-ups, for as long as a program has it.
    func watch(_ scheduler: TransactionScheduler) {
        scheduler.plantLostWakeUp(of: world?.options.mutant?.lostTransactionWakeUp)
        for index in schedulers.indices.reversed() where isKnownUniquelyReferenced(&schedulers[index]) {
            schedulers.remove(at: index)
        }
        schedulers.append(scheduler)
    }

    // MARK: For the world

    /// Runs everything that is due.
    func run(at time: SimulatedTime) {
        nanoseconds = Int64(time.rawValue) * 1_000
        isRunDue = true
        while let (_, timer) = timers.pop(through: time) { timer() }
        while !ready.isEmpty {
            for job in exchange(&ready, with: []) { job() }
        }
        isRunDue = false
        for case let wait? in schedulers.map(\.lostWakeUp) {
            world?.fail(.liveness, "lost wake-up in the library: \(wait)")
        }
    }

    /// Ends all sessions, and lets their tasks finish outside the world.
    func stop() {
        guard let start = world.take()?.now else { return }
        for session in exchange(&sessions, with: []) { session.abort() }
        for count in 0..<100 as Range<UInt64> { run(at: start.adding(microseconds: count * 1_000_000)) }
        timers = EventQueue()
        schedulers = []
    }

    // MARK: For the library

    var runsTasksOffLoop: Bool { false }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        execute { unsafe job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    func execute(_ body: @escaping @Sendable () -> Void) {
        invariant(DedicatedThread.current == thread, "the library has left the simulator's thread")
        ready.append(body)
        if !exchange(&isRunDue, with: true) { world?.schedule(.libraryRuns, after: 1) }
    }

    func offload(_ body: @escaping @Sendable () -> Void) { execute(body) }

    func schedule(afterNanoseconds delay: Int64, _ body: @escaping @Sendable () -> Void) {
        schedule(
            at: (world?.now ?? SimulatedTime(rawValue: UInt64(nanoseconds) / 1_000)).adding(
                microseconds: 1 + UInt64(delay) / 1_000), body)
    }

    func schedule(at time: SimulatedTime, _ body: @escaping () -> Void) {
        timers.push(body, at: time)
        world?.schedule(.libraryRuns, at: time)
    }

    func randomNumber() -> UInt64 { random.next() }

    func reloadKeys() {}

    func dial(_ server: ServerAddress, timeoutMilliseconds: Int64, for session: SessionMachine) {
        if !isStopped, !sessions.contains(where: { $0 === session }) { sessions.append(session) }
        schedule(afterNanoseconds: 200_000) { [self] in
            guard let replica = world?.replicas[server.port - 1] else { return session.abort() }
            guard replica.host != nil else { return session.dialFailed("connection refused") }
            session.opened(LibraryChannel(to: replica, session: session, runtime: self))
        }
    }
}

/// The library's end of a `SimulatedSocket`.
// Only the world's thread uses it.
private final class LibraryChannel: ServerChannel, SocketPeer, @unchecked Sendable {
    private let socket: SimulatedSocket
    private let session: SessionMachine
    private let runtime: SimulatedRuntime

    init(to replica: SimulatedReplica, session: SessionMachine, runtime: SimulatedRuntime) {
        socket = SimulatedSocket(to: replica)
        self.session = session
        self.runtime = runtime
        socket.peer = self
    }

    func write(emptying frames: ByteBuilder) {
        let bytes = [UInt8](copying: frames.bytes)
        frames.removeAll()
        if !runtime.isStopped { socket.send(bytes: bytes) }
    }

    func close() {
        socket.peer = nil
        if !runtime.isStopped { socket.sendEnd() }
    }

    func serverWrote(frame: RawSpan, arrival: SimulatedTime) {
        let bytes = [UInt8](copying: frame)
        runtime.schedule(at: arrival) { [self] in
            guard unsafe !session.take(frame: bytes.span.bytes, on: self) else { return }
            socket.replica.world.fail(.safety, "\(socket.replica) sent a reply that the library does not expect")
        }
    }

    func serverClosed(arrival: SimulatedTime) {
        runtime.schedule(at: arrival) { [self] in session.lost(self, "the server closed the connection") }
    }

    func serverRead(xid: Int32) {}
}
