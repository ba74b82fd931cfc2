extension OpCode {
    @inlinable package var isCreate: Bool {
        switch self {
        case .create, .create2, .createContainer, .createTTL, .createIfNotExists: true
        default: false
        }
    }

    /// Calls `visit` with a request that creates, sets or deletes a znode, or with each such operation of a multi. Stops
    /// at a malformed operation, for which the tree refuses the whole request.
    ///
    /// - Parameter visit: also gets the position of the operation's fields in `body`.
    package func forEachWrite(in body: RawSpan, _ visit: (OpCode, _ path: RawSpan, _ fields: Range<Int>) -> Void) {
        var reader = JuteReader(body)
        repeat {
            var operation = self
            if self == .multi {
                guard let header = try? MultiHeader(from: &reader), !header.isDone else { return }
                operation = header.operation
            }
            var fields = reader
            let start = reader.offset
            guard let isWrite = try? operation.skip(&reader), let path = try? fields.requiredString() else { return }
            if isWrite { visit(operation, path, start..<reader.offset) }
        } while self == .multi
    }

    /// Consumes an operation. Returns false for a check, and nil if a multi cannot hold it.
    @_lifetime(reader: copy reader)
    private func skip(_ reader: inout JuteReader) throws(JuteError) -> Bool? {
        switch self {
        case .setData: _ = try SetDataRequest(from: &reader)
        case _ where isCreate: _ = try CreateRequest(from: &reader, hasTTL: self == .createTTL)
        case .delete, .tryRemove, .removeRecursive, .check, .checkNotExists: _ = try PathNumberRequest(from: &reader)
        case .checkRead: _ = try CheckReadRequest(from: &reader)
        case .checkStat: _ = try CheckStatRequest(from: &reader)
        default: return nil
        }
        return self != .check && self != .checkNotExists && self != .checkRead && self != .checkStat
    }
}
