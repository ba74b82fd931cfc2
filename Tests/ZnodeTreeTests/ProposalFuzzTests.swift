import CoreTypes
import TestDoubles
import Testing
import ZooKeeperWire

@testable import ZnodeTree

@Suite("Proposal fuzzing")
struct ProposalFuzzTests {
    /// Corrupts a proposal by changing, removing or duplicating some of its bytes.
    private func damaged(_ proposal: [UInt8], using random: inout SplitMix64) -> [UInt8] {
        var bytes = proposal
        for _ in 0..<Int.random(in: 0...3, using: &random) where bytes.count > 16 {
            let index = Int.random(in: 4..<bytes.count, using: &random)
            switch Int.random(in: 0..<5, using: &random) {
            case 0: bytes[index] = UInt8(random.next() & 0xFF)
            case 1: bytes[index] ^= 1 << UInt8(random.next() & 7)
            case 2: bytes[index] = 0xFF
            case 3: bytes.removeSubrange(index..<min(index + 3, bytes.count))
            default: bytes.insert(contentsOf: bytes[index..<min(index + 5, bytes.count)], at: index)
            }
        }
        if Int.random(in: 0..<20, using: &random) == 0 { bytes.removeLast(bytes.count / 2) }
        return bytes
    }

    @Test(
        "no proposal makes apply or prefetch trap, and two trees give the same results", arguments: [31, 32, 33])
    func fuzz(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let source = try ModelComparison(seed: seed)
        for _ in 0..<400 { try source.step() }
        var tree = try ZnodeTree.open(ModelZnodeBase())
        var other = try ZnodeTree.open(ModelZnodeBase())
        let outputs = [ApplyOutput(), ApplyOutput()]
        var executed = 0
        for proposal in source.proposals {
            let bytes = damaged(proposal, using: &random)
            tree.lookAhead(bytes.span.bytes)
            for output in outputs { output.removeAll() }
            try tree.apply(slot: tree.appliedSlot.next, proposal: bytes.span.bytes, into: outputs[0])
            try other.apply(slot: other.appliedSlot.next, proposal: bytes.span.bytes, into: outputs[1])
            executed += outputs[0].executedCount
            let bodies = outputs.map { output in ZnodeTreeTestBytes.of(output.bytes) }
            guard bodies[0] == bodies[1] else {
                Issue.record("seed \(seed): different results")
                return
            }
        }
        #expect(tree.digest() == other.digest() && tree.lastZxid == other.lastZxid, "seed \(seed)")
        #expect(executed > 50, "seed \(seed): the damage left nothing to execute")
    }

    @Test("no proposal makes the prefetch of a large delta's entries trap, or changes the tree", arguments: [34, 35])
    func entryPrefetch(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let source = try ModelComparison(seed: seed)
        for _ in 0..<400 { try source.step() }
        let driver = try TreeDriver()
        try driver.open()
        for number in 0..<1_100 { _ = try driver.create("/n\(number)") }
        let (isPrefetched, digest) = (EntryPrefetch(driver.tree) != nil, driver.tree.digest())
        var batchCount = 0
        for proposal in source.proposals {
            let bytes = damaged(proposal, using: &random)
            guard let commands = try? CommandReader(bytes.span.bytes) else { continue }
            if commands.remaining > 1 { batchCount += 1 }
            driver.tree.prefetchEntries(of: commands, in: bytes.span.bytes)
        }
        let isUnchanged = driver.tree.digest() == digest
        #expect(isPrefetched && batchCount > 20 && isUnchanged, "seed \(seed): \(batchCount) batches")
    }

    @Test("no body of any operation makes apply trap", arguments: [41, 42])
    func bodies(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let driver = try TreeDriver()
        try driver.open()
        let operations: [OpCode] = [
            .create, .create2, .createTTL, .createContainer, .delete, .setData, .setACL, .multi, .check, .sync,
        ]
        for _ in 0..<2_000 {
            let operation = operations[Int.random(in: 0..<operations.count, using: &random)]
            let result = try driver.run(operation) { body in
                let command = ModelCommand.random(using: &random)
                let bytes = damaged([UInt8](repeating: 0, count: 4) + ZnodeTreeTestBytes.of(command), using: &random)
                body.append(Array(bytes.dropFirst(4)).span.bytes)
            }
            guard result?.outcome == .executed else {
                Issue.record("seed \(seed): \(operation) has no result")
                return
            }
        }
    }

    @Test("a malformed proposal changes nothing")
    func empty() throws {
        var tree = try ZnodeTree.open(ModelZnodeBase())
        let before = tree.digest()
        let output = ApplyOutput()
        for count in 0..<20 {
            let zeros = [UInt8](repeating: 0xEE, count: count)
            try tree.apply(slot: tree.appliedSlot.next, proposal: zeros.span.bytes, into: output)
        }
        #expect(tree.digest() == before && tree.lastZxid == .zero && output.results.isEmpty)
        #expect(tree.appliedSlot == Slot(rawValue: 20))
    }
}

enum ZnodeTreeTestBytes {
    static func of(_ command: ModelCommand) -> [UInt8] { bytes(command.encode) }

    static func of(_ builder: ByteBuilder) -> [UInt8] { [UInt8](copying: builder.bytes) }
}
