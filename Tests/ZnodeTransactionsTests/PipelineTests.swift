import CoreTypes
import ReplicaEngine
import TestDoubles
import Testing
import ZnodeTransactions
import ZnodeTree
import ZooKeeperWire

@Suite("Transaction pipeline")
final class PipelineTests {
    private let tree: SharedTree
    private var header = CommandHeader(
        .openSession, session: SessionID(rawValue: 1), attachment: AttachmentID(rawValue: 4))
    private let (first, second) = (Array("/a".utf8), Array("/b".utf8))

    init() throws {
        tree = SharedTree(try ZnodeTree.open(ModelZnodeBase()))
        let body = OpenSessionBody(
            replica: ReplicaID(rawValue: 1), timeoutMilliseconds: 1, password: SessionPassword(high: 1, low: 2),
            isHidden: false)
        _ = try apply(version: 1, body.append)
        header.kind = OpCode.multi.rawValue
    }

    private var view: LocalView { LocalView(tree.withLock(ViewLimits().open), of: tree) }

    private func apply(version: UInt16, _ fill: (ByteBuilder) -> Void) throws -> ApplyOutput {
        let (body, proposal, output) = (ByteBuilder(), ByteBuilder(), ApplyOutput())
        fill(body)
        ProposalHeader(commandCount: 1, time: .zero, version: version).append(to: proposal)
        CommandWriter.append(header, identities: RawSpan(), body: body.bytes, to: proposal)
        header.sequence += 1
        try tree.withLock { try $0.apply(slot: $0.appliedSlot.next, proposal: proposal.bytes, into: output) }
        return output
    }

    private func commit(_ draft: TransactionDraft) throws -> CommitRequest.Outcome {
        let output = try apply(version: CommandVersion.fifth, draft.request.encode)
        return try draft.request.outcome(output.body(of: output.results[0]))
    }

    @Test("a predecessor that a competing writer has doomed is hidden, and its dependents conflict")
    func doomedPredecessor() throws {
        // The application's invariant is that at most one of the two znodes exists.
        var pipeline = TransactionPipeline()
        var (doomed, competitor) = (pipeline.begin(view, settledCount: 0), TransactionDraft(view))
        if try doomed.exists(second) == false { _ = try doomed.create(first, [], mode: .persistent) }
        if try competitor.exists(first) == false { _ = try competitor.create(second, [], mode: .persistent) }
        pipeline.append(&doomed)
        var dependent = pipeline.begin(view, settledCount: 0)
        #expect(try [dependent.exists(first), dependent.isSpeculative] == [true, true])
        pipeline.append(&dependent)
        #expect(try commit(competitor) == .committed)
        var later = pipeline.begin(view, settledCount: 0)
        #expect(try [later.exists(first), later.exists(second)] == [false, true])
        #expect(try [doomed, dependent, later].map(commit) == [.conflict(0), .conflict(0), .committed])
    }

    @Test("before command version 5, a commit fails as it does on an older replica")
    func olderVersion() throws {
        var draft = TransactionDraft(view)
        _ = try draft.create(first, [], mode: .persistent)
        #expect(try apply(version: CommandVersion.fourth, draft.request.encode).results[0].error == .marshallingError)
        #expect(try commit(draft) == .committed)
    }

    @Test("the tree keeps no history after the last view closes")
    func history() throws {
        var views: [LocalView] = []
        for _ in 0..<3 {
            views.append(view)
            var draft = TransactionDraft(view)
            _ = try draft.create(first, [], mode: .persistentSequential)
            #expect(try commit(draft) == .committed)
        }
        #expect(tree.withLock { $0.views.byteCount } > 0)
        for index in [1, 0, 2] { views[index].close() }
        #expect(tree.withLock { $0.views.byteCount == 0 && !$0.views.isRecording })
    }
}
