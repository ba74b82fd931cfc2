internal import CoreTypes
internal import ZooKeeperWire

extension ZnodeTree {
    /// Loads the znodes that some of a proposal's commands refer to, so that applying it does not wait for the store.
    ///
    /// Prefetching has no observable effect. The znodes are copied into the active delta as if a command had looked
    /// them up, and a checkpoint skips unchanged rows. It therefore does not matter which
    /// proposals are prefetched, or how far. Read faults are ignored, because apply hits the same fault and reports it.
    ///
    /// - Parameters:
    ///   - start: the offset of the first command to prefetch: the end of the header, or where an earlier call stopped.
    ///   - count: the maximum number of commands. The header is not read, because it may not be filled in yet.
    /// - Returns: the offset of the next command, and the number of commands that could not be prefetched.
    /// - Complexity: one or two lookups per command. The operations of a multi are not prefetched.
    @discardableResult
    package mutating func prefetch(
        _ proposal: RawSpan, from start: Int = ProposalHeader.encodedByteCount, count: Int = .max
    ) -> (next: Int, leftCount: Int) {
        let countMax = UInt32(clamping: count)
        guard var reader = try? CommandReader(proposal, from: start, count: countMax) else { return (start, 0) }
        var leftCount = 0
        while reader.remaining > 0, let command = try? reader.next() {
            let operation = OpCode(rawValue: command.header.kind)
            // A lookup could complete a quota count in one piece.
            guard operation.beginsWithPath, large.count == nil else {
                leftCount += 1
                continue
            }
            var body = JuteReader(proposal.extracting(command.body))
            guard let path = try? body.string() else { continue }
            if case .rowAndParent = operation.traits.reach, let parts = PathParts(path) {
                _ = try? node(at: parts.parent)
            }
            _ = try? node(at: path)
        }
        return (reader.offset, leftCount)
    }

    /// Brings the active delta's entries for the next commands into the CPU cache.
    func prefetchEntries(of commands: CommandReader, in proposal: RawSpan) {
        guard commands.remaining > 1, var entries = EntryPrefetch(self) else { return }
        var commands = commands
        for _ in 0..<EntryPrefetch.capacity {
            guard let command = try? commands.next() else { break }
            var body = JuteReader(proposal.extracting(command.body))
            guard OpCode(rawValue: command.header.kind).beginsWithPath, let path = try? body.string() else { continue }
            entries.add(path: path, self)
        }
        entries.finish(self)
    }
}

extension OpCode {
    /// Whether this is a write whose request starts with the path of the znode that it changes.
    fileprivate var beginsWithPath: Bool {
        switch traits.reach {
        case .row, .rowAndParent: isWrite
        case .nothing, .data, .children: false
        }
    }
}
