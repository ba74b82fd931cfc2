import CoreTypes
import ReplicaEngine
import ZnodeTransactions
import ZnodeTree
import ZooKeeperWire

/// Simulated programs that run pipelined transactions and keep views open, at any replica. One embeds the engine. The other
/// sends its commits, view reads and priority tickets through the gateway.
///
/// When a commit is first applied, its calls run again on `SerialModel`, and must give the results that the program
/// saw. A view must match the model at the view's zxid for as long as it can be read.
final class Transactors {
    private final class Program {
        unowned let replica: SimulatedReplica
        /// Nil for the program that embeds the engine.
        let link: ProgramLink?
        let attachment: AttachmentID
        let end: SimulatedTime
        var session = SessionID.none
        var submittedCount = 0
        var pipeline = TransactionPipeline()
        var settledCount = 0
        var commitCount = 0

        init(_ replica: SimulatedReplica, _ attachment: AttachmentID, link: ProgramLink?, end: SimulatedTime) {
            self.replica = replica
            self.link = link
            self.attachment = attachment
            self.end = end
        }
    }

    private struct Attempt {
        let steps: [TransactionStep]
        let results: [TransactionStep.Result]
        let isSpeculative: Bool
        /// The closure threw, so the commit only validates its reads.
        let isAborted: Bool
    }

    private unowned let world: World
    private var steps: StepGenerator
    private var programs: [Program?] = [nil, nil]
    private var attempts: [Attempt] = []
    /// The session that holds a priority ticket.
    private var ticket: ProgramLink?
    /// The model after each commit.
    private var states: [(zxid: Int64, model: SerialModel)] = [(0, SerialModel())]
    /// The last zxid of the slots that `states` includes.
    private var checkedZxid: Int64 = 0
    /// Reads of views that are ahead of the model, because they opened within a slot that no replica has completed.
    private var uncheckedReads: [(zxid: Int64, step: TransactionStep, seen: TransactionStep.Result)] = []
    private var views: [(view: LocalView, tree: SharedTree, place: Int)] = []

    init(_ world: World) {
        self.world = world
        steps = StepGenerator(random: SplitMix64(seed: world.options.seed ^ 0x7A11))
    }

    func act() {
        guard world.phase == .safety else { return ticket.take()?.close() ?? () }
        world.schedule(.transactorsAct, after: 1 + steps.random.around(steps.random.oneIn(2) ? 500 : 30_000))
        checkView()
        let index = steps.random.index(programs.count)
        guard let program = programs[index], world.now < program.end, program.link?.isOver != true else {
            return connect(index)
        }
        if let response = program.link?.response { program.session = response.session }
        guard program.session != .none, !program.replica.isPaused, let engine = program.replica.engine else { return }
        program.replica.setClocks(world.now)
        for _ in 0...steps.random.index(3) { try? transact(program, engine) }
        world.scheduleIterationEnd(program.replica)
        guard steps.random.oneIn(3) else { return }
        if let link = program.link, link.isIdle { use(link, of: program) }
        if views.count == 6 { views.remove(at: steps.random.index(views.count)) }
        views.append((openView(engine.shared, at: program.replica), engine.shared, program.replica.place))
    }

    // MARK: Sessions

    private func connect(_ index: Int) {
        disconnect(index)
        let replica = world.replicas[steps.random.index(world.replicas.count)]
        guard let engine = replica.engine, !replica.isPaused, !engine.isInstalling, engine.stopReason == nil else {
            return
        }
        replica.setClocks(world.now)
        let end = world.now.adding(microseconds: 1_000_000)
        guard index == 0 else {
            return programs[index] = Program(replica, .none, link: ProgramLink(to: replica), end: end)
        }
        let attachment = engine.makeAttachment(for: replica)
        programs[index] = Program(replica, attachment, link: nil, end: end)
        _ = engine.openSession(attachment, timeoutMilliseconds: 1_500, password: SessionPassword(high: 3, low: 3))
        world.scheduleIterationEnd(replica)
    }

    private func disconnect(_ index: Int) {
        guard let program = programs[index].take() else { return }
        if let link = program.link { link.close() } else { program.replica.detaching.append(program.attachment) }
    }

    func lose(_ replica: SimulatedReplica) {
        for index in programs.indices where programs[index]?.replica === replica { disconnect(index) }
    }

    func note(_ event: SessionEvent) {
        for case let program? in programs where program.attachment == event.attachment {
            program.session = event.kind == .opened ? event.session : .none
        }
    }

    // MARK: Transactions

    private func transact(_ program: Program, _ engine: ReplicaEngine) throws {
        let view = openView(engine.shared, at: program.replica)
        guard let next = engine.read({ $0.session(program.session)?.nextSequence }), program.submittedCount < next + 12,
            try view.znode(at: Array(Tenant.root.utf8), wantsData: false) != nil
        else { return }
        let commitCount = engine.read { $0.transactionCounts.commits }
        var draft = program.pipeline.begin(
            view, settledCount: Int(next) - 1 - program.settledCount, commitCount: commitCount - program.commitCount)
        program.commitCount = commitCount
        draft.checksRanges = !steps.random.oneIn(8)
        program.settledCount = Int(next) - 1
        // An empty ACL fails only at commit, so its successors read writes that never happen.
        let (calls, acl) = (steps.transaction(), steps.random.oneIn(10) ? ACL([]) : .worldAnyoneAll)
        let results = try calls.map { try $0.run(in: &draft, acl: acl) }
        let attempt = Attempt(
            steps: calls, results: results, isSpeculative: draft.isSpeculative, isAborted: steps.random.oneIn(10))
        if attempt.isAborted { draft.discardWrites() }
        let body = ByteBuilder()
        mutated(draft).encode(into: body)
        WriteTag.attempt(attempts.count).append(to: body)
        if let link = program.link {
            link.call(.multi) {
                $0.append(body.bytes)
            } completion: { [unowned link] header, _ in
                // A refused commit has no sequence number, which the pipeline counts on.
                if header.error == .systemError { link.close() }
            }
        } else {
            let result = engine.submit(
                kind: OpCode.multi.rawValue, session: program.session, attachment: program.attachment,
                sequence: UInt64(program.submittedCount + 1), identities: RawSpan(), body: body.bytes)
            guard result == .accepted else { return }
        }
        program.submittedCount += 1
        program.pipeline.append(&draft)
        attempts.append(attempt)
    }

    /// Reads a view through the gateway. Sometimes another session takes a ticket that claims the clients' znodes, until it
    /// ends. A run with a faulty replica has none, because a ticket can delay a write for a second.
    private func use(_ link: ProgramLink, of program: Program) {
        if ticket?.isOver == true || steps.random.oneIn(4) { ticket.take()?.close() }
        if ticket == nil, world.hardship.ailing == nil, steps.random.oneIn(8) {
            ticket = ProgramLink(to: program.replica)
            ticket?.call(.create) {
                let path = "\(TicketQueue.parent)/\(TicketQueue.prefix)"
                $0.append(createRequest: path, data: Array("/a/\n/b/\n/q/\n/a\n/b".utf8), mode: .ephemeralSequential)
            }
        }
        let step = steps.read()
        link.call(
            .openView,
            completion: { [unowned self, unowned link] header, body in
                var reader = JuteReader(body)
                guard header.error == .ok, let id = try? reader.int64(), let zxid = try? reader.int64() else { return }
                read(step, in: WireView(id: id, zxid: zxid), link)
            })
    }

    /// Repeats a step until the view has fetched all that it needs.
    private func read(_ step: TransactionStep, in view: WireView, _ link: ProgramLink) {
        var reader = TransactionDraft(view)
        let seen = try? step.run(in: &reader, acl: .worldAnyoneAll)
        if view.fetchMissing(over: link, then: { [unowned self, unowned link] in read(step, in: view, link) }) {
            return
        }
        link.call(.closeView) { $0.append(bigEndian: view.id) }
        guard let seen, seen != .refused(.viewExpired) else { return }
        world.counters.wireViewReads += 1
        uncheckedReads.append((view.zxid, step, seen))
        checkReads()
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

    /// Called once for each slot, in order.
    func check(_ applied: AppliedSlot) {
        for result in applied.results where result.outcome == .executed && result.sequence > 0 {
            guard case .attempt(let index)? = applied.tag(of: result) else { continue }
            let attempt = attempts[index]
            guard result.error == .ok, !applied.failedMultis.contains(result.zxid) else {
                world.counters.failedCommits += 1
                continue
            }
            var model = states[states.count - 1].model
            for (step, seen) in zip(attempt.steps, attempt.results) where model.run(step) != seen {
                return world.fail(
                    .safety, "the transaction at zxid \(result.zxid.rawValue) is not serializable: \(step) gave \(seen)"
                )
            }
            if !attempt.isAborted { states.append((result.zxid.wireValue, model)) }
            if attempt.isSpeculative { world.counters.pipelinedCommits += 1 }
        }
        checkedZxid = applied.lastZxid.wireValue
        checkReads()
    }

    // MARK: Views

    private func openView(_ tree: SharedTree, at replica: SimulatedReplica) -> LocalView {
        let deadline = replica.face.tick.adding(milliseconds: 2_000)
        return LocalView(tree.withLock { $0.openView(until: deadline, byteCountMax: 400_000) }, of: tree)
    }

    private func checkView() {
        views.removeAll { world.replicas[$0.place].engine?.shared !== $0.tree }
        guard !views.isEmpty else { return }
        let (view, tree, place) = views[steps.random.index(views.count)]
        guard view.zxid <= tree.withLock({ $0.lastZxid.wireValue }) else {
            return world.fail(.safety, "the view at zxid \(view.zxid) is ahead of its tree")
        }
        defer { checkReads() }
        for _ in 0..<4 {
            let step = steps.read()
            let bug = if case .get = step { Mutant.viewSeesNewData } else { Mutant.viewSeesNewChildren }
            var reader = TransactionDraft(
                world.options.mutant == bug ? openView(tree, at: world.replicas[place]) : view)
            guard let seen = try? step.run(in: &reader, acl: .worldAnyoneAll), seen != .refused(.viewExpired) else {
                return
            }
            uncheckedReads.append((view.zxid, step, seen))
            if view.zxid > checkedZxid { world.situations.note(.viewWithinSlot) }
            if view.zxid < states[states.count - 1].zxid { world.counters.oldViewReads += 1 }
        }
    }

    private func checkReads() {
        for (zxid, step, seen) in uncheckedReads where zxid <= checkedZxid {
            var model = states.last { $0.zxid <= zxid }?.model
            guard model?.run(step) == seen else {
                return world.fail(.safety, "the view at zxid \(zxid) is inconsistent: \(step) gave \(seen)")
            }
        }
        uncheckedReads.removeAll { $0.zxid <= checkedZxid }
    }
}
