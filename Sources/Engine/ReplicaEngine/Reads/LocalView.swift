internal import CoreTypes
internal import Synchronization
package import ZnodeTree
package import ZooKeeperWire

/// Reads a view of this replica's tree, from any thread. Releasing it closes the view, which takes the tree's lock.
package final class LocalView: ViewSource, Sendable {
    private let tree: SharedTree
    private let view: TreeView
    private let isClosed = Atomic(false)

    package init(_ view: TreeView, of tree: SharedTree) {
        self.tree = tree
        self.view = view
    }

    deinit { close() }

    package var zxid: Int64 { view.zxid.wireValue }

    package func close() {
        if !isClosed.exchange(true, ordering: .relaxed) { tree.withViewLock { $0.views.close(view) } }
    }

    package func znode(at path: [UInt8], wantsData: Bool) throws(ViewFailure) -> ViewedZnode? {
        let owner = Identities.owner
        unsafe tree.load(path.span.bytes, wantsData ? .data : .row)
        return try read { tree throws(TreeFailure) in
            unsafe try tree.znode(at: path.span.bytes, in: view, identities: owner.span.bytes, wantsData: wantsData)
        }
    }

    package func children(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> ViewedPage {
        let owner = Identities.owner
        unsafe tree.load(childrenOf: path.span.bytes, range.limited(to: ViewCursor.pageCountMax))
        return try read { tree throws(TreeFailure) in
            unsafe try tree.children(of: path.span.bytes, range, in: view, identities: owner.span.bytes)
        }
    }

    /// See `ViewCursor.count`.
    package func count(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> (count: Int, resumeKey: [UInt8]?)
    {
        let owner = Identities.owner
        unsafe tree.load(childrenOf: path.span.bytes, range.limited(to: ViewCursor.countedCountMax))
        return try read { tree throws(TreeFailure) in
            unsafe try ViewCursor(view).count(of: path.span.bytes, range, identities: owner.span.bytes, &tree)
        }
    }

    /// See `ViewCursor.children`.
    package func children(of path: [UInt8], named names: ArraySlice<[UInt8]>) throws(ViewFailure) -> [ViewedZnode?] {
        let owner = Identities.owner
        unsafe tree.load(names, below: path.span.bytes)
        return try read { tree throws(TreeFailure) in
            unsafe try ViewCursor(view).children(of: path.span.bytes, named: names, identities: owner.span.bytes, &tree)
        }
    }

    private func read<Value>(_ body: (inout ZnodeTree) throws(TreeFailure) -> Value) throws(ViewFailure) -> Value {
        do throws(TreeFailure) {
            return try tree.withViewLock(body)
        } catch {
            switch error {
            case .refused(.viewExpired): throw .expired(tree.withViewLock { _ in view.ending ?? .closed })
            case .refused(let code): throw .refused(code)
            case .replyTooLarge: throw .refused(.badArguments)
            case .fault(let fault): throw .fault(fault.description)
            }
        }
    }
}
