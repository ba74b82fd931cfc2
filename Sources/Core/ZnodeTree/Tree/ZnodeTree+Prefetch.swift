internal import CoreTypes
internal import ZooKeeperWire

extension ZnodeTree {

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
