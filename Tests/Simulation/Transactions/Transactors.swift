import Aviary
import AviaryClient
import AviaryCommon
import CoreTypes
import ReplicaEngine
import ZnodeTransactions
import ZnodeTree
import ZooKeeperWire

/// Programs that run the real library's transactions and keep views open. One embeds the engine of a changing replica, and the
/// other has a `ZooKeeperClient`. Every call must end once the faults are over.
final class Transactors {
    private struct Abort: Error {}

    private unowned let world: World
    let runtime: SimulatedRuntime
    let checker: SerialChecker
    private var steps: StepGenerator
    private var embedded: (host: EmbeddedHost, end: SimulatedTime)?
    private var client: ZooKeeperClient?
    /// The unfinished transactions of the embedded program and of the client.
    private var openCounts = [0, 0]
    /// A session that holds a priority ticket.
    private var ticket: ProgramLink?
    private var views: [(view: LocalView, tree: SharedTree, place: Int)] = []
    private var hasTriedQueue = false
    private var transactionCount = 0

    init(_ world: World) {
        self.world = world
        runtime = SimulatedRuntime(world)
        checker = SerialChecker(world)
        steps = StepGenerator(random: SplitMix64(seed: world.options.seed ^ 0x7A11))
    }

    func start() {
        LockPrograms(world, runtime: runtime).start()
        runtime.spawn { [self] in
            while world.phase == .safety, client == nil, !runtime.isStopped { client = try? await runtime.connect() }
        }
        runtime.spawn { [self] in
            while world.phase == .safety {
                act()
                try await runtime.letTimePass(microseconds: steps.random.around(steps.random.oneIn(2) ? 500 : 30_000))
            }
            ticket.take()?.close()
            embedded.take()?.host.end()
        }
    }

    /// Called while the cluster is healthy and quiet. Returns whether all programs have ended.
    func settle() -> Bool {
        guard runtime.taskCount == 0 else { return false }
        guard exchange(&hasTriedQueue, with: true) || world.options.isSlow else {
            QueueTrial(world, runtime: runtime).start()
            return false
        }
        client = nil
        checker.finish()
        return true
    }

    func stop() {
        client = nil
        embedded.take()?.host.end()
        runtime.stop()
    }

    private func act() {
        checkView()
        checkEmbeddedReads()
        embedded?.host.followTickets()
        if steps.random.oneIn(2) {
            guard let client else { return }
            startTransactions(on: client, program: 1)
            if steps.random.oneIn(4), runtime.taskCount < 24 {
                runtime.spawn { [self] in try await read(with: client) }
            }
            return
        }
        guard let (host, end) = embedded, world.now < end else { return embed() }
        guard host.session != .none, !host.replica.isPaused, let tree = host.replica.engine?.shared,
            (try? host.statUnvalidated(Tenant.root)) != nil
        else { return }
        startTransactions(on: host, program: 0)
        guard steps.random.oneIn(3) else { return }
        changeTicket(at: host.replica)
        if views.count == 6 { views.remove(at: steps.random.index(views.count)) }
        views.append((host.replica.openView(of: tree), tree, host.replica.place))
    }

    // MARK: The embedded program

    private func embed() {
        embedded.take()?.host.end()
        let replica = world.replicas[steps.random.index(world.replicas.count)]
        guard let engine = replica.engine, !replica.isPaused, !engine.isInstalling, engine.stopReason == nil else {
            return
        }
        replica.setClocks(world.now)
        embedded = (EmbeddedHost(replica, engine, runtime: runtime), world.now.adding(microseconds: 1_000_000))
        world.scheduleIterationEnd(replica)
    }

    /// Whenever the library would let a program read a replica, that replica must be as fresh as a server's.
    private func checkEmbeddedReads() {
        let timeout = max(Int(world.plan.sessionTimeoutMilliseconds), 1_000)
        for replica in world.replicas where !replica.isPaused {
            guard let engine = replica.engine, engine.isClustered else { continue }
            let bound = StalenessBound(sessionTimeoutMilliseconds: timeout)
            bound.follow(engine)
            let isIgnored = world.options.mutant == .embeddedReadsUnbounded && engine.confirmedTick != nil
            guard isIgnored || !bound.isExceeded(at: replica.face.tick) else { continue }
            world.expectFreshRead(
                at: engine.appliedZxid, since: world.now, timeoutMilliseconds: UInt64(timeout),
                by: "a program on \(replica)")
        }
    }

    func lose(_ replica: SimulatedReplica) { if embedded?.host.replica === replica { embedded.take()?.host.end() } }

    func note(_ event: SessionEvent) {
        guard let host = embedded?.host, host.attachment == event.attachment else { return }
        host.session = event.kind == .opened ? event.session : .none
    }

    func note(_ result: CommandResult, body: RawSpan) {
        if let host = embedded?.host, host.attachment == result.attachment { host.applied(result, body: body) }
    }

    // MARK: Transactions

    private func startTransactions(on host: any TransactionHost, program: Int) {
        for _ in 0...steps.random.index(3) where openCounts[program] < 8 {
            openCounts[program] += 1
            runtime.spawn { [self] in
                defer { openCounts[program] -= 1 }
                let isHot = steps.random.oneIn(3)
                try await transact(
                    isHot ? steps.hotUpdate() : steps.transaction(), on: host, isSlow: isHot && steps.random.oneIn(4))
            }
        }
    }

    /// - Parameter isSlow: the closure loses its turn, and may start a task that writes what it has read.
    private func transact(_ calls: [TransactionStep], on base: any TransactionHost, isSlow: Bool) async throws {
        var attempt = SerialChecker.Attempt(call: .init(), steps: calls, isAborted: steps.random.oneIn(10))
        transactionCount += 1
        attempt.isCancelled = transactionCount.isMultiple(of: 32)
        // An empty ACL fails only at commit, so its successors read writes that never happen.
        let acl = steps.random.oneIn(10) ? ACL([ACLEntry]()) : .worldAnyoneAll
        var startsTask = isSlow && steps.random.oneIn(2)
        let host = TaggingHost(base: base) { [self] transaction, body, isReadOnly in
            if world.options.mutant != nil {
                body.removeAll()
                mutated(transaction.draft).encode(into: body)
            }
            attempt.isSpeculative = transaction.draft.isSpeculative
            attempt.isReadOnly = isReadOnly
            checker.tag(for: attempt).append(to: body)
        }
        let options = TransactionOptions(lockMilliseconds: steps.random.oneIn(5) ? 0 : 10)
        try await host.transactions.run(on: host, options) { transaction in
            if steps.random.oneIn(8) { transaction.draft.checksRanges = false }
            attempt.results = []
            for call in calls {
                attempt.results.append(try await transaction.edit("/") { try call.run(in: &$0, acl: acl) })
            }
            if exchange(&startsTask, with: false) {
                runtime.spawn { [self] in try await transact(steps.hotUpdate(), on: base, isSlow: false) }
            }
            if isSlow { try await runtime.letTimePass(microseconds: 50_000) }
            if attempt.isCancelled, world.options.mutant != .cancellationIgnored {
                unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
            }
            if attempt.isAborted { throw Abort() }
        }
        attempt.call.hasReturned = true
    }

    /// Sometimes another session takes a ticket that claims the clients' znodes, until it ends. A run with a faulty replica has
    /// none, because a ticket can delay a write for a second.
    private func changeTicket(at replica: SimulatedReplica) {
        if ticket?.isOver == true || steps.random.oneIn(4) { ticket.take()?.close() }
        guard ticket == nil, world.hardship.ailing == nil, steps.random.oneIn(8) else { return }
        ticket = ProgramLink(to: replica)
        ticket?.call(.create) {
            let path = "\(TicketQueue.parent)/\(TicketQueue.prefix)"
            $0.append(createRequest: path, data: Array("/a/\n/b/\n/q/\n/a\n/b".utf8), mode: .ephemeralSequential)
        }
    }

    private func mutated(_ draft: TransactionDraft) -> CommitRequest {
        var request = draft.request
        switch world.options.mutant {
        case .absenceUnchecked: request.reads.removeAll { $0.condition.presence == .absent }
        case .childrenUnchecked: for index in request.reads.indices { request.reads[index].condition.children = nil }
        case .rangesUnchecked: request.ranges = []
        case .statsUnchecked: request.stats = []
        case .predecessorAssumed where draft.isSpeculative:
            for index in request.reads.indices { request.reads[index].condition.content = .unread }
        default: break
        }
        return request
    }

    // MARK: Views

    private func read(with client: ZooKeeperClient) async throws {
        let step = steps.read()
        let view = try await client.openView()
        var seen = TransactionStep.Result.refused(.noNode)
        do {
            if case .get(let path) = step { seen = .data(try await view.get(String(utf8: path)).data) }
            if case .list(let path, let range) = step {
                let names = try await view.childNames(
                    of: String(utf8: path), after: range.after.map(String.init(utf8:)),
                    before: range.before.map(String.init(utf8:)),
                    limit: range.limit, descending: range.isDescending)
                seen = .names(names.map { Array($0.utf8) })
            }
        } catch {
            guard error.code == .noNode else { throw error }
        }
        world.counters.wireViewReads += 1
        checker.noteRead(step, seen: seen, at: view.zxid)
    }

    private func checkView() {
        views.removeAll { world.replicas[$0.place].engine?.shared !== $0.tree }
        guard !views.isEmpty else { return }
        let (view, tree, place) = views[steps.random.index(views.count)]
        guard view.zxid <= tree.withLock({ $0.lastZxid.wireValue }) else {
            return world.fail(.safety, "the view at zxid \(view.zxid) is ahead of its tree")
        }
        for _ in 0..<4 {
            let step = steps.read()
            let bug = if case .get = step { Mutant.viewSeesNewData } else { Mutant.viewSeesNewChildren }
            var reader = TransactionDraft(
                world.options.mutant == bug ? world.replicas[place].openView(of: tree) : view)
            guard let seen = try? step.run(in: &reader, acl: .worldAnyoneAll), seen != .refused(.viewExpired) else {
                return
            }
            checker.noteRead(step, seen: seen, at: view.zxid)
        }
    }
}
