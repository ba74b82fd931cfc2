internal import CoreTypes
internal import ZnodeTree
internal import ZooKeeperWire

/// Executes a `multiRead`. Each operation has its own result or error.
///
/// As in ZooKeeper, only `getData` and `getChildren` are allowed, and their watch flags are ignored. ClickHouse
/// Keeper's clients may use more operations and set watches, and they expect errors in another format.
struct MultiRead {
    let isKeeper: Bool
    let byteCountMax: Int

    /// Once a request has visited this many znodes, it may not start another list operation.
    private static let seenZnodeCountMax = 100_000

    /// - Parameter read: answers one operation into `bytes`, or returns nil if it is not a read.
    func answer(
        _ body: RawSpan, into bytes: ByteBuilder, code: (TreeFailure) -> ErrorCode,
        read: (OpCode, inout JuteReader, _ seenCount: inout Int) throws -> LocalAnswer?
    ) throws -> LocalAnswer {
        var reader = JuteReader(body)
        var seenCount = 0
        while true {
            let header = try MultiHeader(from: &reader)
            if header.isDone { break }
            guard isKeeper || header.operation == .getData || header.operation == .getChildren else {
                return .failed(.marshallingError)
            }
            let start = bytes.count
            // Limit the size of the reply and the number of visited znodes. A small request could otherwise ask for
            // gigabytes, or scan the whole tree repeatedly.
            guard start <= byteCountMax, seenCount <= Self.seenZnodeCountMax else { return .tooLarge }
            let operation = header.operation == .filteredList ? .getChildren2 : header.operation
            MultiHeader(operation: operation, error: .ok).encode(into: bytes)
            let answer: LocalAnswer?
            do {
                answer = try read(header.operation, &reader, &seenCount)
            } catch let failure as TreeFailure {
                answer = failure == .replyTooLarge ? .tooLarge : .failed(code(failure))
            }
            switch answer {
            case .body?: break
            case .failed(let code)?:
                if code == .badArguments, isKeeper { return .failed(.badArguments) }
                // A list that an ACL has denied has still used CPU time.
                let isList = header.operation == .filteredList || header.operation == .filteredListWithData
                if code == .noAuth, isList { seenCount += Self.seenZnodeCountMax / 100 }
                bytes.truncate(to: start)
                MultiHeader(operation: isKeeper ? operation : .error, error: code).encode(into: bytes)
                if !isKeeper { bytes.append(bigEndian: code.rawValue) }
            case .tooLarge?: return .tooLarge
            case .tooManyWatches?: return .tooManyWatches
            case nil: return .failed(.marshallingError)
            }
        }
        MultiHeader.end.encode(into: bytes)
        return .body
    }
}
