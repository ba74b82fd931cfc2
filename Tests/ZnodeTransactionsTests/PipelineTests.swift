import CoreTypes
import ReplicaEngine
import TestDoubles
import Testing
import ZnodeTransactions
import ZooKeeperWire

@testable import ZnodeTree

@Suite("Transaction pipeline")
final class PipelineTests {
    private let tree: SharedTree
    private var header = CommandHeader(
        .openSession, session: SessionID(rawValue: 1), attachment: AttachmentID(rawValue: 4))
    private let (first, second) = (Array("/a".utf8), Array("/b".utf8))

    private var version = CommandVersion.aclSettings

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
        let output = try apply(version: version, draft.request.encode)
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
        #expect(try [doomed, dependent, later].map(commit) == [.conflict(second), .conflict(first), .committed])
    }

    @Test("before command version 5, a commit fails as it does on an older replica")
    func olderVersion() throws {
        var draft = TransactionDraft(view)
        _ = try draft.create(first, [], mode: .persistent)
        #expect(
            try apply(version: CommandVersion.userSchemes, draft.request.encode).results[0].error == .marshallingError)
        #expect(try commit(draft) == .committed)
    }

    private final class CountingView: ViewSource {
        let view: LocalView
        var rowCount = 0

        init(_ view: LocalView) { self.view = view }

        var zxid: Int64 { view.zxid }

        func znode(at path: [UInt8], wantsData: Bool) throws(ViewFailure) -> ViewedZnode? {
            rowCount += 1
            return try view.znode(at: path, wantsData: wantsData)
        }

        func children(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> ViewedPage {
            let page = try view.children(of: path, in: range)
            rowCount += page.children.count
            return page
        }
    }

    private func child(_ name: some Sequence<UInt8>) -> [UInt8] { first + [UInt8(ascii: "/")] + name }

    private func fill(_ numbers: some Sequence<Int>) throws {
        var draft = TransactionDraft(view)
        for path in [first] + numbers.map({ child("\($0)".utf8) }) { _ = try draft.create(path, [], mode: .persistent) }
        #expect(try commit(draft) == .committed)
    }

    @Test("draining children one by one reads a constant number of rows for each", arguments: [false, true])
    func draining(isDescending: Bool) throws {
        version = CommandVersion.terms
        try fill(0..<1_000)
        let source = CountingView(view)
        var draft = TransactionDraft(source)
        for _ in 0..<900 {
            let names = try draft.childNames(of: first, in: ChildRange(limit: 1, isDescending: isDescending))
            try draft.perform(.delete, at: child(names[0]))
        }
        #expect(source.rowCount < 4 * 900 && draft.request.ranges.map(\.condition.count) == [900])
        #expect(try commit(draft) == .committed)
    }

    @Test("a range is charged for the deleted rows inside it, and visits none beyond it")
    func deletedRows() throws {
        version = CommandVersion.terms
        try fill(100..<400)
        var remover = TransactionDraft(view)
        for number in 100..<399 { try remover.perform(.delete, at: child("\(number)".utf8)) }
        _ = tree.withLock { $0.freeze() }
        #expect(try commit(remover) == .committed)
        var reader = TransactionDraft(view)
        _ = try reader.childNames(of: first, in: ChildRange(after: Array("0".utf8), before: Array("150".utf8)))
        #expect(try commit(reader) == .committed)
        #expect((50..<60).contains(tree.withLock { $0.large.cost }))
    }

    @Test("a listing conflicts exactly if its result has changed")
    func rangeConflicts() throws {
        version = CommandVersion.terms
        try fill(stride(from: 10, to: 40, by: 2))
        var random = SplitMix64(seed: 1)
        func draw(_ count: UInt64) -> Int { Int(random.next() % count) }
        func name() -> [UInt8] { Array("\(10 + draw(30))".utf8) }
        for _ in 0..<500 {
            let ranges = (0...draw(3)).map { _ in
                ChildRange(
                    after: draw(4) == 0 ? nil : name(), before: draw(4) == 0 ? nil : name(), limit: 1 + draw(6),
                    isDescending: draw(2) == 0)
            }
            var (reader, writer) = (TransactionDraft(view), TransactionDraft(view))
            let (seen, path) = (try ranges.map { try reader.childNames(of: first, in: $0) }, child(name()))
            if try writer.exists(path) {
                try writer.perform(.delete, at: path)
            } else {
                _ = try writer.create(path, [], mode: .persistent)
            }
            #expect(try commit(writer) == .committed)
            var later = TransactionDraft(view)
            let isSame = try ranges.map { try later.childNames(of: first, in: $0) } == seen
            #expect(try commit(reader) == (isSame ? .committed : .conflict(first)))
        }
    }

    @Test("the whole list is validated before command version 6, and beyond the limits that the tree enforces")
    func rangeLimits() throws {
        try fill(100..<300)
        var draft = TransactionDraft(view)
        _ = try draft.childNames(of: first, in: ChildRange(limit: 1))
        var request = draft.request
        #expect(try apply(version: version, request.encode).results[0].error == .marshallingError)
        draft.checksRanges = false
        #expect(try commit(draft) == .committed && draft.request.reads[0].condition.children != nil)
        draft.checksRanges = true
        for number in stride(from: 100, to: 300, by: 2) {
            _ = try draft.childNames(of: first, in: ChildRange(after: Array("\(number)".utf8), limit: 1))
        }
        #expect(draft.request.ranges.isEmpty && draft.request.reads[0].condition.children != nil)
        let tooMany = (0...RangeCondition.countMax).map {
            (path: first, condition: RangeCondition(after: [97, UInt8($0)], before: [97, UInt8($0 + 1)]))
        }
        for ranges in [tooMany, request.ranges + request.ranges] {
            request.ranges = ranges
            let output = try apply(version: CommandVersion.terms, request.encode)
            #expect(try request.outcome(output.body(of: output.results[0])) == .failed(.badArguments, path: first))
        }
    }

    @Test("a split commit still validates its own Stats, and the direct reads of what it writes", arguments: 1...3)
    func splitCommit(changed: Int) throws {
        try fill(1...3)
        let paths = (0...3).map { child("\($0)".utf8) }
        var (draft, writer) = (TransactionDraft(view), TransactionDraft(view))
        _ = try draft.stat(at: paths[1])
        for path in paths[2...] { draft.expect(try view.znode(at: path, wantsData: false)?.stat, at: path) }
        try draft.perform(.set([1]), at: paths[2])
        try writer.perform(.set([2]), at: paths[changed])
        #expect(try commit(writer) == .committed)
        let parts = draft.splitRequest
        let outcomes = try [parts.checks, parts.commit].map { request in
            let output = try apply(version: version, request.encode)
            return try request.outcome(output.body(of: output.results[0]))
        }
        #expect(outcomes == [.conflict(paths[changed]), changed == 3 ? .committed : .conflict(paths[changed])])
        #expect(parts.commit.stats.count == 1)
    }

    @Test("a split commit validates the children and the ACL of what it writes", arguments: [false, true])
    func splitAspects(readsACL: Bool) throws {
        try fill(1...1)
        var (draft, writer) = (TransactionDraft(view), TransactionDraft(view))
        var stat = try #require(try view.znode(at: first, wantsData: false)).stat
        if readsACL { (stat.mzxid, stat.pzxid) = (-1, -1) }
        draft.expect(stat, at: first)
        try draft.perform(.set([1]), at: first)
        if readsACL {
            header.kind = OpCode.setACL.rawValue
            _ = try apply(version: version) { $0.append(setACLRequest: "/a", acl: .worldAnyoneAll, version: -1) }
            header.kind = OpCode.multi.rawValue
        } else {
            _ = try writer.create(child([98]), [], mode: .persistent)
            _ = try commit(writer)
        }
        let request = draft.splitRequest.commit
        let output = try apply(version: version, request.encode)
        #expect(try request.outcome(output.body(of: output.results[0])) == .conflict(first))
    }

    @Test("successors are predicted again only if a predecessor has failed", arguments: [false, true])
    func keptPredictions(fails: Bool) throws {
        var pipeline = TransactionPipeline()
        var parent = pipeline.begin(view, settledCount: 0)
        _ = try parent.create(first, [], mode: .persistent, acl: fails ? ACL([]) : .worldAnyoneAll)
        pipeline.append(&parent)
        var successor = pipeline.begin(view, settledCount: 0)
        _ = try successor.create(child([98]), [], mode: .persistent)
        pipeline.append(&successor)
        _ = try commit(parent)
        let source = CountingView(view)
        var later = pipeline.begin(source, settledCount: 1, commitCount: tree.withLock { $0.transactionCounts.commits })
        #expect((source.rowCount > 0) == fails)
        #expect(try later.exists(child([98])) != fails)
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
