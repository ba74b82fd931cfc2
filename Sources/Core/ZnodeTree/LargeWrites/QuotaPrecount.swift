internal import CoreTypes

/// Counts subtrees in steps for a command that needs their usage at once, such as a multi that sets two quotas.
///
/// The command first runs as a trial. If it needs a long count, it notes the subtree, and fails without any effect. It
/// runs again after the count, and no other command runs in between.
struct QuotaPrecount {
    /// Whether the command in progress may fail, and run again, instead of doing a long count.
    var isTrial = false
    /// Whether the next command waits for `advance`. A trial that sets it must be rolled back.
    var isNeeded = false
    private var waiting: ArraySlice<[UInt8]> = []
    private var walk: SubtreeWalk?
    /// The znodes counted since the last trial.
    private var countedCount: Int64 = 0
    /// The usage of each counted subtree before the command, and with the command's changes so far.
    private var counted: [ZnodeTree.QuotaUsage] = []
    private var current: [ZnodeTree.QuotaUsage] = []
    private var positions = HashTable<[UInt8], Int>()

    var isEmpty: Bool { counted.isEmpty }

    mutating func request(_ path: [UInt8]) {
        isNeeded = true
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
        while end < path.byteCount {
            end = path.endOfComponent(at: end + 1)
            if let position = position(of: path.extracting(first: end)) { current[position] += change }
        }
    }

    /// Does one step, after the tree's own count has ended. Clears `isNeeded` when nothing is left to count.
    static func advance(in tree: inout ZnodeTree) throws(StorageFault) {
        var precount = exchange(&tree.large.precount, with: QuotaPrecount())
        defer { tree.large.precount = precount }
        do throws(TreeFailure) {
            try precount.advance(in: &tree)
        } catch {
            guard case .fault(let fault) = error else { invariantBroken("a quota's path is invalid", #fileID, #line) }
            throw fault
        }
    }

    private mutating func advance(in tree: inout ZnodeTree) throws(TreeFailure) {
        var budget = tree.large.stepSize
        while budget > 0 {
            // A command that counts more than its limit is rejected, and does not reach the later subtrees.
            if walk == nil, countedCount > CommandEffort.countMax(of: tree.meta.nodeCount) { waiting = [] }
            guard let path = waiting.first else {
                return (isNeeded, countedCount, current) = (false, 0, counted)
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
