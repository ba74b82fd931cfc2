package import CoreTypes
package import ZooKeeperWire

/// The results of consecutive commands of a slot that have the same error code, and consecutive zxids or none. A slot
/// without errors is usually one run. The article *Journal* has the format.
package struct ResultRun: Equatable, Sendable {
    package var slot: Slot
    package var firstIndex: Int32
    package var count: Int32
    /// Zero if the commands were rejected before their execution.
    private var firstZxid: UInt64
    package var error: ErrorCode

    /// The zxid of the command at `firstIndex + offset`.
    package func zxid(at offset: Int32) -> Zxid? { firstZxid == 0 ? nil : Zxid(rawValue: firstZxid &+ UInt64(offset)) }

    /// Encodes the results of a slot.
    package static func append(_ output: ApplyOutput, of slot: Slot, to bytes: ByteBuilder) {
        var run = ResultRun(slot: slot, firstIndex: 0, count: 0, firstZxid: 0, error: .ok)
        for result in output.results {
            let zxid = result.outcome == .executed ? result.zxid : nil
            let error = result.kind == OpCode.multi.rawValue ? output.error(ofMulti: result) : result.error
            if result.commandIndex == run.firstIndex + run.count, error == run.error, zxid == run.zxid(at: run.count) {
                run.count += 1
            } else {
                run.append(to: bytes)
                run = ResultRun(
                    slot: slot, firstIndex: result.commandIndex, count: 1, firstZxid: zxid?.rawValue ?? 0, error: error)
            }
        }
        run.append(to: bytes)
    }

    private func append(to bytes: ByteBuilder) {
        guard count > 0 else { return }
        bytes.append(littleEndian: slot.rawValue)
        bytes.append(littleEndian: firstIndex)
        bytes.append(littleEndian: count)
        bytes.append(littleEndian: firstZxid)
        bytes.append(littleEndian: error.rawValue)
    }

    /// Decodes the output of `append`.
    package static func all(in bytes: RawSpan) -> [ResultRun] {
        var runs: [ResultRun] = []
        var reader = ByteReader(bytes)
        while let run = try? ResultRun(
            slot: Slot(rawValue: reader.integer()), firstIndex: reader.integer(), count: reader.integer(),
            firstZxid: reader.integer(), error: ErrorCode(rawValue: reader.integer()))
        {
            runs.append(run)
        }
        return runs
    }
}

extension ApplyOutput {
    /// A multi reports its error only in the reply body.
    fileprivate func error(ofMulti result: CommandResult) -> ErrorCode {
        var reader = JuteReader(body(of: result))
        while let header = try? MultiHeader(from: &reader), !header.isDone, header.operation == .error,
            let code = try? reader.int32()
        {
            if code != 0, code != ErrorCode.runtimeInconsistency.rawValue { return ErrorCode(rawValue: code) }
        }
        return result.error
    }
}
