import Aviary
import AviaryCommon
import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Connects the real transaction scheduler and its attempts to a replica's engine, as the threads of an embedded store do.
// Only the world's thread uses it.
final class EmbeddedHost: TransactionHost, EmbeddedEngine, @unchecked Sendable {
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
    private var waiting: [(sequence: UInt64, call: LimitedCall<(ResultBody, Zxid)>)] = []
    let pipeline = EmbeddedPipeline()
    let isReplica = true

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
            call.end(result.error == .ok ? (ResultBody(copying: body), result.zxid) : nil)
        }
        waiting.removeAll { $0.sequence == result.sequence }
    }

    /// Returns nil if the engine takes no command now.
    private func submit(_ operation: OpCode, _ body: RawSpan) -> LimitedCall<(ResultBody, Zxid)>? {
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

    func makeAttempt() -> any AttemptBackend { EmbeddedAttempt(self) }

    // MARK: EmbeddedEngine

    func waitForRoom(_ name: String) {}

    func openTree() throws(AviaryError) -> SharedTree {
        guard let engine, engine.read({ $0.session(session) != nil }) else { throw Self.ended }
        return engine.shared
    }

    func openView(in tree: inout ZnodeTree) -> TreeView { replica.openView(in: &tree) }

    func submit(
        _ body: ByteBuilder, as tracked: TrackedWrite, isReadOnly: Bool, mayBlock: Bool, afterQueueing: () -> Void
    ) async throws(AviaryError) -> ResultBody {
        let call = submit(.multi, body.bytes)
        if call != nil { tracked.accepted(in: session, sequence: sequence) } else { tracked.end() }
        afterQueueing()
        defer { tracked.end() }
        guard let (reply, zxid) = await call?.value() else { throw Self.ended }
        tracked.applied(at: zxid)
        return reply
    }
}

extension SimulatedReplica {
    func openView(of tree: SharedTree) -> LocalView {
        LocalView(tree.withLock { openView(in: &$0) }, of: tree)
    }

    func openView(in tree: inout ZnodeTree) -> TreeView {
        tree.openView(until: face.tick.adding(milliseconds: 2_000), byteCountMax: 400_000)
    }
}
