internal import CoreTypes
internal import Synchronization
package import ZnodeTree
package import ZooKeeperWire

/// Reads a view of this replica's tree, from any thread. Releasing it closes the view.
package final class LocalView: ViewSource, Sendable {
    private let tree: SharedTree
    private let view: TreeView
    /// Nil if the view was opened under the tree's lock.
    private let opener: TreeReader?
    /// That of the tree when the view opened, or an earlier one.
    package let replacementCount: Int
    private let isClosed = Atomic(false)

    package init(_ view: TreeView, of tree: SharedTree) {
        self.tree = tree
        replacementCount = tree.replacementCount
        self.view = view
        opener = nil
    }

    /// Opens a view without delaying other readers.
    package init(of tree: SharedTree, _ limits: ViewLimits) {
        let reader = tree.takeReader()
        defer { reader.putBack() }
        self.tree = tree
        replacementCount = tree.replacementCount
        view = reader.openView(limits)
        opener = reader
    }

    deinit { close() }

    package var zxid: Int64 { view.zxid.wireValue }

    package func close() {
        guard !isClosed.exchange(true, ordering: .releasing) else { return }
        if let opener { return opener.close(view) }
        let reader = tree.takeReader()
        reader.close(view)
        reader.putBack()
    }

    package func znode(at path: [UInt8], wantsData: Bool) throws(ViewFailure) -> ViewedZnode? {
        unsafe try znode(at: path.span.bytes, wantsData: wantsData)
    }

    package func children(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> ViewedPage {
        unsafe try children(of: path.span.bytes, in: range)
    }

    package func znode(at path: RawSpan, wantsData: Bool) throws(ViewFailure) -> ViewedZnode? {
        try read { cursor throws(TreeFailure) in try cursor.znode(at: path, wantsData: wantsData) }
    }

    package func children(of path: RawSpan, in range: ChildRange) throws(ViewFailure) -> ViewedPage {
        try read { cursor throws(TreeFailure) in try cursor.page(of: path, range) }
    }

    /// See `ViewCursor.count`.
    package func count(of path: RawSpan, in range: ChildRange) throws(ViewFailure) -> (count: Int, resumeKey: [UInt8]?)
    {
        try read { cursor throws(TreeFailure) in try cursor.count(of: path, range) }
    }

    /// See `ViewCursor.children`.
    package func children(of path: RawSpan, named names: ArraySlice<[UInt8]>) throws(ViewFailure) -> ViewedPage {
        try read { cursor throws(TreeFailure) in try cursor.children(of: path, named: names) }
    }

    @inline(__always)
    private func read<Value>(_ body: (ViewCursor) throws(TreeFailure) -> Value) throws(ViewFailure) -> Value {
        let reader = tree.takeReader()
        defer { reader.putBack() }
        do throws(TreeFailure) {
            guard !isClosed.load(ordering: .acquiring) else { throw .refused(.viewExpired) }
            let value = try body(
                unsafe ViewCursor(view, identities: Identities.ownerBytes, through: reader, reader.caches))
            // Another task may have closed the view meanwhile, after which writers keep no before-images for it.
            guard !isClosed.load(ordering: .acquiring) else { throw .refused(.viewExpired) }
            return value
        } catch {
            switch isClosed.load(ordering: .acquiring) ? .refused(.viewExpired) : error {
            case .refused(.viewExpired): throw .expired(reader.gate.withLock { _ in view.ending ?? .closed })
            case .refused(let code): throw .refused(code)
            case .replyTooLarge: throw .refused(.badArguments)
            case .fault(let fault): throw .fault(fault.description)
            }
        }
    }
}
