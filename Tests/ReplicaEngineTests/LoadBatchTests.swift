import CoreTypes
import PosixIO
import Simulation
import TestDoubles
import Testing
import ZnodeTree

@testable import ReplicaEngine

@Suite("Batches of cold lookups")
struct LoadBatchTests {
    private func lookups(_ names: [String], _ need: LookupList.Need = .data) -> LookupList {
        var list = LookupList()
        for name in names {
            let bytes = Array(name.utf8)
            list.add(parent: .root, name: bytes.span.bytes, rest: RawSpan(), need)
        }
        return list
    }

    @Test("lookups join a batch until it is full or has started, and each completion runs once")
    func joining() throws {
        let store = SimulatedStore(ModelZnodeBase(), MemoryFileSystem())
        var completed: [Int] = []
        let batch = LoadBatch(lookups(["a"])) { completed.append(0) }
        let tooMany = lookups((0..<LoadBatch.lookupCountMax).map { "\($0)" })
        #expect(!batch.add(tooMany) { completed.append(-1) })
        #expect(batch.add(lookups(["b", "c"])) { completed.append(1) })
        batch.job(store)()
        #expect(!batch.add(lookups(["d"])) { completed.append(-2) })
        let unfinished = batch.finish(SharedTree(try ZnodeTree.open(store)))
        #expect(unfinished.isEmpty && completed == [0, 1])
    }

    @Test("a list of children is loaded by itself")
    func lists() {
        #expect(LoadBatch.isShareable(lookups(["a"])) && !LoadBatch.isShareable(lookups(["a"], .children)))
    }

    @Test("joined lookups keep their keys")
    func keys() {
        var list = lookups(["a"])
        list.add(contentsOf: lookups(["bb", "ccc"]))
        let bytes = list.bytes
        let names = list.lookups.map { [UInt8](copying: bytes.bytes.extracting($0.key)).dropFirst(8) }
        #expect(names.map { String(decoding: $0, as: UTF8.self) } == ["a", "bb", "ccc"])
    }
}
