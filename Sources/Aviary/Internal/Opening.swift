internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import ReplicaEngine
internal import Synchronization
internal import SystemPackage

/// The result of opening a store.
enum Opened: Sendable {
    case opened(EngineDriver, SharedTree, LocalSession)
    /// Opening failed. If a driver was already started, the caller must join it.
    case failed(AviaryError, EngineDriver?)
}

/// Opens an engine on a dedicated thread, starts its driver, and opens the store's built-in session.
final class Opening: Sendable {
    private let directory: String
    /// The validated configuration, or nil for a standalone store.
    private let cluster: ClusterConfiguration?
    private let options: StoreOptions
    private let thread = Mutex<DedicatedThread?>(nil)
    private let isGivenUp = Atomic<Bool>(false)
    /// Why the replica is not serving yet, if a lack of disk space is the cause.
    let diskProblem = Mutex<String?>(nil)
    private let number = Opening.count.wrappingAdd(1, ordering: .relaxed).newValue
    private let holder: DroppedStores.Holder

    private static let count = Atomic<UInt64>(0)

    init(directory: String, cluster: ClusterConfiguration?, options: StoreOptions) {
        self.directory = directory
        self.cluster = cluster
        self.options = options
        holder = DroppedStores.Holder(directory, number: number)
    }

    /// Starts opening the store on a dedicated thread.
    ///
    /// - Parameter done: called once with the result, from another thread.
    func run(_ done: @escaping @Sendable (Opened) -> Void) {
        thread.withLock { thread in
            thread = DedicatedThread(name: "aviary-open") { [self] in
                open(done)
            }
        }
    }

    /// Records that the caller of `open` has timed out or was cancelled. The opening thread then stops waiting for
    /// peers, and later `open` calls for this directory wait until that thread has released it.
    func giveUp() {
        isGivenUp.store(true, ordering: .relaxed)
        holder.setThread(nil)
        DroppedStores.add(holder)
    }

    /// Called when an `open` finishes after its caller has stopped waiting. Later `open` calls need no longer wait for
    /// this one: it has either failed and released the directory, or produced a store that has its own entry in
    /// `DroppedStores`.
    func lateEnded() { holder.end() }

    /// Waits for the opening thread to exit.
    func join() {
        thread.withLock { thread in
            thread?.join()
            thread = nil
        }
    }

    private func open(_ done: @escaping @Sendable (Opened) -> Void) {
        DroppedStores.removeEnded()
        // A store that the program released without `close` shuts down in the background. Wait for it, because it may
        // still hold the directory lock, the peer port or its replica number in an in-process network.
        DroppedStores.wait(for: directory, before: number) { isGivenUp.load(ordering: .relaxed) }
        do throws(AviaryError) {
            try checkPaths()
            if let cluster { try openReplica(of: cluster, done) } else { try openStandalone(done) }
        } catch {
            done(.failed(error, nil))
        }
    }

    /// A mistyped path must not look like a store that has lost its data.
    private func checkPaths() throws(AviaryError) {
        for path in [directory, options.logDirectory].compactMap(\.self) {
            let parent = FilePath(path).removingLastComponent()
            guard !parent.isEmpty, parent != FilePath(directory), (try? RealFileSystem().exists(parent)) == false else {
                continue
            }
            throw AviaryError(
                .directoryNotUsable, "\(path): its parent directory does not exist; check the path, or create \(parent)"
            )
        }
        guard options.requiresExistingStore, (try? DataDirectory.exists(at: FilePath(directory))) == false else {
            return
        }
        throw AviaryError(
            .directoryNotUsable,
            "\(directory) holds no store, and requiresExistingStore is set; check the path, and that its volume is mounted"
        )
    }

    // MARK: Standalone

    private func openStandalone(_ done: @escaping @Sendable (Opened) -> Void) throws(AviaryError) {
        let wake = EngineWake()
        let engine: ReplicaEngine
        do throws(EngineError) {
            engine = try ReplicaEngine.open(directory: directory, options: options.standaloneEngineOptions) {
                wake.raise()
            }
        } catch {
            throw AviaryError(error)
        }
        let gateway = EmbeddedGateway(member: nil)
        engine.register(gateway)
        let tree = engine.shared
        let driver = try EngineDriver(
            engine: engine, gateway: gateway, wake: wake, options: options, directory: directory)
        driver.start()
        openOwnSession(driver, tree, done)
    }

    /// Opens the hidden session for the store's own writes, and ends any hidden sessions left by killed processes.
    private func openOwnSession(
        _ driver: EngineDriver, _ tree: SharedTree, _ done: @escaping @Sendable (Opened) -> Void
    ) {
        _ = driver.perform { engine, gateway in
            engine.endHiddenSessions()
            gateway.open(timeoutMilliseconds: 0, isHidden: true, on: engine) { result in
                switch result {
                case .success(let own): done(.opened(driver, tree, own))
                case .failure(let error):
                    _ = driver.stop { _ in done(.failed(error, driver)) }
                }
            }
        }
    }

    // MARK: In a cluster

    private func openReplica(
        of cluster: ClusterConfiguration, _ done: @escaping @Sendable (Opened) -> Void
    ) throws(AviaryError) {
        let deadline = MonotonicClock.tick.adding(
            milliseconds: UInt64(UInt32(clamping: max(cluster.openTimeoutMilliseconds, 1))))
        let wake = EngineWake()
        let replica = try EmbeddedReplica(cluster, directory: directory, options: options.engineOptions, wake: wake)
        let engine = try replica.bootstrap(until: deadline) { isGivenUp.load(ordering: .relaxed) }
        let gateway = EmbeddedGateway(member: replica.member)
        engine.register(gateway)
        let tree = engine.shared
        let driver = try EngineDriver(
            engine: engine, gateway: gateway, wake: wake, replica: replica,
            staleness: StalenessBound(sessionTimeoutMilliseconds: cluster.sessionTimeoutMilliseconds),
            options: options, directory: directory)
        driver.start()
        switch openOwnSession(driver, cluster, until: deadline) {
        case .success(let own): done(.opened(driver, tree, own))
        case .failure(let error): _ = driver.stop { _ in done(.failed(error, driver)) }
        }
    }

    /// Opens the built-in session of a replica. It is an ordinary session, which the cluster expires if this process
    /// dies.
    ///
    /// The leader orders the command that opens the session after all earlier writes, and this replica applies commands
    /// in order. So once the session is open, the replica has caught up with every write acknowledged earlier.
    private func openOwnSession(
        _ driver: EngineDriver, _ cluster: ClusterConfiguration, until deadline: Tick
    ) -> Result<LocalSession, AviaryError> {
        let timeout = UInt32(clamping: max(cluster.sessionTimeoutMilliseconds, 1))
        let answer = OneShotValue<Result<LocalSession, AviaryError>>()
        _ = driver.perform { engine, gateway in
            gateway.open(timeoutMilliseconds: timeout, isHidden: false, isRenewable: true, on: engine) {
                answer.set($0)
            }
        }
        while case let now = MonotonicClock.tick, now < deadline, !isGivenUp.load(ordering: .relaxed) {
            let milliseconds = min(deadline.rawValue - now.rawValue, Self.pollMilliseconds)
            if let result = answer.wait(milliseconds: milliseconds) { return result }
            _ = driver.perform { [self] engine, _ in
                let problem = EmbeddedReplica.diskProblem(of: engine)
                diskProblem.withLock { $0 = problem }
            }
        }
        let reason = OneShotValue<AviaryError>()
        _ = driver.perform { engine, gateway in
            guard let member = gateway.member else { return }
            reason.set(EmbeddedReplica.notReady(cluster, member, engine))
        }
        return .failure(
            reason.wait(milliseconds: Self.reasonMilliseconds) ?? AviaryError(.notReady, "the replica is not serving"))
    }

    /// The interval for checking whether the caller has stopped waiting.
    private static let pollMilliseconds: UInt64 = 100

    /// How long to wait for the driver to explain why it is not ready. This allows for one iteration on a heavily
    /// loaded machine.
    private static let reasonMilliseconds: UInt64 = 10_000
}

extension AviaryError {
    /// Converts an error from opening the engine.
    init(_ error: EngineError) {
        let code: Code =
            switch error.kind {
            case .directoryInUse: .directoryInUse
            case .newerVersion: .newerVersion
            case .directoryNotUsable, .misconfigured: .directoryNotUsable
            case .damaged, .damagedStore: .damaged
            case .diskFull: .diskFull
            case .stopped: .stopped
            }
        self.init(code, error.description)
    }
}

/// A value that one thread sets once and another thread waits for.
final class OneShotValue<Value: Sendable>: Sendable {
    private let value = Mutex<Value?>(nil)
    private let given = WakeSignal()

    func set(_ value: Value) {
        self.value.withLock { $0 = value }
        given.signal()
    }

    /// Blocks until the value is set, or returns nil after the timeout. Call this from one thread only.
    func wait(milliseconds: UInt64) -> Value? {
        _ = given.wait(nanoseconds: milliseconds * 1_000_000)
        return value.withLock { $0 }
    }
}
