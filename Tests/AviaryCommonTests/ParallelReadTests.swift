import AviaryCommon
import Synchronization
import Testing
import ZnodeTransactions
import ZooKeeperWire

@Suite("Parallel reads", .timeLimit(.minutes(1)))
struct ParallelReadTests {
    /// Responds only once all requests have arrived, so reads that take turns never finish.
    private final class Barrier: ViewBackend {
        static let paths = (0..<100).map { "/\($0)" }

        let (zxid, history, isRemote) = (Int64(0), Int64(0), true)
        let count = Atomic(0)

        func znode(at path: String, wantsData: Bool) async -> ViewedZnode? {
            count.add(1, ordering: .relaxed)
            while count.load(ordering: .relaxed) < Self.paths.count, !Task.isCancelled { await Task.yield() }
            return ViewedZnode(data: Array(path.utf8), children: ChildSet(), stat: Stat())
        }

        func children(of path: String, in range: ChildRange) -> ViewedPage { ViewedPage() }

        func values(of path: String, in range: ChildRange) -> ViewedPage { ViewedPage() }

        func values(of path: String, named names: ArraySlice<[UInt8]>) async throws(AviaryError) -> ViewedPage {
            try await separateValues(of: path, named: names)
        }

        func close() {}
    }

    @Test("the reads of child tasks and of a batch share one round trip", arguments: [false, true], [false, true])
    func roundTrip(isBatch: Bool, isView: Bool) async throws {
        let backend = Barrier()
        let source = FetchedView(ViewCache(backend))
        let reader: any ZnodeReader =
            isView
            ? ReadView(backend, in: nil)
            : WriteTransaction(TransactionDraft(source), zxid: 0, remote: source, dataByteCountMax: 0)
        if isBatch {
            #expect(try await reader.find(Barrier.paths).compactMap { $0?.text } == Barrier.paths)
        } else {
            try await withThrowingDiscardingTaskGroup { group in
                for path in Barrier.paths { group.addTask { _ = try await reader.find(path) } }
            }
        }
        let count = backend.count.load(ordering: .relaxed)
        #expect(count == Barrier.paths.count)
    }
}
