import Testing

@testable import BenchmarkSupport

@Suite("workload files")
struct WorkloadFileTests {
    private func tree(_ workload: Workload, isDefault: Bool = true) throws -> TreeShape {
        var options = ServerComparison.Options()
        (options.keyCount, options.isKeyCountDefault) = (ServerComparison.Options.representativeKeyCount, isDefault)
        return try TreeShape(workload, on: ServerRecipe(name: "floor", program: .floor), options)
    }

    private func requests(_ name: String, count: Int) throws -> [MixRequest] {
        var source = try MixSource(WorkloadFile.load(name), on: tree(Workload(parsing: name)), seed: 1)
        return (0..<count).map { _ in
            let request = source.next()
            source.acknowledge(request)
            return request
        }
    }

    @Test("operations follow their weights, and sizes cover their range")
    func weights() throws {
        let all = try requests("clickhouse", count: 9600)
        let weights: [(Operation, Int)] = [
            (.get, 38), (.create, 17), (.delete, 17), (.multi, 11), (.set, 9), (.list, 4),
        ]
        for (operation, weight) in weights {
            #expect(abs(all.count { $0.operation == operation } - 100 * weight) < 150)
        }
        let sizes = all.filter { $0.operation == .create }.map(\.valueByteCount)
        #expect(sizes.min() == 16 && sizes.max() == 256)
    }

    @Test("the latest distribution favors the session's new znodes")
    func latest() throws {
        let reads = try requests("ycsb-d", count: 4000).filter { $0.operation == .get }
        #expect(1000...1500 ~= reads.count { $0.serial != nil })
    }

    @Test("only a default tree shrinks for large values")
    func treeSize() throws {
        let workloads = try ["set/1x1", "ycsb-a", "set/1x1/1024", "set/1x1/1000000"].map(Workload.init(parsing:))
        let labels = try workloads.map { try tree($0).label($0) }
        #expect(
            labels == [
                "1,000,000 znodes, uniform", "1,000,000 znodes, zipf", "262,144 znodes, uniform",
                "268 znodes, uniform, hot keys",
            ])
        #expect(try tree(workloads[2], isDefault: false).keys.keyCount == 1_000_000)
    }

    @Test(
        "an invalid file is rejected with the cause",
        arguments: [
            ("", "no operation"), ("get = 0", "no operation"), ("get 1", "line 1: not a setting"),
            ("get = 1\r\n\nput = 1", "line 3: unknown key"), ("get = 1\nget = 2", "set twice"),
            ("get = -1", "whole number"),
            ("value-bytes = 9-8", "smaller size"), ("value-bytes =", "whole number"), ("delete = 1", "exceed create"),
        ])
    func invalid(text: String, cause: String) {
        let error = #expect(throws: BenchmarkError.self) { try WorkloadFile(name: "mine", text: text) }
        #expect(error?.description.contains(cause) == true)
    }
}
