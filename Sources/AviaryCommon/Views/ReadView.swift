internal import ZooKeeperWire

/// The whole tree at one zxid. Any number of tasks may share a view.
///
/// A view ends when it is closed or released. It also expires, by default after 60 seconds, or when the old versions
/// that open views need exceed 64 MiB. Its reads then throw `viewExpired`.
public struct ReadView: Sendable {
    /// A znode in a listing or a walk.
    public struct Entry: Hashable, Sendable {
        /// The full path.
        public var path: String
        /// The data and Stat. The data is nil if it is null or was not requested.
        public var znode: Znode

        /// The last component of the path.
        public var name: String {
            String(utf8: path.utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.reversed())
        }
    }

    private let backend: any ViewBackend
    /// Set while an observation records the reads.
    var region: ReadRegion?

    package init(_ backend: any ViewBackend) { self.backend = backend }

    /// The view holds every write up to this zxid, and no later one.
    public var zxid: Int64 { backend.zxid }

    /// Ends the view, so that writes no longer keep old versions for it.
    public func close() { backend.close() }

    /// Returns the data and Stat of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `badArguments`, `notAuthorized`, `viewExpired`, `damaged`, `closed`.
    public func get(_ path: String) async throws(AviaryError) -> Znode { try await existing(path, wantsData: true) }

    /// Returns the Stat of a znode, or nil if the znode does not exist.
    ///
    /// - Throws: the errors of `get`, except `noNode`.
    public func exists(_ path: String) async throws(AviaryError) -> NodeStat? {
        try await znode(at: path, wantsData: false)?.stat
    }

    /// Returns the sorted names of a range of children. The bounds are exclusive and need not exist. With `descending`,
    /// the list starts at the upper bound.
    ///
    /// - Throws: the same errors as `get`.
    public func childNames(
        of path: String, after: String? = nil, before: String? = nil, limit: Int = .max, descending: Bool = false
    ) async throws(AviaryError) -> [String] {
        try await all(of: path, ChildRange(after, before, limit, descending, .names)).children.map {
            String(utf8: $0.name)
        }
    }

    /// Like `childNames`, with each child's Stat and data. Children that a client may not read are omitted.
    ///
    /// - Throws: the same errors as `get`.
    public func children(
        of path: String, after: String? = nil, before: String? = nil, limit: Int = .max, descending: Bool = false,
        includingData: Bool = true
    ) async throws(AviaryError) -> [Entry] {
        let range = try ChildRange(after, before, limit, descending, includingData ? .data : .stats)
        return try await all(of: path, range).entries(under: path)
    }

    /// Returns a znode and all its descendants, depth first, with parents before children and siblings by name. Subtrees
    /// that a client may not read are omitted.
    public func walk(_ path: String, includingData: Bool = true) -> SubtreeWalk {
        SubtreeWalk(view: self, root: path, includesData: includingData)
    }

    func existing(_ path: String, wantsData: Bool) async throws(AviaryError) -> Znode {
        guard let znode = try await znode(at: path, wantsData: wantsData) else {
            throw AviaryError(ErrorCode.noNode, path: path)
        }
        return znode
    }

    private func znode(at path: String, wantsData: Bool) async throws(AviaryError) -> Znode? {
        region?.add(path, depth: 1)
        return try await backend.znode(at: path, wantsData: wantsData).map {
            Znode(data: $0.data, stat: NodeStat($0.stat))
        }
    }

    func page(of path: String, _ range: ChildRange) async throws(AviaryError) -> ViewedPage {
        region?.add(path, depth: range.detail == .names ? 1 : 2)
        return try await backend.children(of: path, in: range)
    }

    private func all(of path: String, _ range: ChildRange) async throws(AviaryError) -> ViewedPage {
        var (all, rest) = (ViewedPage(), range)
        while rest.limit > 0 {
            let page = try await page(of: path, rest)
            all.children += page.children
            guard let key = page.resumeKey else { break }
            rest.advance(past: key)
            rest.limit -= page.children.count
        }
        return all
    }
}

extension ViewedPage {
    func entries(under parent: String) -> [ReadView.Entry] {
        children.compactMap { name, znode in
            znode.map {
                ReadView.Entry(
                    path: parent.appendingName(String(utf8: name)), znode: Znode(data: $0.data, stat: NodeStat($0.stat))
                )
            }
        }
    }
}
