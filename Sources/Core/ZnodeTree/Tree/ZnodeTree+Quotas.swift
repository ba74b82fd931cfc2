internal import CoreTypes
internal import ZooKeeperWire

/// Quotas, stored as in ZooKeeper. The znode for a path under `/zookeeper/quota` has two children: `zookeeper_limits`
/// holds the limits for the path's subtree, and `zookeeper_stats` holds its usage.
///
/// Invariant: while both children exist, `zookeeper_stats` holds the number of znodes and data bytes in the subtree,
/// unless a client has overwritten it. Quotas may be nested, and each counts its entire subtree.
///
/// Quotas require command version 2. The quotas that cover a change are looked up before the change is made, so that a
/// storage fault leaves the tree unchanged.
extension ZnodeTree {
    /// The ID of `/zookeeper/quota`, which exists in every tree and is never deleted.
    static let quotasNode = NodeID(rawValue: 3)
    /// The ID of `/zookeeper`.
    private static let systemNode = NodeID(rawValue: 2)

    /// A quota that covers the path of a change: the active delta's entries for its `zookeeper_limits` and
    /// `zookeeper_stats` znodes. Both indexes stay valid until the tree is next changed.
    struct Quota {
        var limits: DeltaIndex
        var stats: DeltaIndex
        /// The length of the path that the quota applies to.
        var pathByteCount: Int
        /// Whether the initial count, if it is in progress, has passed the path of the change.
        var isPassed = true
    }

    /// The usage of a subtree, or the amount by which a change alters it.
    struct QuotaUsage: Equatable {
        var nodeCount: Int64 = 0
        var byteCount: Int64 = 0

        static func + (left: Self, right: Self) -> Self {
            Self(nodeCount: left.nodeCount &+ right.nodeCount, byteCount: left.byteCount &+ right.byteCount)
        }

        static func += (left: inout Self, right: Self) { left = left + right }

        /// A client can store a negative usage, which counts as 0.
        var clamped: Self { Self(nodeCount: max(nodeCount, 0), byteCount: max(byteCount, 0)) }
    }

    /// The quotas that cover a change at `path`, outermost first.
    mutating func quotas(over path: RawSpan) throws(TreeFailure) -> [Quota] {
        mayHaveQuotas ? try searchQuotas(over: path).found : []
    }

    /// - Returns: the result of `quotas(over:)`, and whether that is known to hold for the path's siblings too.
    mutating func searchQuotas(over path: RawSpan) throws(TreeFailure) -> (found: [Quota], coversSiblings: Bool) {
        guard meta.commandVersion >= CommandVersion.quotas, !path.isSystemPath else { return ([], false) }
        let root = try child(QuotaName.directory.bytes, of: Self.systemNode)
        guard root.isNone || active[root].node.childCount > 0 else {
            mayHaveQuotas = false
            return ([], false)
        }
        var found: [Quota] = []
        var (parent, start) = (Self.quotasNode, 1)
        while start < path.byteCount {
            let end = path.endOfComponent(at: start)
            let name = path.extracting(start..<end)
            // Many writes share a directory, but few share a whole path.
            let index = try end < path.byteCount ? childRememberingAbsence(name, of: parent) : child(name, of: parent)
            if index.isNone { return (found, end < path.byteCount) }
            parent = active[index].node.id
            if var quota = try quota(in: parent, pathByteCount: end) {
                if let count = large.count, count.stats == quota.stats { quota.isPassed = count.walk.hasPassed(path) }
                found.append(quota)
            }
            start = end + 1
        }
        return (found, false)
    }

    /// Whether a quota may cover a child of `path`.
    mutating func mayHaveQuotas(overChildrenOf path: RawSpan) throws(TreeFailure) -> Bool {
        guard mayHaveQuotas, try hasQuotas() else { return false }
        guard !path.isRootPath, try quotas(over: path).isEmpty else { return true }
        let directory = Array("/zookeeper/quota".utf8) + [UInt8](copying: path)
        return unsafe try find(directory.span.bytes) != nil
    }

    /// Whether `quotas(over:)` may differ between a znode other than the root and its children.
    mutating func hasOwnQuotas(childrenOf path: RawSpan) throws(TreeFailure) -> Bool {
        guard mayHaveQuotas, !path.isSystemPath else { return false }
        let directory = Array("/zookeeper/quota".utf8) + [UInt8](copying: path)
        if large.count != nil { return true }
        return unsafe try find(directory.span.bytes) != nil
    }

    /// Whether there may be a quota anywhere.
    mutating func hasQuotas() throws(TreeFailure) -> Bool {
        let path = Array("/zookeeper/quota".utf8)
        return unsafe try find(path.span.bytes)?.node.childCount != 0
    }

    private mutating func quota(in parent: NodeID, pathByteCount: Int) throws(TreeFailure) -> Quota? {
        let limits = try childRememberingAbsence(QuotaName.limits.bytes, of: parent)
        if limits.isNone { return nil }
        let stats = try child(QuotaName.stats.bytes, of: parent)
        return stats.isNone ? nil : Quota(limits: limits, stats: stats, pathByteCount: pathByteCount)
    }

    /// Rejects a change that exceeds a hard limit if the leader enforces quotas, and reports a change that exceeds a
    /// soft limit. A change that reduces usage is always allowed, even above the limit.
    mutating func check(
        _ quotas: [Quota], _ path: RawSpan, adding change: QuotaUsage, context: borrowing CommandContext,
        _ output: ApplyOutput
    ) throws(TreeFailure) {
        for quota in quotas {
            if large.count?.stats == quota.stats {
                guard context.enforcesQuotas, mayReachHardLimit(quota.limits, adding: change) else { continue }
                try completeQuotaCount()
            }
            let limits = QuotaValues(bytes(quota.limits))
            let values = QuotaValues(bytes(quota.stats))
            let nodeCount = max(values.nodeCount, 0) &+ change.nodeCount
            let byteCount = max(values.byteCount, 0) &+ change.byteCount
            func isBeyond(_ nodeCountMax: Int64, _ byteCountMax: Int64) -> Bool {
                change.nodeCount > 0 && nodeCountMax >= 0 && nodeCount > nodeCountMax
                    || change.byteCount > 0 && byteCountMax >= 0 && byteCount > byteCountMax
            }
            let isRefused =
                context.enforcesQuotas && isBeyond(limits.nodeCountHardMax, limits.byteCountHardMax)
            let shouldReport = output.exceededQuota?.isRefused != true
            if isRefused || shouldReport && isBeyond(limits.nodeCount, limits.byteCount) {
                output.exceededQuota = QuotaExcess(
                    path: [UInt8](copying: path.extracting(first: quota.pathByteCount)), nodeCount: nodeCount,
                    byteCount: byteCount, limits: [UInt8](copying: bytes(quota.limits)), isRefused: isRefused)
            }
            if isRefused { throw .refused(.quotaExceeded) }
        }
    }

    /// Whether a change could exceed a hard limit if the quota covered the whole tree.
    func mayReachHardLimit(_ limits: DeltaIndex, adding change: QuotaUsage) -> Bool {
        let limits = QuotaValues(bytes(limits))
        return (0..<Int64(meta.nodeCount) + max(change.nodeCount, 0)).contains(limits.nodeCountHardMax)
            || (0..<Int64(meta.approximateByteCount) + max(change.byteCount, 0)).contains(limits.byteCountHardMax)
    }

    func usage(of quota: Quota) -> QuotaUsage {
        let values = QuotaValues(bytes(quota.stats))
        return QuotaUsage(nodeCount: values.nodeCount, byteCount: values.byteCount).clamped
    }

    /// Adds a completed change to each quota's usage. Skips a quota whose `zookeeper_stats` znode has been deleted
    /// since the lookup. That happens if the znode was an ephemeral of a session whose ephemerals are being deleted.
    mutating func count(_ change: QuotaUsage, at path: RawSpan, for quotas: [Quota]) {
        if !large.trial.isEmpty { large.trial.add(change, at: path) }
        for quota in quotas where !active[quota.stats].isRemoved {
            guard large.count?.stats != quota.stats else {
                large.count?.add(change, isPassed: quota.isPassed)
                continue
            }
            setUsage(usage(of: quota) + change, in: quota.stats)
        }
    }

    /// The data of a quota znode, or empty if it is longer than 256 bytes and so cannot be valid. Large data may be in
    /// memory on one replica and only in the store on another. Ignoring it everywhere avoids a read, and lets every
    /// replica make the same decision.
    @_lifetime(borrow self)
    private func bytes(_ index: DeltaIndex) -> RawSpan {
        let entry = active[index]
        return (1...256).contains(entry.node.dataByteCount) ? unsafe RawSpan(entry.data) : RawSpan()
    }

    mutating func setUsage(_ usage: QuotaUsage, in stats: DeltaIndex) {
        let text = usage.text
        unsafe replaceData(of: stats, with: text.span.bytes)
    }

    // MARK: Recounting

    /// A quota that takes effect because the second of its two znodes, `zookeeper_limits` and `zookeeper_stats`, is
    /// being created. Holds the initial usage to write to `zookeeper_stats`.
    struct NewQuota {
        /// The entry of the znode that already exists.
        var sibling: DeltaIndex
        var createsStats: Bool
        var usage = QuotaUsage()
        /// Set instead of `usage` if a `QuotaCount` must find it.
        var walk: SubtreeWalk?
    }

    /// If the znode being created at `path` is the second of a quota's two znodes, `zookeeper_limits` and
    /// `zookeeper_stats`, counts the current usage and returns the new quota. Otherwise returns nil.
    ///
    /// - Complexity: O(znodes in the quota's subtree). A multi that would count too many znodes is rejected.
    mutating func quota(completedBy path: RawSpan, in parent: DeltaIndex) throws(TreeFailure) -> NewQuota? {
        guard meta.commandVersion >= CommandVersion.quotas, path.begins(with: QuotaName.root.bytes),
            let parts = PathParts(path), parts.parent.byteCount > QuotaName.root.bytes.byteCount
        else { return nil }
        let isStats = parts.name.equals(QuotaName.stats.bytes)
        guard isStats || parts.name.equals(QuotaName.limits.bytes) else { return nil }
        let sibling = try child((isStats ? QuotaName.limits : QuotaName.stats).bytes, of: active[parent].node.id)
        let subject = parts.parent.extracting((QuotaName.root.bytes.byteCount - 1)...)
        guard !sibling.isNone, !subject.isSystemPath else { return nil }
        try completeQuotaCount()
        var quota = NewQuota(sibling: sibling, createsStats: isStats)
        // A command's first count cannot exceed its limit, so the command does not depend on the result.
        if large.trial.isRunning, !effort.hasCounted, large.trial.usage(at: subject) == nil,
            let top = try find(subject)?.node, try countBelow(top, limit: large.stepSize) > large.stepSize
        {
            quota.walk = try SubtreeWalk([UInt8](copying: subject), in: &self)
            large.cost += large.stepSize
        } else {
            quota.usage = try usage(at: subject)
        }
        return quota
    }

    /// Writes the initial usage of a new quota, or starts counting it.
    mutating func begin(_ quota: NewQuota, with index: DeltaIndex) {
        let (limits, stats) = quota.createsStats ? (quota.sibling, index) : (index, quota.sibling)
        guard let walk = quota.walk else { return setUsage(quota.usage, in: stats) }
        large.count = QuotaCount(walk, limits: limits, stats: stats, zxid: meta.lastZxid.next)
    }

    @inline(__always)
    mutating func completeQuotaCount(ifReachedThrough path: RawSpan) throws(TreeFailure) {
        guard path.byteCount > QuotaName.root.bytes.byteCount, path.byte(at: 1) == UInt8(ascii: "z") else { return }
        guard let count = large.count else { return }
        if isApplying ? count.isReached(through: path) : count.isShown(at: path) { try completeQuotaCount() }
    }

    /// Completes the count in progress. A command's trial only notes that it needs the result; see `CommandTrial`.
    mutating func completeQuotaCount() throws(TreeFailure) {
        guard let count = large.count else { return }
        guard large.trial.isRunning else { return try QuotaCount.advance(in: &self, stepSize: .max) }
        guard count.zxid > meta.lastZxid else {
            large.trial.requestEarlierCount()
            throw .refused(.systemError)
        }
        // This multi began the count. It continues with a wrong usage, to find the other subtrees that it needs.
        large.trial.requestCount(count.path)
        large.count = nil
        _ = effort.count(1, of: meta.nodeCount)
    }

    private mutating func usage(at path: RawSpan) throws(TreeFailure) -> QuotaUsage {
        if let usage = large.trial.usage(at: path) {
            let count = UInt64(clamping: usage.nodeCount - 1)
            guard effort.count(count, of: meta.nodeCount) else { throw .refused(.badArguments) }
            return usage
        }
        guard let top = try find(path)?.node else { return QuotaUsage() }
        var usage = QuotaUsage(nodeCount: 1, byteCount: Int64(max(top.dataByteCount, 0)))
        var waiting = [top]
        while let next = waiting.popLast() {
            // Reject the command if it counts too many znodes. Whether it does depends only on the total number of
            // znodes, not on the order in which they are visited, because that order may differ between replicas.
            guard effort.count(UInt64(next.childCount), of: meta.nodeCount) else { throw .refused(.badArguments) }
            if large.trial.isRunning, effort.countedCount > large.costMax {
                large.trial.requestCount([UInt8](copying: path))
                break
            }
            try forEveryChild(of: next) { child in
                usage.nodeCount += 1
                usage.byteCount += Int64(max(child.node.dataByteCount, 0))
                if child.node.childCount > 0 { waiting.append(child.node) }
            }
            large.cost += Int(next.childCount)
        }
        return usage
    }

    /// Raises the active command version to that of a proposal. On reaching version 2, counts the usage of all quotas
    /// that clients created earlier.
    ///
    /// - Returns: false if the call must be repeated, because it has done only one step of that count.
    mutating func enter(version: UInt16) throws(StorageFault) -> Bool {
        guard version > meta.commandVersion else { return true }
        if meta.commandVersion < CommandVersion.quotas, version >= CommandVersion.quotas {
            if large.trial.needsSteps { try CommandTrial.advance(RawSpan(), in: &self) }
            do throws(TreeFailure) {
                if !large.trial.needsSteps { try countAll() }
            } catch {
                if case .fault(let fault) = error { throw fault }
            }
            if large.trial.needsSteps { return false }
            large.trial = CommandTrial()
        }
        meta.commandVersion = version
        return true
    }

    private mutating func countAll() throws(TreeFailure) {
        var quotas: [(path: [UInt8], stats: DeltaIndex)] = []
        for place in try quotaPlaces(countMax: .max) {
            guard unsafe !place.path.span.bytes.isSystemPath, let quota = try quota(in: place.node.id, pathByteCount: 0)
            else {
                continue
            }
            quotas.append((place.path, quota.stats))
            if large.isStepwise, unsafe large.trial.usage(at: place.path.span.bytes) == nil {
                large.trial.requestCount(place.path)
            }
        }
        for (path, stats) in quotas where !large.trial.needsSteps {
            effort = CommandEffort()
            setUsage(unsafe try usage(at: path.span.bytes), in: stats)
        }
    }

    /// The znodes under `/zookeeper/quota` that have children, and so may hold a quota. Each comes with the path that
    /// its quota would apply to: `/a/b` for `/zookeeper/quota/a/b`. The search visits at most four znodes per result.
    private mutating func quotaPlaces(countMax: Int) throws(TreeFailure) -> [(node: Znode, path: [UInt8])] {
        guard let top = try find(QuotaName.root.bytes.extracting(droppingLast: 1))?.node else { return [] }
        var found: [(node: Znode, path: [UInt8])] = [(top, [])]
        var (next, visitedCount) = (0, 0)
        var isComplete: Bool { found.count > countMax || visitedCount / 4 >= countMax }
        while next < found.count, !isComplete {
            let parent = found[next]
            next += 1
            guard countMax == .max || !isCleaningUp(below: parent.node) else { continue }
            try forEachChild(of: parent.node, after: []) { child in
                visitedCount += 1
                guard child.node.childCount > 0 else { return !isComplete }
                found.append((child.node, parent.path + [UInt8(ascii: "/")] + [UInt8](copying: child.name)))
                return !isComplete
            }
        }
        return Array(found.dropFirst())
    }

    // MARK: Reading

    /// The limits and the usage of a quota. -1 means no limit.
    package struct QuotaStatus: Sendable {
        package var path: [UInt8]
        package var nodeCountMax: Int64
        package var byteCountMax: Int64
        package var nodeCount: Int64
        package var byteCount: Int64
    }

    /// Returns the quotas, parents first, visiting at most `countMax` quota paths. A hard limit takes precedence over a
    /// soft one. A quota whose initial count is in progress is omitted.
    package mutating func quotas(countMax: Int) throws(TreeFailure) -> [QuotaStatus] {
        guard mayHaveQuotas else { return [] }
        var found: [QuotaStatus] = []
        for place in try quotaPlaces(countMax: countMax) where place.path != large.count?.path {
            guard let limits = try values(QuotaName.limits, in: place.path),
                let stats = try values(QuotaName.stats, in: place.path)
            else { continue }
            found.append(
                QuotaStatus(
                    path: place.path,
                    nodeCountMax: limits.nodeCountHardMax >= 0 ? limits.nodeCountHardMax : limits.nodeCount,
                    byteCountMax: limits.byteCountHardMax >= 0 ? limits.byteCountHardMax : limits.byteCount,
                    nodeCount: stats.nodeCount, byteCount: stats.byteCount))
        }
        return found
    }

    private mutating func values(_ name: QuotaName, in path: [UInt8]) throws(TreeFailure) -> QuotaValues? {
        let path = Array("/zookeeper/quota".utf8) + path + [UInt8(ascii: "/")] + [UInt8](copying: name.bytes)
        return unsafe try find(path.span.bytes, wantsData: true).map { unsafe QuotaValues(RawSpan($0.data)) }
    }
}

extension RawSpan {
    /// Whether the bytes begin with a path below `/zookeeper/quota`.
    package var isQuotaPath: Bool { byteCount > 17 && extracting(first: 17).equals("/zookeeper/quota/") }
}
