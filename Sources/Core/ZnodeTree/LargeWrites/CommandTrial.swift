internal import CoreTypes

/// Prepares a command whose size shows only when it runs: a recursive delete, a multi of many operations, or a multi that
/// needs a quota's count.
///
/// The command first runs as a trial. If it needs long work, it requests that work, and fails without any effect. It runs
/// again after the work was done in steps, and no other command runs in between.
struct CommandTrial {
    /// Whether the command in progress may fail, and run again, instead of doing long work.
    var isRunning = false
    /// Whether the next command waits for `advance`. A trial that sets it must be rolled back.
    private(set) var needsSteps = false
    private var awaitsCount = false
    private var waiting: ArraySlice<[UInt8]> = []
    private var walk: SubtreeWalk?
    /// The znodes counted since the last trial.
    private var countedCount: Int64 = 0
    /// The usage of each counted subtree before the command, and with the command's changes so far.
    private var counted: [ZnodeTree.QuotaUsage] = []
    private var current: [ZnodeTree.QuotaUsage] = []
    private var positions = HashTable<[UInt8], Int>()

    private var preload = RemovalPreload()
    private(set) var multi: MultiPreload?

    var isEmpty: Bool { counted.isEmpty && !preload.hasStarted && multi == nil }
    var mayPreload: Bool { isRunning && !preload.hasStarted }

    mutating func requestPreload(below node: Znode) {
        needsSteps = true
        preload.add(node)
    }

    mutating func requestPreload(of operations: [MultiOperation]) {
        (needsSteps, multi) = (true, MultiPreload(operations))
    }

    /// Lets the command wait for the count that an earlier command has started.
    mutating func requestEarlierCount() { (needsSteps, awaitsCount) = (true, true) }

    mutating func requestCount(_ path: [UInt8]) {
        needsSteps = true
        waiting.append(path)
    }

    /// The current usage of the subtree at `path`; nil if it was not counted.
    func usage(at path: RawSpan) -> ZnodeTree.QuotaUsage? {
        position(of: path).map { current[$0] }
    }

    private func position(of path: RawSpan) -> Int? {
        positions.value(hash: hash64(path)) { unsafe $0.span.bytes.equals(path) }
    }

    /// Records a change that the command has made.
    mutating func add(_ change: ZnodeTree.QuotaUsage, at path: RawSpan) {
        var end = 0
        while !counted.isEmpty, end < path.byteCount {
            end = path.endOfComponent(at: end + 1)
            if let position = position(of: path.extracting(first: end)) { current[position] += change }
        }
    }

    /// Does one step. Clears `needsSteps` when nothing is left to do.
    ///
    /// - Parameter body: the request of the waiting command.
    static func advance(_ body: RawSpan, in tree: inout ZnodeTree) throws(StorageFault) {
        var trial = exchange(&tree.large.trial, with: CommandTrial())
        defer { tree.large.trial = trial }
        if trial.multi?.isComplete == false {
            trial.multi?.advance(body, in: &tree)
            return
        }
        do throws(TreeFailure) {
            try trial.advance(in: &tree)
        } catch {
            guard case .fault(let fault) = error else { invariantBroken("a quota's path is invalid", #fileID, #line) }
            throw fault
        }
    }

    private mutating func advance(in tree: inout ZnodeTree) throws(TreeFailure) {
        guard try preload.advance(in: &tree), !awaitsCount || tree.large.count == nil else { return }
        awaitsCount = false
        var budget = tree.large.stepSize
        while budget > 0 {
            // A command that counts more than its limit is rejected, and does not reach the later subtrees.
            if walk == nil, countedCount > CommandEffort.countMax(of: tree.meta.nodeCount) { waiting = [] }
            guard let path = waiting.first else {
                return (needsSteps, countedCount, current) = (false, 0, counted)
            }
            guard unsafe position(of: path.span.bytes) == nil else {
                waiting.removeFirst()
                continue
            }
            var next: SubtreeWalk
            if let walk { next = walk } else { next = try SubtreeWalk(path, in: &tree) }
            guard try next.advance(in: &tree, budget: &budget) else { return walk = next }
            walk = nil
            waiting.removeFirst()
            unsafe positions.insert(hash: hash64(path.span.bytes), key: path, value: counted.count)
            counted.append(next.usage)
            countedCount += next.usage.nodeCount
            budget -= 1
        }
    }
}
