internal import CoreTypes
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// Reads are synchronous and run on the caller's thread against the local replica. A read needs at most O(depth)
/// lookups, and only one if the parent path was read before.
extension MetadataStore {
    /// Returns the data and Stat of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, or `damaged` if the stored znode is corrupt.
    public func get(_ path: String) throws(AviaryError) -> AviaryCommon.Znode { try get(path, as: Identities.owner) }

    func get(_ path: String, as identities: [UInt8]) throws(AviaryError) -> AviaryCommon.Znode {
        let (data, stat) = try reading(path, .data) { tree, bytes throws(TreeFailure) in
            try tree.node(bytes, identities: identities.span.bytes)
        }
        driver.transactions.attempt?.noteRead(of: path, NodeStat(stat))
        return Znode(data: data, stat: NodeStat(stat), path: path)
    }

    /// Returns the Stat of a znode, or nil if the znode does not exist.
    ///
    /// - Throws: `AviaryError`: `damaged` if the stored znode is corrupt.
    public func exists(_ path: String) throws(AviaryError) -> NodeStat? { try exists(path, as: Identities.owner) }

    func exists(_ path: String, as identities: [UInt8]) throws(AviaryError) -> NodeStat? {
        do throws(AviaryError) {
            let stat = try reading(path) { tree, bytes throws(TreeFailure) in
                try tree.stat(bytes, identities: identities.span.bytes)
            }
            driver.transactions.attempt?.noteRead(of: path, NodeStat(stat))
            return NodeStat(stat)
        } catch {
            if error.code == .noNode { return nil }
            throw error
        }
    }

    /// Returns one page of a znode's children, in the order of their names' UTF-8 bytes.
    ///
    /// A page of up to 4096 children is a consistent view. A larger page is read in parts, so that it does not block
    /// other callers. Its list of names and its parent Stat are still consistent, but each child's Stat and data may
    /// come from a different instant during the call.
    ///
    /// - Parameters:
    ///   - path: the path of the parent.
    ///   - after: the last name of the previous page, or nil for the first page.
    ///   - limit: the maximum number of children to return, at least 1.
    ///   - includingData: whether to read each child's data too.
    /// - Throws: `AviaryError`: `noNode`, `badArguments`, `damaged`.
    /// - Complexity: O(page size). The first call after many children changed also sorts the children.
    public func children(
        of path: String, after: String? = nil, limit: Int = 1_000, includingData: Bool = false
    ) throws(AviaryError) -> ChildrenPage {
        let page = try children(of: path, after: after, limit, includingData, as: Identities.owner)
        if let attempt = driver.transactions.attempt {
            attempt.noteRead(of: path, page.parentStat)
            for child in page.children { attempt.noteRead(of: path.appendingName(child.name), child.stat) }
        }
        return page
    }

    /// Returns one page of children on behalf of `identities`. Only the parent's ACL is checked, not the children's.
    /// The caller must therefore give an ACL-checked session only the children's names, and not their Stats or data.
    func children(of path: String, after: String?, _ limit: Int, _ includingData: Bool, as identities: [UInt8])
        throws(AviaryError) -> ChildrenPage
    {
        guard limit > 0 else { throw AviaryError(.badArguments, "invalid page limit \(limit): it must be at least 1") }
        for _ in 0..<Self.tryCountMax {
            let page = try page(
                of: path, after: after, limit, includingData, identities, partCountMax: Self.partCountMax)
            if let page { return page }
        }
        // The page was read in several parts, and on every attempt a child was created or deleted between two parts.
        // Read the whole page under one acquisition of the tree lock instead, which blocks writes until it is done.
        let page = try page(of: path, after: after, limit, includingData, identities, partCountMax: .max)
        return page ?? ChildrenPage(children: [], isLast: true, parentStat: NodeStat(Stat()))
    }

    /// The maximum number of children to read per acquisition of the tree lock. Reading this many takes about two
    /// milliseconds.
    private static let partCountMax = 4_096
    private static let tryCountMax = 3

    /// Reads one page of children in parts of at most `partCountMax` children, releasing the tree lock between parts.
    ///
    /// - Returns: nil if children were created or deleted between two parts, which makes the page inconsistent.
    private func page(
        of path: String, after: String?, _ limit: Int, _ includesData: Bool, _ identities: [UInt8], partCountMax: Int
    ) throws(AviaryError) -> ChildrenPage? {
        var page: ChildrenPage?
        var start = after.map { Array($0.utf8) } ?? []
        while true {
            let count = min(limit - (page?.children.count ?? 0), partCountMax)
            var found = FoundChildren(after: start, limit: count, includesData: includesData)
            let range = ChildRange(
                after: start.isEmpty ? nil : start.orderedPrefix, limit: count, detail: includesData ? .data : .stats)
            let parent = try reading(path, page: range) { tree, bytes throws(TreeFailure) in
                let stat = try tree.forEachChild(of: bytes, identities: identities.span.bytes, after: range.after ?? [])
                {
                    found.add($0)
                }
                found.sortTies()
                try found.readLargeData(&tree, parent: bytes)
                return NodeStat(stat)
            }
            driver.transactions.attempt?.noteRead(.children, of: path, parent)
            if let former = page?.parentStat {
                let isSame = former.createdZxid == parent.createdZxid && former.childrenZxid == parent.childrenZxid
                guard isSame else { return nil }
                page?.children += found.children
                page?.isLast = found.isLast
            } else {
                page = ChildrenPage(children: found.children, isLast: found.isLast, parentStat: parent)
            }
            guard let page, !page.isLast, page.children.count < limit, let last = page.children.last else {
                return page
            }
            start = Array(last.name.utf8)
        }
    }

    /// Returns the ACL of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `damaged`.
    public func access(of path: String) throws(AviaryError) -> [AccessRule] {
        try access(of: path, as: Identities.owner)
    }

    func access(of path: String, as identities: [UInt8]) throws(AviaryError) -> [AccessRule] {
        let (list, stat) = try reading(path) { tree, bytes throws(TreeFailure) in
            let body = ByteBuilder()
            try tree.getACL(bytes, identities: identities.span.bytes, into: body)
            var reader = JuteReader(body.bytes)
            let list = (try? ACL(from: &reader))?.entries ?? []
            return (list, try? Stat(from: &reader))
        }
        driver.transactions.attempt?.noteRead(.access, of: path, stat.map { NodeStat($0) })
        return list.map { AccessRule($0) }
    }

    /// Waits until all previously submitted writes are applied, so that subsequent reads see them. In a cluster,
    /// subsequent reads also see every write that any replica acknowledged before this call. That requires a quorum,
    /// and the call waits for one.
    ///
    /// - Throws: `AviaryError`: `timedOut`, `cancelled`, `stopped`, `closed`.
    public func sync() async throws(AviaryError) { try await sync(mayUseLease: false) }

    package func sync(mayUseLease: Bool) async throws(AviaryError) {
        let isTaken: Bool? = await LimitedCall.run { [driver] in
            await withUnsafeContinuation { done in
                let isTaken = driver.perform { engine, gateway in
                    gateway.barrier(on: engine, mayUseLease: mayUseLease) { done.resume(returning: $0) }
                }
                if !isTaken { done.resume(returning: false) }
            }
        }
        guard let isTaken else { throw CallLimit.error("sync") }
        if isTaken { return }
        throw isClosed.load(ordering: .acquiring) ? .closed : AviaryError(.stopped, "sync: the store has stopped")
    }

    private func reading<Value>(
        _ path: String, _ need: LookupList.Need = .row, page: ChildRange? = nil,
        _ body: (inout ZnodeTree, RawSpan) throws(TreeFailure) -> Value
    ) throws(AviaryError) -> Value {
        if isClosed.load(ordering: .acquiring) { throw .closed }
        let bytes = Array(path.utf8)
        if let page {
            tree.load(childrenOf: bytes.span.bytes, page, isViewed: false)
        } else {
            tree.load(bytes.span.bytes, need)
        }
        do throws(TreeFailure) {
            return try tree.withLock { tree throws(TreeFailure) in try body(&tree, bytes.span.bytes) }
        } catch {
            if error == .refused(.noNode) { driver.transactions.attempt?.noteRead(of: path, nil) }
            throw AviaryError(error, path: path)
        }
    }
}

/// The raw bytes of children, copied under the tree lock. The public values are built after the lock is released, to
/// keep the critical section short.
private struct FoundChildren {
    private struct Entry {
        var stat: Stat
        var name: Range<Int>
        /// The position of the child's data in `bytes`, or nil if the data is null or was not requested.
        var data: Range<Int>?
        var hasLargeData = false
    }

    private let start: [UInt8]
    private let limit: Int
    private let includesData: Bool
    private let bytes = ByteBuilder(capacity: 256)
    private var entries: [Entry] = []
    private(set) var isLast = true

    init(after start: [UInt8], limit: Int, includesData: Bool) {
        self.start = start
        self.limit = limit
        self.includesData = includesData
    }

    /// Copies one child into the page being collected. Children arrive in key order; see `ChildScan`.
    ///
    /// - Returns: false if the page is already full, in which case the child is not added.
    mutating func add(_ child: borrowing ChildView) -> Bool {
        let start = start
        if start.mayTie, !start.span.bytes.precedes(child.name) { return true }
        guard entries.count < limit || name(of: entries[limit - 1]).ties(with: [UInt8](copying: child.name)) else {
            isLast = false
            return false
        }
        var entry = Entry(stat: child.node.stat, name: append(child.name))
        if includesData, child.isDataLeftOut {
            entry.hasLargeData = true
        } else if includesData, child.node.dataByteCount >= 0 {
            entry.data = append(child.data)
        }
        entries.append(entry)
        return true
    }

    /// Restores the order of names, and drops the ties beyond the limit.
    mutating func sortTies() {
        guard entries.contains(where: { $0.name.count > ChildPage.orderedByteCount }) else { return }
        isLast = isLast && entries.count <= limit
        entries = entries.map { (name(of: $0), $0) }.sorted { $0.0.precedes($1.0) }.prefix(limit).map(\.1)
    }

    private func name(of entry: Entry) -> [UInt8] { [UInt8](copying: bytes.bytes.extracting(entry.name)) }

    mutating func readLargeData(_ tree: inout ZnodeTree, parent: RawSpan) throws(TreeFailure) {
        let owner = Identities.owner
        for index in entries.indices where entries[index].hasLargeData {
            let path = ByteBuilder(capacity: 256)
            if parent.byteCount > 1 { path.append(parent) }
            path.append(bigEndian: UInt8(ascii: "/"))
            path.append(bytes.bytes.extracting(entries[index].name))
            let data = try tree.node(path.bytes, identities: owner.span.bytes).data ?? []
            entries[index].data = append(data.span.bytes)
        }
    }

    private func append(_ part: RawSpan) -> Range<Int> {
        let start = bytes.count
        bytes.append(part)
        return start..<bytes.count
    }

    var children: [ChildrenPage.Child] {
        entries.map { entry in
            ChildrenPage.Child(
                name: String(utf8: name(of: entry)), stat: NodeStat(entry.stat),
                data: entry.data.map { [UInt8](copying: bytes.bytes.extracting($0)) })
        }
    }
}

extension AviaryError {
    init(_ failure: TreeFailure, path: String) {
        switch failure {
        case .refused(let code): self.init(code, path: path)
        case .replyTooLarge: self.init(ErrorCode.badArguments, path: path)
        case .fault(let fault): self.init(.damaged, fault.description)
        }
    }
}
