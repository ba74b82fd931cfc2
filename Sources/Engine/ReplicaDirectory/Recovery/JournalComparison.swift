package import CoreTypes
internal import DequeModule
package import ZnodeTree
internal import ZooKeeperWire

/// Compares the results of a rebuild's replay with those in the journal, which are the ones that clients received.
package final class JournalComparison {
    private struct Outcome: Equatable {
        var error: ErrorCode
        var zxid: Zxid?

        var isSuccess: Bool { error == .ok && zxid != nil }
        var text: String { error.words + (zxid.map { " (zxid 0x\(String($0.rawValue, radix: 16)))" } ?? " (skipped)") }
    }

    /// The last slot that can be compared.
    package let lastSlot: Slot
    /// The first slot with a difference.
    package private(set) var differingSlot: Slot?
    /// The blocks that the replay has not passed, without their changes.
    private var blocks: Deque<JournalBlock>
    /// The results of the first block, once they are decoded.
    private var runs: [Slot: [ResultRun]]?
    private var differenceCount = 0
    private var examples: [String] = []
    private let scratch = ByteBuilder()

    private static let exampleCountMax = 20
    private static let pathByteCountMax = 256

    /// Reads the results after `slot` into memory, because opening the `Journal` deletes them. Skips unreadable ones.
    package init(_ folder: JournalFolder, after slot: Slot) {
        var blocks: Deque<JournalBlock> = []
        for file in (try? folder.files()) ?? [] where file.end.slot > slot {
            let bytes = (try? folder.read(file)) ?? []
            _ = unsafe JournalBlock.decode(bytes.span.bytes, of: file, where: { $0.slot > slot }) { block in
                blocks.append(JournalBlock(start: block.start, end: block.end, results: block.results, changes: []))
                return true
            }
        }
        self.blocks = blocks
        lastSlot = blocks.last?.end.slot ?? .none
    }

    /// Call it for each replayed slot, in order.
    package func compare(_ slot: Slot, proposal: RawSpan, _ output: ApplyOutput) {
        guard let recordedRuns = recordedRuns(of: slot) else { return }
        let scratch = scratch
        scratch.removeAll()
        ResultRun.append(output, of: slot, to: scratch)
        let replayedRuns = ResultRun.all(in: scratch.bytes)
        guard replayedRuns != recordedRuns else { return }
        let recorded = Self.outcomes(recordedRuns)
        let replayed = Self.outcomes(replayedRuns)
        for index in Set(recorded.keys).union(replayed.keys).sorted() where recorded[index] != replayed[index] {
            differingSlot = differingSlot ?? slot
            differenceCount += 1
            guard examples.count < Self.exampleCountMax else { continue }
            examples.append(
                "result differs: slot \(slot.rawValue), \(Self.describe(command: index, in: proposal)): "
                    + "was \(recorded[index]?.text ?? "absent"), is now \(replayed[index]?.text ?? "absent")")
        }
    }

    /// Describes the commands of a slot that have no effect in a replay with lost slots, unless the journal shows that they
    /// had none before. Call it for each replayed slot, in order.
    package func lostWrites(in slot: Slot, proposal: RawSpan, _ output: ApplyOutput) -> [String] {
        let scratch = scratch
        scratch.removeAll()
        ResultRun.append(output, of: slot, to: scratch)
        let replayed = Self.outcomes(ResultRun.all(in: scratch.bytes))
        let recorded = recordedRuns(of: slot).map(Self.outcomes)
        var lines: [String] = []
        for index in (recorded ?? replayed).keys.sorted() where replayed[index]?.isSuccess != true {
            guard recorded.map({ $0[index]?.isSuccess == true }) ?? (replayed[index]?.error != .ok) else { continue }
            lines.append(
                "the write in slot \(slot.rawValue) (\(Self.describe(command: index, in: proposal))), which "
                    + (recorded == nil ? "may have succeeded" : "succeeded")
                    + " but depends on a lost write: \(replayed[index]?.text ?? "skipped")")
        }
        return lines
    }

    /// The lines for the operator.
    ///
    /// - Parameter rebuild: the report of the rebuild that preceded the replay.
    package func report(after rebuild: RebuildReport) -> [String] {
        guard differenceCount > 0 else { return [rebuild.description] }
        var rebuild = rebuild
        rebuild.isConfirmed = false
        let summary =
            "the rebuild changed the results of answered writes: \(differenceCount) in total, \(examples.count) listed; "
            + "check those znodes, and restart the clients that use them"
        return [rebuild.description, summary] + examples
    }

    /// Nil if the journal lacks the slot.
    private func recordedRuns(of slot: Slot) -> [ResultRun]? {
        while let first = blocks.first, first.end.slot < slot {
            blocks.removeFirst()
            runs = nil
        }
        guard let block = blocks.first, block.start.slot < slot else { return nil }
        if runs == nil {
            let results = block.results
            let decoded = unsafe ResultRun.all(in: results.span.bytes)
            runs = Dictionary(grouping: decoded, by: \.slot)
        }
        return runs?[slot] ?? []
    }

    /// By the index of the command.
    private static func outcomes(_ runs: [ResultRun]) -> [Int32: Outcome] {
        var outcomes: [Int32: Outcome] = [:]
        for run in runs {
            for offset in stride(from: 0, to: run.count, by: 1) {
                outcomes[run.firstIndex &+ offset] = Outcome(error: run.error, zxid: run.zxid(at: offset))
            }
        }
        return outcomes
    }

    /// The command's session and first path.
    private static func describe(command index: Int32, in proposal: RawSpan) -> String {
        guard var reader = try? CommandReader(proposal) else { return "command \(index)" }
        for _ in stride(from: 0, to: index, by: 1) { _ = try? reader.next() }
        guard let command = try? reader.next() else { return "command \(index)" }
        let session = "session 0x\(String(command.header.session.rawValue, radix: 16))"
        let body = proposal.extracting(command.body)
        var operations = RequestOperations(OpCode(rawValue: command.header.kind), body: body)
        guard let first = operations.next(), !first.path.isEmpty else { return session }
        let path = [UInt8](copying: body.extracting(first.path.prefix(pathByteCountMax)))
        // A refused path can hold control characters.
        return "\(session), path \(String(decoding: path, as: UTF8.self).debugDescription)"
    }
}
