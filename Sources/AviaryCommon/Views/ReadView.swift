internal import ZooKeeperWire

/// The whole tree at one zxid. Any number of tasks may share a view.
///
/// A view ends when it is closed or released. It also expires, by default after 60 seconds, or when the old versions
/// that open views need exceed 64 MiB. Its reads then throw `viewExpired`.
public struct ReadView: ZnodeReader {
    /// A znode in a listing or a walk.
    public struct Entry: Hashable, Sendable {
        /// The full path.
        public var path: String
        /// The data and Stat. The data is nil if it is null or was not requested.
        public var znode: Znode

        /// The last component of the path.
        public var name: String { path.lastName }
    }

    private let backend: any ViewBackend
    /// Set while an observation records the reads.
    var region: ReadRegion?
    /// The transaction whose closure opened the view, and which validates its reads.
    var attempt: OpenAttempt?
    private let writeCount: Int?

    var isRemote: Bool { backend.isRemote }

    package init(_ backend: any ViewBackend, in attempt: OpenAttempt?) {
        (self.backend, self.attempt, writeCount) = (backend, attempt, attempt?.writeCount)
    }

    /// The view holds every write up to this zxid, and no later one.
    public var zxid: Int64 { backend.zxid }

    /// The position from which a change feed continues this view.
    public var position: ChangePosition { ChangePosition(history: backend.history, zxid: zxid) }

    /// Ends the view, so that writes no longer keep old versions for it.
    public func close() { backend.close() }

    /// Returns the data and Stat of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `badArguments`, `notAuthorized`, `viewExpired`, `damaged`, `closed`.
    public nonisolated(nonsending) func get(_ path: String) async throws(AviaryError) -> Znode {
        try await existing(path, wantsData: true)
    }

    /// Returns the Stat of a znode, or nil if the znode does not exist.
    ///
    /// - Throws: the errors of `get`, except `noNode`.
    public nonisolated(nonsending) func exists(_ path: String) async throws(AviaryError) -> NodeStat? {
        try await znode(at: path, wantsData: false)?.stat
    }

    /// Returns the data of a znode, or nil if the znode does not exist.
    public nonisolated(nonsending) func find(_ path: String) async throws(AviaryError) -> ZnodeValue? {
        region?.add(.data, of: path)
        let znode = try await backend.znode(at: path, wantsData: true)
        attempt?.noteRead(of: path, znode.map { NodeStat($0.stat) }, writeCount: writeCount)
        guard let znode else { return nil }
        return ZnodeValue(path: path, data: znode.data)
    }

    /// Like `find`, for several znodes. A client's reads share a round trip.
    public nonisolated(nonsending) func find(_ paths: [String]) async throws(AviaryError) -> [ZnodeValue?] {
        if backend.isRemote {
            return try await paths.readInParallel { path throws(AviaryError) in try await find(path) }
        }
        var values: [ZnodeValue?] = []
        values.reserveCapacity(paths.count)
        for path in paths { values.append(try await find(path)) }
        return values
    }

    /// Returns a row without a name for each of some valid names. It has no details if the child does not exist.
    nonisolated(nonsending) func children(named names: [[UInt8]], of parent: String) async throws(AviaryError)
        -> ViewedPage
    {
        var page = ViewedPage()
        while page.rows.count < names.count {
            page.append(rowsOf: try await backend.values(of: parent, named: names[page.rows.count...]))
        }
        guard region != nil || attempt != nil else { return page }
        for (name, row) in zip(names, page.rows) {
            let path = parent.appendingName(String(utf8: name))
            region?.add(.data, of: path)
            attempt?.noteRead(of: path, row.details.map { NodeStat($0.stat) }, writeCount: writeCount)
        }
        return page
    }

    /// The same as `exists`, under the name that transactions share.
    public nonisolated(nonsending) func stat(_ path: String) async throws(AviaryError) -> NodeStat? {
        try await exists(path)
    }

    /// Returns the sorted names of a range of children. The bounds are exclusive and need not exist. With `descending`,
    /// the list starts at the upper bound.
    ///
    /// - Throws: the same errors as `get`.
    public nonisolated(nonsending) func childNames(
        of path: String, after: String? = nil, before: String? = nil, limit: Int = .max, descending: Bool = false
    ) async throws(AviaryError) -> [String] {
        let page = try await all(of: path, ChildRange(after, before, limit, descending, .names))
        return page.rows.map(page.nameText)
    }

    /// Like `childNames`, with each child's Stat and data. Children that a client may not read are omitted.
    ///
    /// - Throws: the same errors as `get`.
    public nonisolated(nonsending) func children(
        of path: String, after: String? = nil, before: String? = nil, limit: Int = .max, descending: Bool = false,
        includingData: Bool = true
    ) async throws(AviaryError) -> [Entry] {
        let range = try ChildRange(after, before, limit, descending, includingData ? .data : .stats)
        return try await all(of: path, range).entries(under: path)
    }

    /// Like `childNames`, with each child's data.
    ///
    /// - Throws: the same errors as `get`; `notAuthorized` if a client may not read one of the children.
    public nonisolated(nonsending) func childValues(
        of path: String, after: String? = nil, before: String? = nil, limit: Int = .max, descending: Bool = false
    ) async throws(AviaryError) -> [ZnodeValue] {
        let range = try ChildRange(after, before, limit, descending, .data)
        let prefix = Array(path.appendingName("").utf8)
        return try await all(of: path, range, omitsUnreadable: false).children.compactMap { name, znode in
            znode.map { ZnodeValue(path: String(utf8: prefix, name), data: $0.data) }
        }
    }

    /// Counts the children in a range without a limit.
    nonisolated(nonsending) func childCount(of path: String, in range: ChildRange) async throws(AviaryError) -> Int {
        if range.hasTiedBound { return try await all(of: path, range).rows.count }
        region?.add(range, of: path)
        try await noteListing(of: path)
        var rest = range
        var total = 0
        while true {
            let (count, resumeKey) = try await backend.count(of: path, in: rest)
            total += count
            guard let resumeKey else { return total }
            rest.advance(past: resumeKey)
            await Task.yield()
        }
    }

    /// Returns a znode and all its descendants, depth first, with parents before children and siblings by name. Subtrees
    /// that a client may not read are omitted.
    public func walk(_ path: String, includingData: Bool = true) -> SubtreeWalk {
        SubtreeWalk(view: self, root: path, includesData: includingData)
    }

    nonisolated(nonsending) func existing(_ path: String, wantsData: Bool) async throws(AviaryError) -> Znode {
        guard let znode = try await znode(at: path, wantsData: wantsData) else {
            throw AviaryError(ErrorCode.noNode, path: path)
        }
        return znode
    }

    private nonisolated(nonsending) func znode(
        at path: String, wantsData: Bool
    )
        async throws(AviaryError) -> Znode?
    {
        region?.add(.stat, of: path)
        let znode = try await backend.znode(at: path, wantsData: wantsData).map {
            Znode(data: $0.data, stat: NodeStat($0.stat), path: path)
        }
        attempt?.noteRead(of: path, znode?.stat, writeCount: writeCount)
        return znode
    }

    /// Reads one page of a walk, and the names that tie with its last; see `ChildScan`.
    nonisolated(nonsending) func page(of path: String, _ range: ChildRange) async throws(AviaryError) -> ViewedPage {
        region?.add(ChildRange(detail: range.detail), of: path)
        var page = try await keyPage(of: path, range)
        while let key = page.resumeKey, page.lastName?.ties(with: key) == true {
            var rest = ChildRange(before: key.orderedPrefix + [.max], detail: range.detail)
            rest.advance(past: key)
            let tied = try await keyPage(of: path, rest)
            page.append(rowsOf: tied)
            page.resumeKey = tied.resumeKey ?? rest.before
            if tied.resumeKey == nil { break }
        }
        page.sortByName()
        return page
    }

    private nonisolated(nonsending) func noteListing(of path: String) async throws(AviaryError) {
        region?.add(.existence, of: path)
        guard let attempt else { return }
        attempt.noteRead(
            .children, of: path, try await backend.znode(at: path, wantsData: false).map { NodeStat($0.stat) },
            writeCount: writeCount)
    }

    private nonisolated(nonsending) func keyPage(of path: String, _ range: ChildRange, omitsUnreadable: Bool = true)
        async throws(AviaryError) -> ViewedPage
    {
        try await noteListing(of: path)
        let page =
            omitsUnreadable
            ? try await backend.children(of: path, in: range) : try await backend.values(of: path, in: range)
        guard let attempt else { return page }
        for entry in page.entries(under: path) {
            attempt.noteRead(of: entry.path, entry.znode.stat, writeCount: writeCount)
        }
        return page
    }

    /// - Parameter omitsUnreadable: false reads only values, and the caller must not use the Stats.
    nonisolated(nonsending) func all(of path: String, _ range: ChildRange, omitsUnreadable: Bool = true)
        async throws(AviaryError) -> ViewedPage
    {
        var scan = ChildScan(range)
        while let next = scan.next {
            scan.add(try await keyPage(of: path, next, omitsUnreadable: omitsUnreadable))
            if scan.next != nil { await Task.yield() }
        }
        let all = scan.found
        if let region {
            var covered = range
            if all.rows.count == range.limit, let last = all.lastName { covered.end(with: last) }
            region.add(covered, of: path, withStats: omitsUnreadable)
        }
        return all
    }
}

extension ViewedPage {
    func entries(under parent: String) -> [ReadView.Entry] {
        children.compactMap { name, znode in
            guard let znode else { return nil }
            let path = parent.appendingName(String(utf8: name))
            return ReadView.Entry(path: path, znode: Znode(data: znode.data, stat: NodeStat(znode.stat), path: path))
        }
    }
}
