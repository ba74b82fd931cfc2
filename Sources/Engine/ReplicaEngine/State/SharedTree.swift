package import CoreTypes
internal import PosixIO
internal import Synchronization
package import ZnodeTree
internal import ZooKeeperWire

/// The tree and the locks that guard it (article *ParallelReads*). The engine takes the tree's lock and the gates of all
/// readers. A reader on another thread holds only its own gate while it reads.
@safe package final class SharedTree: @unchecked Sendable {
    // Sendable because the tree changes only under all gates, and `lookahead` only under `lock`.
    private let lock = Mutex<Void>(())
    // Swift's runtime exclusivity checks are disabled, because the locks already prevent overlapping accesses.
    @safe @exclusivity(unchecked) var tree: ZnodeTree
    @safe @exclusivity(unchecked) private var lookahead = Lookahead()
    /// The first `readerCount` are set, and never change. They are not counted, because all threads use them.
    private let readers = UnsafeMutablePointer<Unmanaged<TreeReader>>.allocate(capacity: readerCountMax)
    private let readerCount = Atomic(0)
    /// The threads that hold all gates, or are taking them.
    private let closerCount = Atomic(0)
    private let replacements = Atomic(0)
    @safe @exclusivity(unchecked) private var trimTick = Tick(rawValue: 0)

    static let trimMilliseconds: UInt64 = 10_000

    /// Further threads wait until a read has ended.
    package static let readerCountMax = 64

    package init(_ tree: consuming ZnodeTree) { self.tree = tree }

    deinit {
        for index in 0..<readerCount.load(ordering: .acquiring) { unsafe readers[index].release() }
        unsafe readers.deallocate()
    }

    // MARK: Exclusive access

    /// Runs `body` between two commands, while no other thread sees or changes the tree.
    ///
    /// - Parameter body: must not block, and must not let the tree escape.
    package func withLock<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try locked(body)
    }

    /// Repeats a step of the apply until its last command is complete. Readers run between the repetitions.
    func advance(_ step: (inout ZnodeTree) throws(StorageFault) -> ApplyStep) throws(StorageFault) -> ApplyStep {
        try lock.withLock { _ throws(StorageFault) in
            func next() throws(StorageFault) -> (step: ApplyStep, hasPaused: Bool) {
                try excludingReaders { tree throws(StorageFault) in (try step(&tree), tree.isWithinCommand) }
            }
            var last = try next()
            let start = last.step.commands.lowerBound
            while last.hasPaused { last = try next() }
            last.step.commands = start..<last.step.commands.upperBound
            return last.step
        }
    }

    /// Calls `ZnodeTree.getData` under the lock. This avoids calling the unspecialized generic `withLock` from another
    /// module, which costs as much as the read itself.
    package func getData(_ path: RawSpan, identities: RawSpan, into bytes: ByteBuilder) throws(TreeFailure) -> Int {
        try locked { tree throws(TreeFailure) in try tree.getData(path, identities: identities, into: bytes) }
    }

    /// Runs one round of the lookahead under the lock, and returns the lookups that would wait for the disk.
    package func lookAhead(_ body: (inout Lookahead, inout ZnodeTree) -> Void) -> LookupList? {
        locked { tree in
            body(&lookahead, &tree)
            return lookahead.finish(&tree)
        }
    }

    /// Replaces the tree, while readers wait. If `body` throws, the old tree stays.
    package func replace<Failure: Error>(with body: (inout ZnodeTree) throws(Failure) -> ZnodeTree) throws(Failure) {
        try locked { tree throws(Failure) in
            for index in 0..<readerCount.load(ordering: .acquiring) { reader(index).caches.leaveTree() }
            tree = try body(&tree)
            replacements.add(1, ordering: .releasing)
        }
    }

    /// How often the tree was replaced.
    package var replacementCount: Int { replacements.load(ordering: .acquiring) }

    /// Ends the views that are too old, and frees the caches of idle readers.
    func tick(now: Tick) {
        locked { tree in
            tree.views.expire(at: now)
            guard now >= trimTick else { return }
            trimTick = now.adding(milliseconds: Self.trimMilliseconds)
            for index in 0..<readerCount.load(ordering: .acquiring) { reader(index).trim() }
        }
    }

    @inline(__always)
    private func locked<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try lock.hold { () throws(Failure) in try excludingReaders(body) }
    }

    /// A server has no readers, and pays only for the check.
    @inline(__always)
    private func excludingReaders<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        readerCount.load(ordering: .acquiring) == 0 ? try body(&tree) : try closingGates(body)
    }

    /// Takes the gates in their order, and brings the tree's views up to date before `body` runs.
    @inline(never)
    func closingGates<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        closerCount.add(1, ordering: .relaxed)
        defer { closerCount.subtract(1, ordering: .relaxed) }
        return try closingGates(from: 0, body)
    }

    private func closingGates<Result, Failure: Error>(
        from index: Int, _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        guard index == readerCount.load(ordering: .acquiring) else {
            return try reader(index).gate.hold { () throws(Failure) in try closingGates(from: index + 1, body) }
        }
        for index in 0..<index { reader(index).handOverViews(to: &tree.views) }
        let renewalCount = tree.renewalCount
        defer { if tree.renewalCount != renewalCount { for index in 0..<index { reader(index).caches.leaveStore() } } }
        return try body(&tree)
    }

    // MARK: Readers

    /// Waits at the first gate while a thread is taking all of them. That thread may need the gate of a reader that was
    /// preempted, so the running readers must give up their cores.
    @inline(__always)
    func awaitClosers() {
        if closerCount.load(ordering: .relaxed) > 0 { reader(0).gate.withLock { _ in } }
    }

    /// Adds the first reader now, because that waits for the end of a large command.
    package func expectReaders() { takeReader().putBack() }

    /// Reads the state after the last complete command. `body` may run again, or not at all if the path is invalid.
    ///
    /// - Parameter needsView: whether `body` makes more than one lookup.
    package func readLatest(
        _ path: RawSpan, identities: RawSpan, needsView: Bool, _ limits: ViewLimits,
        _ body: (ViewCursor) throws(TreeFailure) -> Void
    ) throws(TreeFailure) {
        let reader = takeReader()
        defer { reader.putBack() }
        func read(_ view: TreeView?) throws(TreeFailure) -> Bool {
            defer { if let view { reader.close(view) } }
            do throws(TreeFailure) {
                try body(unsafe ViewCursor(view, identities: identities, through: reader, reader.caches))
            } catch {
                guard error == .refused(.viewExpired) else { throw error }
                return false
            }
            return true
        }
        if !needsView, try read(nil) { return }
        guard (try? PathRules.validate(path)) != nil else { return }
        if try read(reader.openView(limits)) { return }
        // Writers have outrun the view, so they must wait this time. A quota count that has to be completed ends a view too.
        try lock.withLock { _ throws(TreeFailure) in
            try closingGates { tree throws(TreeFailure) in try tree.completeQuotaCount(below: path) }
            guard try read(reader.openView(limits)) else { throw .refused(.viewExpired) }
        }
    }

    /// Returns a reader that no other thread is using. The caller must call `putBack`.
    @inline(__always)
    func takeReader() -> TreeReader {
        let hint = DedicatedThread.hint
        if hint < readerCount.load(ordering: .acquiring), case let reader = reader(hint), reader.take() {
            return reader
        }
        return findReader()
    }

    private func findReader() -> TreeReader {
        while true {
            let count = readerCount.load(ordering: .acquiring)
            if let index = (0..<count).first(where: { reader($0).take() }) {
                DedicatedThread.hint = index
                return reader(index)
            }
            if count < Self.readerCountMax {
                addReader(after: count)
            } else {
                _ = WakeSignal().wait(nanoseconds: 200_000)
            }
        }
    }

    /// Does nothing if another thread has just added one.
    private func addReader(after count: Int) {
        let reader = TreeReader(of: self)
        func add(_: inout ZnodeTree) {
            guard readerCount.load(ordering: .relaxed) == count else { return }
            unsafe readers[count] = .passRetained(reader)
            readerCount.store(count + 1, ordering: .releasing)
        }
        // Without a gate, only the lock excludes the engine.
        if count == 0 { locked(add) } else { closingGates(add) }
    }

    @inline(__always)
    private func reader(_ index: Int) -> TreeReader { unsafe readers[index].takeUnretainedValue() }
}

extension Mutex<Void> {
    /// Like `withLock`, for a result that stays with the calling thread.
    @inline(__always)
    fileprivate func hold<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        var result: Result?
        try withLock { _ throws(Failure) in result = try body() }
        guard let result else { invariantBroken("the body of a lock did not run", #fileID, #line) }
        return result
    }
}
