package import CoreTypes
internal import PosixIO
internal import Synchronization
package import ZnodeTree
package import ZooKeeperWire

/// The tree and the lock that guards it. The engine applies slots under the lock, and readers on other threads read
/// under it.
package final class SharedTree: @unchecked Sendable {
    // Sendable because the variables are accessed only while `lock` is held.
    private let lock = Mutex<Void>(())
    /// Held while a command pauses between its steps.
    private let commandLock = Mutex<Void>(())
    // Swift's runtime exclusivity checks are disabled, because the lock already prevents overlapping accesses.
    @safe @exclusivity(unchecked) private var tree: ZnodeTree
    @safe @exclusivity(unchecked) private var lookahead = Lookahead()
    private let looksAhead = Atomic(false)
    /// The number of threads that are reading the store in `load`. It rises only under the lock.
    private let loaderCount = Atomic(0)

    /// Further threads read under the lock, which leaves readers of the store for the engine.
    private static let loaderCountMax = 128

    package init(_ tree: consuming ZnodeTree) { self.tree = tree }

    /// Runs `body` while no other thread sees or changes the tree.
    ///
    /// - Parameter body: must not block, and must not let the tree escape.
    package func withLock<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try locked(body)
    }

    /// Like `withLock`, but does not wait for the end of a large command. `body` may only open, read and close views, and call
    /// `committedZnode`.
    package func withViewLock<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try lock.withLock { _ throws(Failure) in try body(&tree) }
    }

    /// Repeats a step of the apply until its last command is complete. Readers of views run between the repetitions.
    func advance(_ step: (inout ZnodeTree) throws(StorageFault) -> ApplyStep) throws(StorageFault) -> ApplyStep {
        func next() throws(StorageFault) -> (step: ApplyStep, hasPaused: Bool) {
            try withViewLock { tree throws(StorageFault) in (try step(&tree), tree.isWithinCommand) }
        }
        let first = try next()
        guard first.hasPaused else { return first.step }
        return try commandLock.withLock { _ throws(StorageFault) in
            var last = first
            while last.hasPaused { last = try next() }
            last.step.commands = first.step.commands.lowerBound..<last.step.commands.upperBound
            return last.step
        }
    }

    @inline(__always)
    private func locked<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        while true {
            let result = try lock.withLock { _ throws(Failure) -> Result? in
                tree.isWithinCommand ? .none : .some(try body(&tree))
            }
            if let result { return result }
            commandLock.withLock { _ in }
        }
    }

    /// Calls `ZnodeTree.getData` under the lock. This avoids calling the unspecialized generic `withLock` from another
    /// module, which costs as much as the read itself.
    package func getData(_ path: RawSpan, identities: RawSpan, into bytes: ByteBuilder) throws(TreeFailure) -> Int {
        try locked { tree throws(TreeFailure) in try tree.getData(path, identities: identities, into: bytes) }
    }

    /// Runs one round of the lookahead under the lock, and returns the lookups that would wait for the disk.
    package func lookAhead(_ body: (inout Lookahead, inout ZnodeTree) -> Void) -> LookupList? {
        lock.withLock { _ in
            guard !tree.isWithinCommand else { return nil }
            body(&lookahead, &tree)
            return lookahead.finish(&tree)
        }
    }

    func setLooksAhead(_ value: Bool) { looksAhead.store(value, ordering: .relaxed) }

    /// Brings a znode into the page cache. The calling thread waits for the disk without holding the lock.
    package func load(_ path: RawSpan, _ need: LookupList.Need) {
        guard looksAhead.load(ordering: .relaxed), let cold = lookAhead({ $0.add(path: path, need, &$1) }) else {
            return
        }
        withOwnReader(cold.load)
    }

    /// Like `load`, for the data of some children of a znode.
    package func load(_ names: ArraySlice<[UInt8]>, below path: RawSpan) {
        guard looksAhead.load(ordering: .relaxed), let cold = lookAhead({ $0.add(names, below: path, &$1) }) else {
            return
        }
        withOwnReader(cold.load)
    }

    /// Brings a znode and a page of its children into the page cache, in the same way.
    package func load(childrenOf path: RawSpan, _ range: ChildRange) {
        // The rows of a tie are scattered.
        guard looksAhead.load(ordering: .relaxed), range.tie == nil else { return }
        load(path, .row)
        if let page = withViewLock({ $0.isWithinCommand ? nil : ChildPageLoad(of: path, range, in: &$0) }) {
            withOwnReader(page.load)
        }
    }

    private func withOwnReader(_ body: (any ZnodeBaseReader) -> Void) {
        var reader: (any ZnodeBaseReader)? = withViewLock { tree in
            guard looksAhead.load(ordering: .relaxed), loaderCount.load(ordering: .relaxed) < Self.loaderCountMax,
                let reader = try? tree.makeReader()
            else { return nil }
            loaderCount.add(1, ordering: .relaxed)
            return reader
        }
        guard reader.map(body) != nil else { return }
        reader = nil
        loaderCount.subtract(1, ordering: .releasing)
    }

    /// Waits until no thread uses the store in `load`, and lets none begin before the next `setLooksAhead`.
    func endLoads() {
        withLock { _ in setLooksAhead(false) }
        while loaderCount.load(ordering: .acquiring) > 0 { DedicatedThread.yield() }
    }

    /// Replaces the tree, while readers wait. If `body` throws, the old tree stays.
    package func replace<Failure: Error>(with body: (inout ZnodeTree) throws(Failure) -> ZnodeTree) throws(Failure) {
        endLoads()
        try lock.withLock { _ throws(Failure) in tree = try body(&tree) }
    }
}
