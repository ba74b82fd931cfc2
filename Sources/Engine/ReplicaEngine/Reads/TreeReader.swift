internal import CoreTypes
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// What one thread needs to read a `SharedTree` without writing to memory that other readers use.
// Safe to share: `isTaken` guards the caches, and `gate` the lists of views.
@safe final class TreeReader: TreeGate, @unchecked Sendable {
    /// It owns this reader.
    private unowned(unsafe) let shared: SharedTree
    let caches = ReaderCaches()
    let gate = Mutex<Void>(())
    private let isTaken = Atomic(false)
    /// The open views that the tree does not know yet. Most end before the next write.
    @safe @exclusivity(unchecked) private var opened: [TreeView] = []
    /// The closed views that the tree still counts as open.
    @safe @exclusivity(unchecked) private var closed: [TreeView] = []

    init(of shared: SharedTree) { unsafe self.shared = shared }

    /// Returns whether the calling thread now has the reader to itself.
    func take() -> Bool { !isTaken.load(ordering: .relaxed) && !isTaken.exchange(true, ordering: .acquiring) }

    func putBack() { isTaken.store(false, ordering: .releasing) }

    func share(_ body: (borrowing ZnodeTree) -> Void) {
        gate.withLock { _ in unsafe body(shared.tree) }
    }

    func exclude(_ body: (inout ZnodeTree) -> Void) { unsafe shared.closingGates(from: 0, body) }

    func openView(_ limits: ViewLimits) -> TreeView {
        let deadline = limits.deadline
        return gate.withLock { _ in
            let view = unsafe shared.tree.makeView(until: deadline, byteCountMax: limits.byteCountMax)
            opened.append(view)
            return view
        }
    }

    /// Any thread may close a view that this reader has opened, or that is registered.
    func close(_ view: TreeView) {
        gate.withLock { _ in
            if let index = opened.lastIndex(where: { $0 === view }) {
                opened.remove(at: index)
            } else {
                closed.append(view)
            }
        }
    }

    /// The caller holds all gates.
    func handOverViews(to history: inout ViewHistory) {
        if !opened.isEmpty {
            for view in opened { history.register(view) }
            opened.removeAll(keepingCapacity: true)
        }
        while let view = closed.popLast() { history.close(view) }
    }
}
