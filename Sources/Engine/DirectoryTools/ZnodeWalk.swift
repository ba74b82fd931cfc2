internal import CoreTypes
package import ReplicaDirectory
package import ZnodeTree
package import ZooKeeperWire

/// A pre-order traversal of a subtree, with siblings in key order.
///
/// Children are read in pages, so memory use is bounded by the depth of the tree.
package struct ZnodeWalk {
    /// A visited znode.
    package struct Place: Sendable {
        package var path: [UInt8]
        package var node: Znode
        /// The depth below the walk's root, which has depth 0.
        package var depth: Int
    }

    /// The totals of a znode and its descendants.
    package struct Subtree: Sendable {
        package var place: Place
        package var znodeCount: UInt64 = 1
        /// The size of the paths and data.
        package var byteCount: UInt64
    }

    private struct Level {
        var subtree: Subtree
        var page: [(name: [UInt8], node: Znode)] = []
        var next = 0
        var isLast: Bool
    }

    private static let pageChildCount = 256

    private let tree: StoppedTree
    /// Called with each znode's totals after its descendants were visited. The totals exclude skipped znodes.
    private let onLeave: (Subtree) -> Void
    private var levels: [Level] = []
    private var start: Place?

    /// - Throws: an error if the znode does not exist or cannot be read.
    package init(
        _ tree: StoppedTree, from path: [UInt8], onLeave: @escaping (Subtree) -> Void = { _ in }
    ) throws(EngineError) {
        self.tree = tree
        self.onLeave = onLeave
        guard let node = try tree.znode(at: path) else {
            throw EngineError(.directoryNotUsable, "\(String(decoding: path, as: UTF8.self)): the znode does not exist")
        }
        start = Place(path: path, node: node, depth: 0)
    }

    /// Returns the next znode, or nil at the end.
    package mutating func next() throws(EngineError) -> Place? {
        if let place = start {
            start = nil
            enter(place)
            return place
        }
        while var level = levels.popLast() {
            if level.next == level.page.count, !level.isLast { try loadPage(&level) }
            guard level.next < level.page.count else {
                leave(level.subtree)
                continue
            }
            let child = level.page[level.next]
            level.next += 1
            let parent = level.subtree.place
            levels.append(level)
            let path = (parent.path == [UInt8(ascii: "/")] ? [] : parent.path) + [UInt8(ascii: "/")] + child.name
            let place = Place(path: path, node: child.node, depth: parent.depth + 1)
            enter(place)
            return place
        }
        return nil
    }

    /// Skips the descendants of the current znode.
    package mutating func skipChildren() {
        guard let last = levels.indices.last else { return }
        levels[last].isLast = true
    }

    /// Skips the descendants and the remaining siblings of the current znode.
    package mutating func skipSiblings() {
        skipChildren()
        guard levels.count > 1 else { return }
        let parent = levels.count - 2
        levels[parent].next = levels[parent].page.count
        levels[parent].isLast = true
    }

    private mutating func enter(_ place: Place) {
        let byteCount = UInt64(place.path.count) + UInt64(max(place.node.dataByteCount, 0))
        levels.append(
            Level(subtree: Subtree(place: place, byteCount: byteCount), isLast: place.node.childCount == 0))
    }

    private mutating func leave(_ subtree: Subtree) {
        onLeave(subtree)
        guard let last = levels.indices.last else { return }
        levels[last].subtree.znodeCount += subtree.znodeCount
        levels[last].subtree.byteCount += subtree.byteCount
    }

    private func loadPage(_ level: inout Level) throws(EngineError) {
        let after = level.page.last?.name ?? []
        var page: [(name: [UInt8], node: Znode)] = []
        try tree.forEachChild(of: level.subtree.place.path, after: after) { child in
            page.append(([UInt8](copying: child.name), child.node))
            return page.count < Self.pageChildCount
        }
        level.page = page
        level.next = 0
        level.isLast = page.count < Self.pageChildCount
    }
}

/// Reads that bypass ACLs.
extension StoppedTree {
    package func znode(at path: [UInt8]) throws(EngineError) -> Znode? {
        try reading { () throws(TreeFailure) in unsafe try tree.znode(at: path.span.bytes) }
    }

    /// Returns the data and Stat of an existing znode. Null data is returned as nil.
    package func contents(of path: [UInt8]) throws(EngineError) -> (data: [UInt8]?, stat: Stat) {
        try reading { () throws(TreeFailure) in
            let owner = Identities.owner
            return unsafe try tree.node(path.span.bytes, identities: owner.span.bytes)
        }
    }

    package func acl(of path: [UInt8]) throws(EngineError) -> [ACLEntry] {
        try reading { () throws(TreeFailure) in
            let (body, owner) = (ByteBuilder(), Identities.owner)
            unsafe try tree.getACL(path.span.bytes, identities: owner.span.bytes, into: body)
            var reader = JuteReader(body.bytes)
            return (try? ACL(from: &reader))?.entries ?? []
        }
    }

    /// Returns the child names in key order.
    package func childNames(of path: [UInt8]) throws(EngineError) -> [[UInt8]] {
        var names: [[UInt8]] = []
        try forEachChild(of: path, after: []) { child in
            names.append([UInt8](copying: child.name))
            return true
        }
        return names
    }

    func forEachChild(
        of path: [UInt8], after name: [UInt8], _ body: (borrowing ChildView) -> Bool
    ) throws(EngineError) {
        try reading { () throws(TreeFailure) in
            let owner = Identities.owner
            _ = unsafe try tree.forEachChild(
                of: path.span.bytes, identities: owner.span.bytes, after: name, body)
        }
    }

    private func reading<Value>(_ body: () throws(TreeFailure) -> Value) throws(EngineError) -> Value {
        do throws(TreeFailure) {
            return try body()
        } catch {
            switch error {
            case .refused(let code):
                throw EngineError(.damaged, "reading the store failed with ZooKeeper error \(code.rawValue)")
            case .replyTooLarge: invariantBroken("a walk has a reply limit", #fileID, #line)
            case .fault(let fault): throw EngineError(.damagedStore, "\(fault)")
            }
        }
    }
}
