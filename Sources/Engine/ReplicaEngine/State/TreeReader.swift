internal import CoreTypes
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// What one thread needs to read a `SharedTree` without writing to memory that other readers use.
// Safe to share: `use` guards the caches, and `gate` the lists of views.
@safe final class TreeReader: TreeGate, @unchecked Sendable {
    private enum Use: UInt8, AtomicRepresentable {
        case taken
        /// Free, and used since the last `trim`.
        case recent
        case idle, trimmed
    }

    /// It owns this reader.
    private unowned(unsafe) let shared: SharedTree
    @safe @exclusivity(unchecked) private(set) var caches = ReaderCaches()
    let gate = Mutex<Void>(())
    private let use = Atomic(Use.trimmed)
    /// The open views that the tree does not know yet. Most end before the next write.
    @safe @exclusivity(unchecked) private var opened: [TreeView] = []
    /// The closed views that the tree still counts as open.
    @safe @exclusivity(unchecked) private var closed: [TreeView] = []

    init(of shared: SharedTree) { unsafe self.shared = shared }

    /// Returns whether the calling thread now has the reader to itself.
    func take() -> Bool {
        use.load(ordering: .relaxed) != .taken && use.exchange(.taken, ordering: .acquiring) != .taken
    }

    func putBack() { use.store(.recent, ordering: .releasing) }

    /// Frees the caches if no thread has used them since the last call. The caller holds all gates.
    func trim() {
        guard use.compareExchange(expected: .idle, desired: .taken, ordering: .acquiring).exchanged else {
            _ = use.compareExchange(expected: .recent, desired: .idle, ordering: .relaxed)
            return
        }
        caches = ReaderCaches()
        use.store(.trimmed, ordering: .releasing)
    }

    func share(_ body: (borrowing ZnodeTree) -> Void) {
        unsafe shared.awaitClosers()
        gate.withLock { _ in unsafe body(shared.tree) }
    }

    func exclude(_ body: (inout ZnodeTree) -> Void) { unsafe shared.closingGates(body) }

    func openView(_ limits: ViewLimits) -> TreeView {
        let deadline = limits.deadline
        unsafe shared.awaitClosers()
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
