internal import ZooKeeperWire

/// The znodes of a subtree at one zxid. See `ReadView.walk`.
public struct SubtreeWalk: AsyncSequence, Sendable {
    let view: ReadView
    let root: String
    let includesData: Bool

    /// An iterator that holds one page of children for each level of the subtree.
    public struct Iterator: AsyncIteratorProtocol {
        private struct Level {
            let parent: String
            /// The children that have not been read yet, or nil if there are none.
            var rest: ChildRange?
            var page: ArraySlice<ReadView.Entry> = []
        }

        private let walk: SubtreeWalk
        private var hasStarted = false
        private var count = 0
        private var levels: [Level] = []

        init(_ walk: SubtreeWalk) { self.walk = walk }

        /// Returns the next znode, or nil at the end.
        ///
        /// - Throws: the same errors as `ReadView.get`.
        public mutating func next(
            isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AviaryError) -> ReadView.Entry? {
            if !hasStarted {
                hasStarted = true
                let znode = try await walk.view.existing(walk.root, wantsData: walk.includesData)
                return enter(ReadView.Entry(path: walk.root, znode: znode))
            }
            count += 1
            if count.isMultiple(of: 512) { await Task.yield() }
            while let top = levels.indices.last {
                if let entry = levels[top].page.popFirst() { return enter(entry) }
                guard let range = levels[top].rest else {
                    levels.removeLast()
                    continue
                }
                let page = try await walk.view.page(of: levels[top].parent, range)
                levels[top].page = page.entries(under: levels[top].parent)[...]
                if let key = page.resumeKey { levels[top].rest?.advance(past: key) } else { levels[top].rest = nil }
            }
            return nil
        }

        private mutating func enter(_ entry: ReadView.Entry) -> ReadView.Entry {
            if entry.znode.stat.childCount > 0 {
                levels.append(Level(parent: entry.path, rest: ChildRange(detail: walk.includesData ? .data : .stats)))
            }
            return entry
        }
    }

    /// Creates an iterator that starts at the root of the subtree.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}
