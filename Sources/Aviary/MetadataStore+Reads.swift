internal import CoreTypes
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// Reads: synchronous, from any thread, of this replica, without a hop; O(depth) look-ups at most, one for a directory read before.
extension MetadataStore {
    /// The data and the Stat of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`; `damaged` if the store's row is.
    public func get(_ path: String) throws(AviaryError) -> AviaryCommon.Znode { try get(path, as: Identities.owner) }

    func get(_ path: String, as identities: [UInt8]) throws(AviaryError) -> AviaryCommon.Znode {
        let (data, stat) = try reading(path) { tree, bytes throws(TreeFailure) in
            try tree.node(bytes, identities: identities.span.bytes)
        }
        return Znode(data: data, stat: NodeStat(stat))
    }

    /// The Stat of a znode; nil if there is none.
    ///
    /// - Throws: `AviaryError`: `damaged` if the store's row is.
    public func exists(_ path: String) throws(AviaryError) -> NodeStat? { try exists(path, as: Identities.owner) }

    func exists(_ path: String, as identities: [UInt8]) throws(AviaryError) -> NodeStat? {
        do throws(AviaryError) {
            let stat = try reading(path) { tree, bytes throws(TreeFailure) in
                try tree.stat(bytes, identities: identities.span.bytes)
            }
            return NodeStat(stat)
        } catch {
            if error.code == .noNode { return nil }
            throw error
        }
    }

    /// A page of the children of a znode, in the order of their names.
    ///
    /// The page is of one moment. If it has more than 4 096 children, that is true of which they are and of the parent's
    /// Stat; the Stat and data of each are as some moment of the call had them, so that nobody else has to wait for all.
    ///
    /// - Parameters:
    ///   - path: of the znode.
    ///   - after: the last name of the page before; nil for the first page.
    ///   - limit: children of the page, at least 1.
    ///   - includingData: reads the data of each along.
    /// - Throws: `AviaryError`: `noNode`, `badArguments`, `damaged`.
    /// - Complexity: O(page), but for the first call after many children changed, which sorts them.
    public func children(
        of path: String, after: String? = nil, limit: Int = 1_000, includingData: Bool = false
    ) throws(AviaryError) -> ChildrenPage {
        try children(of: path, after: after, limit, includingData, as: Identities.owner)
    }

    /// Only the rules of the parent are asked: of the page a guest may have the names alone.
    func children(of path: String, after: String?, _ limit: Int, _ includingData: Bool, as identities: [UInt8])
        throws(AviaryError) -> ChildrenPage
    {
        guard limit > 0 else { throw AviaryError(.badArguments, "a page of \(limit) children; ask for at least 1") }
        for _ in 0..<Self.tryCountMax {
            let page = try page(
                of: path, after: after, limit, includingData, identities, partCountMax: Self.partCountMax)
            if let page { return page }
        }
        // Others create and delete children without a pause: they wait this once.
        let page = try page(of: path, after: after, limit, includingData, identities, partCountMax: .max)
        return page ?? ChildrenPage(children: [], isLast: true, parentStat: NodeStat(Stat()))
    }

    /// Children that are read at once; it takes about two milliseconds.
    private static let partCountMax = 4_096
    private static let tryCountMax = 3

    /// Reads a page in parts.
    ///
    /// - Returns: nil if children were created or deleted between two of them.
    private func page(
        of path: String, after: String?, _ limit: Int, _ includesData: Bool, _ identities: [UInt8], partCountMax: Int
    ) throws(AviaryError) -> ChildrenPage? {
        var page: ChildrenPage?
        var start = after.map { Array($0.utf8) } ?? []
        while true {
            let count = min(limit - (page?.children.count ?? 0), partCountMax)
            var found = FoundChildren(limit: count, includesData: includesData)
            let parent = try reading(path) { tree, bytes throws(TreeFailure) in
                let stat = try tree.forEachChild(of: bytes, identities: identities.span.bytes, after: start) {
                    found.add($0)
                }
                try found.readLargeData(&tree, parent: bytes)
                return NodeStat(stat)
            }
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

    /// The access rules of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `damaged`.
    public func access(of path: String) throws(AviaryError) -> [AccessRule] {
        try access(of: path, as: Identities.owner)
    }

    func access(of path: String, as identities: [UInt8]) throws(AviaryError) -> [AccessRule] {
        let list = try reading(path) { tree, bytes throws(TreeFailure) in
            let body = ByteBuilder()
            try tree.getACL(bytes, identities: identities.span.bytes, into: body)
            var reader = JuteReader(body.bytes)
            return (try? AccessList(from: &reader))?.entries ?? []
        }
        return list.map { AccessRule($0) }
    }

    /// Returns when everything submitted before it is applied: a read that follows sees it. In a cluster it also sees
    /// everything that was acknowledged anywhere before; more than half of the voters are needed for that, and waited for.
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
        _ path: String, _ body: (inout ZnodeTree, RawSpan) throws(TreeFailure) -> Value
    ) throws(AviaryError) -> Value {
        if isClosed.load(ordering: .acquiring) { throw .closed }
        let bytes = Array(path.utf8)
        do throws(TreeFailure) {
            return try tree.withLock { tree throws(TreeFailure) in try body(&tree, bytes.span.bytes) }
        } catch {
            throw AviaryError(error, path: path)
        }
    }
}

/// Children as the tree has them. What a program is given is made of it behind the tree's lock, so that nobody waits for that.
private struct FoundChildren {
    private struct Entry {
        var stat: Stat
        var name: Range<Int>
        /// Nil if it is null, or was not asked for.
        var data: Range<Int>?
    }

    private let limit: Int
    private let includesData: Bool
    private let bytes = ByteBuilder(capacity: 256)
    private var entries: [Entry] = []
    private var withLargeData: [Int] = []
    private(set) var isLast = true

    init(limit: Int, includesData: Bool) {
        self.limit = limit
        self.includesData = includesData
    }

    /// - Returns: false if the page has as many as it may.
    mutating func add(_ child: borrowing ChildView) -> Bool {
        guard entries.count < limit else {
            isLast = false
            return false
        }
        var entry = Entry(stat: child.node.stat, name: append(child.name))
        if includesData, child.isDataLeftOut {
            withLargeData.append(entries.count)
        } else if includesData, child.node.dataByteCount >= 0 {
            entry.data = append(child.data)
        }
        entries.append(entry)
        return true
    }

    mutating func readLargeData(_ tree: inout ZnodeTree, parent: RawSpan) throws(TreeFailure) {
        let owner = Identities.owner
        for index in withLargeData {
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
            let name = [UInt8](copying: bytes.bytes.extracting(entry.name))
            return ChildrenPage.Child(
                name: String(decoding: name, as: UTF8.self), stat: NodeStat(entry.stat),
                data: entry.data.map { [UInt8](copying: bytes.bytes.extracting($0)) })
        }
    }
}

extension AviaryError {
    init(_ failure: TreeFailure, path: String) {
        switch failure {
        case .refused(let code): self.init(code, path: path)
        case .fault(let fault): self.init(.damaged, fault.description)
        }
    }
}
