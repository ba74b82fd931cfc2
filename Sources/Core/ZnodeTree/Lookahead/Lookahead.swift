internal import CoreTypes
package import ZooKeeperWire

/// Works out which store rows some requests will read, and which of those are not in the page cache.
///
/// It never waits for the disk and has no observable effect, so it may skip any request. It ignores malformed requests
/// and read faults, which are reported when the request executes.
package struct Lookahead {
    private var list = LookupList()
    private var ancestor = LookupList()
    private var pathCount = 0

    /// Limit the time and memory of one round.
    private static let pathCountMax = 1_024
    private static let byteCountMax = 1 << 18

    package init() {}

    package var isFull: Bool { pathCount >= Self.pathCountMax || list.bytes.count >= Self.byteCountMax }

    /// Adds a client's request.
    package mutating func add(_ operation: OpCode, body: RawSpan, _ tree: inout ZnodeTree) {
        var reader = JuteReader(body)
        guard operation == .multi || operation == .multiRead else { return add(operation, reader, &tree) }
        while !isFull, let header = try? MultiHeader(from: &reader), !header.isDone {
            add(header.operation, reader, &tree)
            let isSkipped =
                operation == .multi
                ? (try? tree.skip(header.operation, &reader)) != nil
                : (try? Self.skip(read: header.operation, &reader)) != nil
            guard isSkipped else { return }
        }
    }

    /// Adds the commands of a proposal.
    package mutating func add(proposal: RawSpan, _ tree: inout ZnodeTree) {
        guard let count = (try? ProposalHeader(proposal))?.commandCount,
            var reader = try? CommandReader(proposal, from: ProposalHeader.encodedByteCount, count: count)
        else { return }
        while !isFull, reader.remaining > 0, let command = try? reader.next() {
            add(OpCode(rawValue: command.header.kind), body: proposal.extracting(command.body), &tree)
        }
    }

    package mutating func add(path: RawSpan, _ need: LookupList.Need, _ tree: inout ZnodeTree) {
        pathCount += 1
        guard path.byteCount <= Limits.pathByteCountMax, let parts = PathParts(path),
            let parent = path.isRootPath ? NodeID.none : resolve(parts.parent, of: path, need, &tree),
            Self.isInStore(parent, parts.name, need, tree)
        else { return }
        list.add(parent: parent, name: parts.name, rest: RawSpan(), need)
    }

    /// Ends the round, and returns the lookups that would wait for the disk.
    package mutating func finish(_ tree: borrowing ZnodeTree) -> LookupList? {
        pathCount = 0
        guard !list.lookups.isEmpty else { return nil }
        defer { list.removeAll() }
        tree.reader.probe(&list)
        return list.coldLookups
    }

    private mutating func add(_ operation: OpCode, _ request: JuteReader, _ tree: inout ZnodeTree) {
        var request = request
        guard let need = operation.need, let path = try? request.string() else { return }
        if operation.changesParent, let parts = PathParts(path) { add(path: parts.parent, .row, &tree) }
        add(path: path, need, &tree)
    }

    @_lifetime(reader: copy reader)
    private static func skip(read operation: OpCode, _ reader: inout JuteReader) throws(JuteError) {
        switch operation {
        case .filteredList, .filteredListWithData:
            _ = try ListRequest(from: &reader, hasData: operation == .filteredListWithData)
        case .listRecursive: _ = try PathNumberRequest(from: &reader)
        default: _ = try PathRequest(from: &reader, hasWatch: true)
        }
    }

    /// Returns the ID of the parent znode. If an ancestor is not in the page cache, adds its lookup and returns nil.
    private mutating func resolve(
        _ directory: RawSpan, of path: RawSpan, _ need: LookupList.Need, _ tree: inout ZnodeTree
    ) -> NodeID? {
        if directory.isRootPath { return .root }
        let hash = hash64(directory)
        if let node = tree.paths.node(at: directory, hash: hash) { return node }
        guard directory.byte(at: 0) == UInt8(ascii: "/") else { return nil }
        var (parent, start) = (NodeID.root, 1)
        while start <= directory.byteCount {
            let end = directory.endOfComponent(at: start)
            let name = directory.extracting(start..<end)
            if Self.isInStore(parent, name, .row, tree) {
                ancestor.removeAll()
                ancestor.add(parent: parent, name: name, rest: RawSpan(), .row)
                tree.reader.probe(&ancestor)
                guard ancestor.lookups[0].coldPage == nil else {
                    list.add(parent: parent, name: name, rest: path.extracting(droppingFirst: end), need)
                    return nil
                }
            }
            guard let found = try? tree.look(parent, name, wantsData: false) else { return nil }
            (parent, start) = (found.node.id, end + 1)
        }
        tree.paths.insert(directory, hash: hash, node: parent)
        return parent
    }

    /// Whether a lookup continues below the deltas.
    private static func isInStore(
        _ parent: NodeID, _ name: RawSpan, _ need: LookupList.Need, _ tree: borrowing ZnodeTree
    ) -> Bool {
        guard parent < tree.firstNodeNotInBase else { return false }
        let hash = hash64(name)
        func flags(in table: borrowing DeltaTable) -> DeltaEntry.Flags? {
            let index = table.find(parent: parent, keyName: name, nameHash: hash)
            return index.isNone ? nil : table[index].flags
        }
        var newest = flags(in: tree.active)
        if newest == nil, let frozen = tree.frozen { newest = flags(in: frozen.table) }
        guard let newest else { return true }
        return need == .children || need == .data && newest.contains(.dataBelow)
    }
}

extension OpCode {
    /// For a request that begins with a path: the part of that znode that it reads.
    fileprivate var need: LookupList.Need? {
        switch self {
        case .getData: .data
        case .setData, .exists, .getACL, .setACL, .check, .checkNotExists, .checkStat, .checkRead: .row
        case .viewZnode, .viewChildren: .row
        case .getChildren, .getChildren2, .filteredList, .filteredListWithData, .getAllChildrenNumber, .listRecursive,
            .removeRecursive, .childPage:
            .children
        default: changesParent ? .row : nil
        }
    }
}
