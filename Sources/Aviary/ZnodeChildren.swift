/// Some of the children of a znode, in the order of their names.
public struct ChildrenPage: Hashable, Sendable {
    /// One child.
    public struct Child: Hashable, Sendable {
        /// Its name, without the path of the parent.
        public var name: String
        /// Its Stat.
        public var stat: NodeStat
        /// Its data, if that was asked for; nil also where null was set.
        public var data: [UInt8]?
    }

    /// The children of this page.
    public var children: [Child]
    /// No child follows those of this page. If false, the last name is where the next page begins.
    public var isLast: Bool
    /// The Stat of the parent, from the same view.
    public var parentStat: NodeStat

    /// The names alone.
    public var names: [String] { children.map(\.name) }
}

extension MetadataStore {
    /// All children of a znode, in the order of their names, read in pages as they are taken.
    ///
    /// ```swift
    /// for try await child in store.allChildren(of: "/jobs") { print(child.name) }
    /// ```
    ///
    /// Those that are created or deleted meanwhile may be there or not; all others are, once.
    public func allChildren(of path: String, includingData: Bool = false) -> ZnodeChildren {
        ZnodeChildren(store: self, path: path, includesData: includingData)
    }
}

/// All children of a znode, one after the other: see `MetadataStore.allChildren`.
public struct ZnodeChildren: AsyncSequence, Sendable {
    let store: MetadataStore
    let path: String
    let includesData: Bool

    /// Reads a page when the one before is used up.
    public struct Iterator: AsyncIteratorProtocol {
        let children: ZnodeChildren
        private var page: ArraySlice<ChildrenPage.Child> = []
        private var last: String?
        private var isAtEnd = false

        init(_ children: ZnodeChildren) { self.children = children }

        /// The next child; nil at the end.
        ///
        /// - Throws: as `MetadataStore.children`.
        public mutating func next(
            isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AviaryError) -> ChildrenPage.Child? {
            if let child = page.popFirst() { return child }
            if isAtEnd { return nil }
            let next = try children.store.children(
                of: children.path, after: last, includingData: children.includesData)
            isAtEnd = next.isLast
            last = next.names.last ?? last
            page = next.children[...]
            return page.popFirst()
        }
    }

    /// Begins with the first child.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}
