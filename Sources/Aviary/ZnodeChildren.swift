/// One page of a znode's children, sorted by name.
public struct ChildrenPage: Hashable, Sendable {
    /// One child znode.
    public struct Child: Hashable, Sendable {
        /// The child's name, without the parent's path.
        public var name: String
        /// The child's Stat.
        public var stat: NodeStat
        /// The child's data, or nil if the data is null or was not requested.
        public var data: [UInt8]?
    }

    /// The children in this page.
    public var children: [Child]
    /// Whether this is the last page. If not, pass the last name as `after` to read the next page.
    public var isLast: Bool
    /// The parent's Stat, consistent with the list of children.
    public var parentStat: NodeStat

    /// The names of the children in this page.
    public var names: [String] { children.map(\.name) }
}

extension MetadataStore {
    /// Returns all children of a znode, sorted by name, as a sequence that reads one page at a time.
    ///
    /// ```swift
    /// for try await child in store.allChildren(of: "/jobs") { print(child.name) }
    /// ```
    ///
    /// A child that is created or deleted during the iteration may or may not appear. Every other child appears exactly
    /// once.
    public func allChildren(of path: String, includingData: Bool = false) -> ZnodeChildren {
        ZnodeChildren(store: self, path: path, includesData: includingData)
    }
}

/// An asynchronous sequence of a znode's children. See `MetadataStore.allChildren`.
public struct ZnodeChildren: AsyncSequence, Sendable {
    let store: MetadataStore
    let path: String
    let includesData: Bool

    /// An iterator that reads the next page when the current one is exhausted.
    public struct Iterator: AsyncIteratorProtocol {
        let children: ZnodeChildren
        private var page: ArraySlice<ChildrenPage.Child> = []
        private var last: String?
        private var isAtEnd = false

        init(_ children: ZnodeChildren) { self.children = children }

        /// Returns the next child, or nil at the end.
        ///
        /// - Throws: the same errors as `MetadataStore.children`.
        public mutating func next(
            isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AviaryError) -> ChildrenPage.Child? {
            if let child = page.popFirst() { return child }
            if isAtEnd { return nil }
            if last != nil { await Task.yield() }
            let next = try children.store.children(
                of: children.path, after: last, includingData: children.includesData)
            isAtEnd = next.isLast
            last = next.names.last ?? last
            page = next.children[...]
            return page.popFirst()
        }
    }

    /// Creates an iterator that starts at the first child.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}
