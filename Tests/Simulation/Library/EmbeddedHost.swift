import AviaryCommon
import CoreTypes
import ReplicaEngine
import ZnodeTransactions
import ZnodeTree
import ZooKeeperWire

/// Connects the real transaction scheduler to a replica's engine, as the threads of an embedded store do.
// Only the world's thread uses it.
final class EmbeddedHost: TransactionHost, @unchecked Sendable {
    let transactions: TransactionScheduler
    let dataByteCountMax = Limits.frameByteCountDefault
    unowned let replica: SimulatedReplica
    let attachment: AttachmentID
    var session = SessionID.none
    /// Nil once the program has ended.
    private var engine: ReplicaEngine?
    private let runtime: SimulatedRuntime
    private let tickets: TransactionPriority
    private var sequence: UInt64 = 0
    private var waiting: [(sequence: UInt64, call: LimitedCall<(ResultBody, Int64)>)] = []
    private var pipeline = TransactionPipeline()
    /// The sequence numbers of the commits in `pipeline`.
    private var predicted: [UInt64] = []
    private var commitCount = 0

    private static let ended = AviaryError(.outcomeUnknown, "the program has ended")

    init(_ replica: SimulatedReplica, _ engine: ReplicaEngine, runtime: SimulatedRuntime) {
        self.replica = replica
        self.engine = engine
        self.runtime = runtime
        transactions = TransactionScheduler(
            commitByteCountMax: Limits.embeddedWriteByteCountMax, viewLifetimeMilliseconds: 2_000, runtime: runtime)
        tickets = TransactionPriority(engine)
        attachment = engine.makeAttachment(for: replica)
        runtime.watch(transactions)
        _ = engine.openSession(attachment, timeoutMilliseconds: 1_500, password: SessionPassword(high: 3, low: 3))
    }

    func end() {
        engine = nil
        replica.detaching.append(attachment)
        transactions.setForeignClaim(nil)
        for (_, call) in exchange(&waiting, with: []) { call.end(nil) }
    }

    func followTickets() {
        guard tickets.changesHands(at: runtime.nanoseconds) else { return }
        transactions.setForeignClaim(tickets.isHeld && tickets.holder?.session != session ? tickets.claim : nil)
    }

    func applied(_ result: CommandResult, body: RawSpan) {
        for (sequence, call) in waiting where sequence == result.sequence {
            call.end(result.error == .ok ? (ResultBody(copying: body), result.zxid.wireValue) : nil)
        }
        waiting.removeAll { $0.sequence == result.sequence }
    }

    /// Returns nil if the engine takes no command now.
    private func submit(_ operation: OpCode, _ body: RawSpan) -> LimitedCall<(ResultBody, Int64)>? {
        guard let engine, !replica.isPaused, session != .none else { return nil }
        replica.setClocks(replica.world.now)
        let result = engine.submit(
            kind: operation.rawValue, session: session, attachment: attachment, sequence: sequence + 1,
            identities: RawSpan(),
            body: body)
        guard result == .accepted else { return nil }
        replica.world.scheduleIterationEnd(replica)
        sequence += 1
        waiting.append((sequence, LimitedCall()))
        return waiting.last?.call
    }

    // MARK: TransactionHost

    func post(_ operation: OpCode, _ body: [UInt8]) { _ = unsafe submit(operation, body.span.bytes) }

    func submitCommit(_ body: ByteBuilder) async -> ResultBody? { await submit(.multi, body.bytes)?.value()?.0 }

    func sync() async {
        guard let last = waiting.last else { return }
        waiting.append((last.sequence, LimitedCall()))
        _ = await waiting.last?.call.value()
    }

    func statUnvalidated(_ path: String) throws(AviaryError) -> NodeStat? {
        guard let engine else { throw Self.ended }
        return (try? replica.openView(of: engine.shared).znode(at: Array(path.utf8), wantsData: false)).map {
            NodeStat($0.stat)
        }
    }

    func makeAttempt() -> any AttemptBackend { Attempt(self) }

    private final class Attempt: AttemptBackend {
        private let host: EmbeddedHost
        private var view: LocalView?
        let isViewCurrent = false

        init(_ host: EmbeddedHost) { self.host = host }

        func begin(isInTurn: Bool, awaitsCommits: Bool) async throws(AviaryError) -> WriteTransaction {
            if awaitsCommits { await host.sync() }
            guard let engine = host.engine, let next = engine.read({ $0.session(host.session)?.nextSequence }) else {
                throw EmbeddedHost.ended
            }
            let view = host.replica.openView(of: engine.shared)
            self.view = view
            var draft = TransactionDraft(view)
            if isInTurn {
                let settledCount = host.predicted.count { $0 < next }
                host.predicted.removeFirst(settledCount)
                let former = exchange(&host.commitCount, with: engine.read { $0.transactionCounts.commits })
                draft = host.pipeline.begin(view, settledCount: settledCount, commitCount: host.commitCount - former)
            }
            return WriteTransaction(draft, zxid: view.zxid, dataByteCountMax: host.dataByteCountMax)
        }

        func closeView() { view?.close() }

        func commit(_ transaction: WriteTransaction, as body: ByteBuilder, isReadOnly: Bool, turn: TransactionTurn?)
            async throws(AviaryError) -> (reply: ResultBody, zxid: Int64)
        {
            guard let call = host.submit(.multi, body.bytes) else { throw EmbeddedHost.ended }
            if let turn {
                host.pipeline.append(&transaction.draft)
                host.predicted.append(host.sequence)
                turn.end()
            }
            guard let result = await call.value() else { throw EmbeddedHost.ended }
            return result
        }
    }
}

extension SimulatedReplica {
    func openView(of tree: SharedTree) -> LocalView {
        let deadline = face.tick.adding(milliseconds: 2_000)
        return LocalView(tree.withLock { $0.openView(until: deadline, byteCountMax: 400_000) }, of: tree)
    }
}
