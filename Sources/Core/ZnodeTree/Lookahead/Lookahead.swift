internal import CoreTypes
package import ZooKeeperWire

/// Works out which store rows some requests will read, and which of those are not in the page cache.
///
/// Only `load` waits for the disk. A lookahead has no observable effect, so it may skip any request. It ignores malformed
/// requests and read faults, which are reported when the request executes.
///
/// The rows of a proposal are also copied into the active delta while they are in the CPU cache. A checkpoint skips
/// the copies that no command has changed.
///
/// Each stage handles all paths of a round, and prefetches what the next stage reads, so that CPU cache misses overlap.
package struct Lookahead {
    private struct Request {
        /// In `paths`.
        var path: Range<Int>
        var nameByteCount: Int
        var need: LookupList.Need
        /// `hash64` of the parent's path until the parent is resolved, and then that of the name.
        var hash: UInt64
        /// Nil if the lookup cannot reach the store.
        var parent: NodeID?
        /// The index of its lookup in `list`, if it has one.
        var lookup: Int?
    }

    private let paths = ByteBuilder()
    private var requests: [Request] = []
    private var list = LookupList()
    private var ancestor = LookupList()
    /// Whether this round is for proposals.
    private var loadsRows = false

    private static let efficientPathCount = 64
    /// Limit the time and memory of one round.
    private static let pathCountMax = 1_024
    private static let byteCountMax = 1 << 19
    /// Limits the rows that are loaded between two applied slots.
    private static let loadedCountMax = 4_096

    /// The size of the deltas from which no more rows are loaded.
    package var deltaByteCountMax = Limits.deltaByteCountMax

    package init() {}

    package var isFull: Bool { requests.count >= Self.pathCountMax || paths.count >= Self.byteCountMax }

    /// Whether more paths would not make the round more efficient.
    package var isLarge: Bool { requests.count >= Self.efficientPathCount || isFull }

    /// Adds a client's request.
    package mutating func add(_ operation: OpCode, body: RawSpan, _ tree: inout ZnodeTree) {
        if operation == .viewValues {
            var reader = JuteReader(body)
            guard let path = try? reader.requiredString(), (try? reader.int64()) != nil else { return }
            add(path: path, .row, &tree)
            if case .named(let names) = try? ChildSelection(from: &reader) { add(names[...], below: path, &tree) }
            return
        }
        guard operation == .multi || operation == .multiRead else { return add(operation.traits.reach, body, &tree) }
        var operations = RequestOperations(operation, body: body)
        while !isFull, let next = operations.next() { add(next.traits.reach, body.extracting(next.fields), &tree) }
    }

    /// Adds the commands of a proposal.
    package mutating func add(proposal: RawSpan, _ tree: inout ZnodeTree) {
        guard let count = (try? ProposalHeader(proposal))?.commandCount,
            var reader = try? CommandReader(proposal, from: ProposalHeader.encodedByteCount, count: count)
        else { return }
        // The rows of slots that cannot be applied yet must not grow the deltas without limit.
        let hasRoom = tree.loadedRowCount < Self.loadedCountMax && tree.deltaByteCount < deltaByteCountMax
        loadsRows = hasRoom && !tree.hasDeferredWork && !tree.isWithinSlot
        while !isFull, reader.remaining > 0, let command = try? reader.next() {
            add(OpCode(rawValue: command.header.kind), body: proposal.extracting(command.body), &tree)
        }
    }

    /// Ends the round, and waits while the disk reads its missing pages in parallel.
    package mutating func load(_ tree: inout ZnodeTree) { finish(&tree)?.load(with: tree.reader) }

    package mutating func add(path: RawSpan, _ need: LookupList.Need, _ tree: inout ZnodeTree) {
        guard path.byteCount <= Limits.pathByteCountMax, let parts = PathParts(path) else { return }
        let (start, hash) = (paths.count, hash64(parts.parent))
        tree.paths.prefetch(hash: hash)
        paths.append(path)
        requests.append(Request(path: start..<paths.count, nameByteCount: parts.name.byteCount, need: need, hash: hash))
    }

    /// Adds the children of a znode that one page can hold, with their data.
    private mutating func add(_ names: ArraySlice<[UInt8]>, below parent: RawSpan, _ tree: inout ZnodeTree) {
        let hash = hash64(parent)
        for name in names.prefix(ViewCursor.pageCountMax) where !isFull && !name.isEmpty {
            let start = paths.count
            if !parent.isRootPath { paths.append(parent) }
            paths.append(bigEndian: UInt8(ascii: "/"))
            unsafe paths.append(name.span.bytes)
            requests.append(Request(path: start..<paths.count, nameByteCount: name.count, need: .data, hash: hash))
        }
    }

    /// Ends the round, and returns the lookups that would wait for the disk.
    package mutating func finish(_ tree: inout ZnodeTree) -> LookupList? {
        let paths = paths
        defer {
            paths.removeAll()
            requests.removeAll(keepingCapacity: true)
            list.removeAll()
            loadsRows = false
        }
        for index in requests.indices { resolve(requestAt: index, paths.bytes, &tree) }
        for index in requests.indices {
            let request = requests[index]
            if index.isMultiple(of: EntryPrefetch.capacity) { prefetchEntries(from: index, tree) }
            let name = paths.bytes.extracting(request.path).extracting(last: request.nameByteCount)
            guard let parent = request.parent, Self.isInStore(parent, name, hash: request.hash, request.need, tree)
            else { continue }
            if loadsRows { tree.active.prefetchSibling(below: parent) }
            requests[index].lookup = list.lookups.count
            list.add(parent: parent, name: name, rest: RawSpan(), request.need)
        }
        guard !list.lookups.isEmpty else { return nil }
        tree.reader.probe(&list)
        if loadsRows { loadRows(paths.bytes, &tree) }
        return list.coldLookups
    }

    private func loadRows(_ bytes: RawSpan, _ tree: inout ZnodeTree) {
        for request in requests {
            guard let parent = request.parent, let lookup = request.lookup, list.lookups[lookup].isFound,
                !ZnodeKey.isHashed(nameByteCount: request.nameByteCount)
            else { continue }
            let name = bytes.extracting(request.path).extracting(last: request.nameByteCount)
            let key = NameKey(keyName: name, hash: request.hash, longName: RawSpan(), fullHash: request.hash)
            _ = try? tree.load(parent, key)
        }
    }

    private func prefetchEntries(from start: Int, _ tree: borrowing ZnodeTree) {
        guard requests.count - start > 1, var entries = EntryPrefetch(tree) else { return }
        for index in start..<min(start + EntryPrefetch.capacity, requests.count) {
            guard let parent = requests[index].parent else { continue }
            entries.add(parent: parent, nameHash: requests[index].hash, tree)
        }
        entries.finish(tree)
    }

    private mutating func resolve(requestAt index: Int, _ bytes: RawSpan, _ tree: inout ZnodeTree) {
        let request = requests[index]
        let path = bytes.extracting(request.path)
        let directory = path.extracting(first: max(path.byteCount - request.nameByteCount - 1, 1))
        let known = path.isRootPath ? NodeID.none : directory.isRootPath ? .root : tree.paths.guess(hash: request.hash)
        guard let parent = known ?? resolve(directory, hash: request.hash, of: path, request.need, &tree) else {
            return
        }
        let hash = hash64(path.extracting(last: request.nameByteCount))
        tree.active.prefetch(parent: parent, nameHash: hash)
        tree.frozen?.table.prefetch(parent: parent, nameHash: hash)
        if loadsRows { tree.active.prefetchChildren(of: parent) }
        (requests[index].parent, requests[index].hash) = (parent, hash)
    }

    private mutating func add(_ reach: OperationTraits.Reach, _ fields: RawSpan, _ tree: inout ZnodeTree) {
        var request = JuteReader(fields)
        guard reach != .nothing, let path = try? request.string() else { return }
        if reach == .rowAndParent, let parts = PathParts(path) { add(path: parts.parent, .row, &tree) }
        add(path: path, reach == .data ? .data : reach == .children ? .children : .row, &tree)
    }

    /// Returns the ID of the parent znode. If an ancestor is not in the page cache, adds its lookup and returns nil.
    private mutating func resolve(
        _ directory: RawSpan, hash: UInt64, of path: RawSpan, _ need: LookupList.Need, _ tree: inout ZnodeTree
    ) -> NodeID? {
        guard directory.byte(at: 0) == UInt8(ascii: "/") else { return nil }
        var (parent, start) = (NodeID.root, 1)
        while start <= directory.byteCount {
            let end = directory.endOfComponent(at: start)
            let name = directory.extracting(start..<end)
            if Self.isInStore(parent, name, hash: hash64(name), .row, tree) {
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
        _ parent: NodeID, _ name: RawSpan, hash: UInt64, _ need: LookupList.Need, _ tree: borrowing ZnodeTree
    ) -> Bool {
        guard parent < tree.firstNodeNotInBase else { return false }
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
