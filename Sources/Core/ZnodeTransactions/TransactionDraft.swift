internal import CoreTypes
package import ZooKeeperWire

/// One attempt of a read-write transaction. It reads its own writes, then those of its uncommitted predecessors, and
/// then a view.
///
/// Invariants:
/// - Every fact that a result or an error reveals is part of a condition in `request`, except for the `peek` methods.
/// - A method that throws has written nothing, so it can be repeated after `ViewFailure.notFetched`.
package struct TransactionDraft {
    /// The state of a znode before this transaction, as far as a condition may still need it.
    private struct Origin {
        /// Nil once this transaction has created or deleted the znode, which determines its children.
        var children: ChildSet?
        /// Nil unless the view has supplied the znode.
        let viewed: (mzxid: Int64, pzxid: Int64, children: ChildSet)?
        var isDataOverwritten = false
        /// The index in `listings`.
        var listing: Int?
    }

    /// Committed data above this size is identified by its zxid, so that a read does not copy it to the log.
    private static let comparedByteCountMax = 64
    /// The server changes data under this path without changing its zxid.
    private static let reservedPrefix = Array("/zookeeper/".utf8)
    private static let slash = UInt8(ascii: "/")

    package let source: any ViewSource
    var predecessors: ZnodeOverlay
    /// Its entries, `origins` and `recorded.reads` have the same indexes.
    private(set) var own = ZnodeOverlay()
    private var origins: [Origin] = []
    /// The request without the conditions that follow from `listings`.
    private var recorded = CommitRequest()
    private var listings: [ChildListings] = []
    /// The indexes in `recorded.stats`, by the hash of their paths.
    private var statIndexes = HashTable<Int, Int>()
    /// The indexes in `recorded.stats` of the Stats that were read from the view. The others are from direct reads.
    private var viewedStats: [Int] = []
    /// Whether the tree can validate ranges. Otherwise a listing depends on all children.
    package var checksRanges = true
    /// Whether the transaction has read a znode that an uncommitted predecessor changed.
    package private(set) var isSpeculative = false

    /// A transaction without predecessors.
    package init(_ source: any ViewSource) { self.init(source, after: ZnodeOverlay()) }

    init(_ source: any ViewSource, after predecessors: ZnodeOverlay) {
        self.source = source
        self.predecessors = predecessors
        origins.reserveCapacity(6)
        recorded.reads.reserveCapacity(6)
        recorded.writes.reserveCapacity(6)
    }

    /// Direct reads do not count; see `splitRequest`.
    package var operationCount: Int { recorded.operationCount - recorded.stats.count + viewedStats.count }

    package var request: CommitRequest {
        var (request, childCount) = (recorded, 0)
        for listing in listings where recorded.reads[listing.parent].condition.children == nil {
            let conditions = listing.conditions
            let count = conditions?.reduce(childCount) { $0 + $1.count } ?? .max
            let room = min(RangeCondition.countMax, Limits.multiOperationCountMax - operationCount)
            guard checksRanges, let conditions, count <= RangeCondition.childCountMax,
                request.ranges.count + conditions.count <= room
            else {
                request.reads[listing.parent].condition.children = listing.children
                continue
            }
            childCount = count
            request.ranges += conditions.map { (recorded.reads[listing.parent].path, $0) }
        }
        return request
    }

    /// Replaces a `request` that is too large. `checks` has the direct reads, and must succeed before `commit` is submitted.
    /// The commit still validates those of the znodes that the transaction has touched, so no update is lost.
    package var splitRequest: (checks: CommitRequest, commit: CommitRequest) {
        var (checks, commit) = (CommitRequest(), request)
        checks.stats = exchange(&commit.stats, with: viewedStats.map { recorded.stats[$0] })
        for (path, stat) in checks.stats {
            guard let index = own.index(of: path) else { continue }
            if !cover(stat, by: &commit.reads[index].condition, origins[index]) { commit.stats.append((path, stat)) }
        }
        return (checks, commit)
    }

    /// Makes a condition validate the data and the children that a Stat stands for, which takes less space than the Stat.
    /// Returns false for the read of an ACL, and for a read that differs from the view.
    private func cover(_ stat: Stat?, by condition: inout ReadCondition, _ origin: Origin) -> Bool {
        guard let stat else { return condition.presence == .absent }
        guard let viewed = origin.viewed, stat.pzxid == viewed.pzxid, stat.mzxid == -1 || stat.mzxid == viewed.mzxid
        else { return false }
        if stat.mzxid != -1, condition.content == .unread { condition.content = .modified(stat.mzxid) }
        condition.children = viewed.children
        return true
    }

    /// The reads that a write to `path` could invalidate.
    package func reads(around path: [UInt8]) -> CommitRequest {
        let whole = request
        var part = CommitRequest(ranges: whole.ranges)
        for path in [path, Self.split(path).parent] {
            if let index = own.index(of: path) { part.reads.append(whole.reads[index]) }
            let hash = unsafe hash64(path.span.bytes)
            var indexes: [Int] = []
            _ = statIndexes.value(hash: hash) { index in
                indexes.append(index)
                return false
            }
            part.stats += indexes.sorted().map { whole.stats[$0] }
        }
        return part
    }

    // MARK: Reads

    package mutating func exists(_ path: [UInt8], wantsData: Bool = false) throws(ViewFailure) -> Bool {
        let index = try touch(path, wantsData: wantsData)
        return own.entries[index].state.exists
    }

    package mutating func isEphemeral(_ path: [UInt8]) throws(ViewFailure) -> Bool {
        let index = try touch(path)
        return own.entries[index].state.presence == .ephemeral
    }

    package mutating func data(at path: [UInt8]) throws(ViewFailure) -> [UInt8]? {
        let index = try existing(path, wantsData: true)
        let data = try loadData(index)
        if origins[index].isDataOverwritten { return data }
        if let zxid = own.entries[index].state.modifiedZxid, data?.count ?? 0 > Self.comparedByteCountMax,
            !path.starts(with: Self.reservedPrefix)
        {
            recorded.reads[index].condition.content = .modified(zxid)
        } else {
            recorded.reads[index].condition.content = .bytes(data)
        }
        return data
    }

    /// The Stat that a znode had before this transaction.
    package mutating func stat(at path: [UInt8]) throws(ViewFailure) -> Stat? {
        guard predecessors.index(of: path) == nil else { throw .uncommitted }
        let stat = try source.znode(at: path, wantsData: false)?.stat
        if expect(stat, at: path) {
            viewedStats.append(recorded.stats.count - 1)
        } else if stat == nil {
            // The equal read may have been a direct one.
            _ = try touch(path)
        }
        return stat
    }

    /// Makes the commit depend on a Stat, which may be from outside the view. See `CommitRequest.stats`.
    ///
    /// - Returns: false if it already does.
    @discardableResult
    package mutating func expect(_ stat: Stat?, at path: [UInt8]) -> Bool {
        let hash = unsafe hash64(path.span.bytes)
        guard statIndexes.value(hash: hash, matches: { recorded.stats[$0] == (path, stat) }) == nil else {
            return false
        }
        statIndexes.insert(hash: hash, key: recorded.stats.count, value: recorded.stats.count)
        recorded.stats.append((path, stat))
        return true
    }

    /// Whether an uncommitted predecessor changes a Stat on which the commit depends.
    package var expectsOutdatedStat: Bool { recorded.stats.contains { predecessors.index(of: $0.path) != nil } }

    package mutating func childNames(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> [[UInt8]] {
        let index = try existing(path)
        let created = own.entries[index].createdNames.first(in: range)
        guard let children = origins[index].children else { return created }
        let listing = origins[index].listing ?? listings.count
        if exchange(&origins[index].listing, with: listing) == nil {
            listings.append(ChildListings(parent: index, children))
        }
        let prefix = path.count == 1 ? path : path + [Self.slash]
        let remains = { [own] (name: [UInt8]) in own.exists(prefix + name) ?? true }
        var former: [[UInt8]] = []
        if children.count > 0 {
            former = try formerNames(of: path, prefix, in: listings[listing].remainder(of: range), counting: remains)
        }
        let names = range.select(from: former.filter(remains) + created)
        var covered = range
        covered.limit = .max
        if names.count == range.limit, let last = names.last { covered.end(with: last) }
        former = covered.select(from: former)
        listings[listing].add(covered, found: former, lastDeleted: former.prefix { !remains($0) }.last)
        return names
    }

    /// The children before this transaction, in no order. They include all up to the `range.limit`th that `remains`.
    private func formerNames(
        of path: [UInt8], _ prefix: [UInt8], in range: ChildRange, counting remains: ([UInt8]) -> Bool
    ) throws(ViewFailure) -> [[UInt8]] {
        func existed(_ name: [UInt8]) -> Bool { predecessors.exists(prefix + name) ?? true }
        var names: [[UInt8]] = []
        if let index = predecessors.index(of: path) {
            let created = predecessors.entries[index].createdNames
            names = created.first(in: range) { existed($0) && remains($0) }.filter(existed)
            guard try source.znode(at: path, wantsData: false) != nil else { return names }
        }
        var (rest, count) = (range, 0)
        // A transaction that drains a queue has just deleted the first child.
        if !recorded.writes.isEmpty, rest.limit < .max { rest.limit += 1 }
        while count < range.limit {
            var scan = ChildScan(rest)
            while let next = scan.next { scan.add(try source.children(of: path, in: next)) }
            let found = scan.found.rows.map(scan.found.name).filter(existed)
            names += found
            count += found.count(where: remains)
            guard scan.found.rows.count == rest.limit, let last = scan.found.lastName else { break }
            rest.advance(past: last)
            rest.limit *= 2
        }
        return names
    }

    /// Nil if an uncommitted write has set the data.
    package mutating func peekModifiedZxid(at path: [UInt8]) throws(ViewFailure) -> Int64? {
        let index = try touch(path)
        return own.entries[index].state.modifiedZxid
    }

    /// The children that may have some data; nil if there are more than `countMax` to search. The caller must read each.
    package mutating func peekChildren(of path: [UInt8], holding data: [UInt8], countMax: Int) throws(ViewFailure)
        -> [[UInt8]]?
    {
        let index = try touch(path)
        guard own.entries[index].state.children.count <= countMax else { return nil }
        var scan = ChildScan(ChildRange(detail: .data))
        if try source.znode(at: path, wantsData: false) != nil {
            while let next = scan.next { scan.add(try source.children(of: path, in: next)) }
        }
        var names = SortedNames()
        for child in scan.found.children where child.znode?.data == data { names.insert(child.name) }
        for entry in predecessors.entries + own.entries where entry.state.data == data {
            let (parent, name) = Self.split(entry.path)
            if parent == path { names.insert(name) }
        }
        return names.all
    }

    // MARK: Writes

    /// Returns the path of the new znode, with its suffix if the mode is sequential.
    package mutating func create(
        _ path: [UInt8], _ data: [UInt8]?, mode: CreateMode, ttlMilliseconds: Int64? = nil, acl: ACL = .worldAnyoneAll
    ) throws(ViewFailure) -> [UInt8] {
        var (path, mode) = (path, mode)
        if mode.isSequential {
            let number = readChildren(try existing(Self.split(path).parent)).createCount
            let (sign, digits) = (number < 0 ? "-" : "", String(number.magnitude))
            path += (sign + String(repeating: "0", count: max(0, 10 - sign.count - digits.count)) + digits).utf8
            mode = mode.isEphemeral ? .ephemeral : mode.hasTTL ? .persistentWithTTL : .persistent
        }
        try perform(.create(data, mode, ttlMilliseconds: ttlMilliseconds, acl), at: path)
        return path
    }

    package mutating func perform(_ write: CommitRequest.Write, at path: [UInt8]) throws(ViewFailure) {
        let index = try touch(path)
        var state = own.entries[index].state
        switch write {
        case .set(let data):
            guard state.exists else { throw .refused(.noNode) }
            (state.data, state.modifiedZxid) = (.some(data), nil)
        case .create(let data, let mode, _, _):
            guard !state.exists else { throw .refused(.nodeExists) }
            try changeParent(of: path, isCreated: true)
            state = ZnodeState(presence: mode.isEphemeral ? .ephemeral : .persistent, data: .some(data))
            origins[index].children = nil
        case .delete:
            guard state.exists else { throw .refused(.noNode) }
            guard readChildren(index).count == 0 else { throw .refused(.notEmpty) }
            try changeParent(of: path, isCreated: false)
            state = ZnodeState()
            origins[index].children = nil
        }
        own.entries[index].state = state
        own.entries[index].isChanged = true
        origins[index].isDataOverwritten = true
        recorded.writes.append((path, write))
    }

    /// Keeps only the reads, so that the commit merely validates them.
    package mutating func discardWrites() {
        recorded.writes = []
        for index in own.entries.indices { own.entries[index].isChanged = false }
    }

    private mutating func changeParent(of path: [UInt8], isCreated: Bool) throws(ViewFailure) {
        // The root of a chroot can be created and deleted, and its parent is outside the transaction.
        guard path.count > 1 else { return }
        let (parentPath, name) = Self.split(path)
        let parent = try existing(parentPath)
        guard own.entries[parent].state.presence != .ephemeral else { throw .refused(.noChildrenForEphemerals) }
        let hash = unsafe hash64(name.span.bytes)
        var children = own.entries[parent].state.children
        if isCreated {
            children.createCount &+= 1
            children.count &+= 1
            children.digest &+= hash
            own.entries[parent].createdNames.insert(name)
        } else {
            children.count &-= 1
            children.digest &-= hash
            own.entries[parent].createdNames.remove(name)
        }
        own.entries[parent].state.children = children
        own.entries[parent].isChanged = true
    }

    /// Executes a finished transaction as the tree would. Returns false if it would conflict.
    mutating func replay(_ request: CommitRequest) throws(ViewFailure) -> Bool {
        for (path, condition) in request.reads {
            let wantsData = if case .bytes = condition.content { true } else { false }
            let index = try touch(path, wantsData: wantsData)
            let state = own.entries[index].state
            guard state.presence == condition.presence, condition.children ?? state.children == state.children else {
                return false
            }
            switch condition.content {
            case .unread: break
            case .modified(let zxid): if state.modifiedZxid != zxid { return false }
            case .bytes(let data): if try loadData(index) != data { return false }
            }
        }
        for (path, condition) in request.ranges {
            let (after, before) = (condition.after, condition.before)
            let names = try childNames(
                of: path, in: ChildRange(after: after, before: before, limit: condition.count + 1))
            guard RangeCondition(after: after, before: before).adding(names[...]) == condition else { return false }
        }
        for (path, expected) in request.stats {
            if let exists = predecessors.exists(path) {
                if exists || expected != nil { return false }
            } else {
                let stat = try source.znode(at: path, wantsData: false)?.stat
                guard expected.map({ stat?.matches($0) == true }) ?? (stat == nil) else { return false }
            }
        }
        for (path, write) in request.writes { try perform(write, at: path) }
        return true
    }

    // MARK: Lookups

    /// Returns the index of a path. The first use makes the commit depend on whether the znode exists.
    private mutating func touch(_ path: [UInt8], wantsData: Bool = false) throws(ViewFailure) -> Int {
        if let index = own.index(of: path) { return index }
        var state = ZnodeState()
        var viewed: (mzxid: Int64, pzxid: Int64, children: ChildSet)?
        if let index = predecessors.index(of: path) {
            state = predecessors.entries[index].state
            isSpeculative = true
        } else if let znode = try source.znode(at: path, wantsData: wantsData) {
            state = ZnodeState(
                presence: znode.stat.ephemeralOwner == 0 ? .persistent : .ephemeral,
                data: wantsData ? .some(znode.data) : .none, modifiedZxid: znode.stat.mzxid, children: znode.children)
            viewed = (znode.stat.mzxid, znode.stat.pzxid, znode.children)
        }
        origins.append(Origin(children: state.children, viewed: viewed))
        recorded.reads.append((path, ReadCondition(state.presence)))
        return own.append(path, state)
    }

    private mutating func existing(_ path: [UInt8], wantsData: Bool = false) throws(ViewFailure) -> Int {
        let index = try touch(path, wantsData: wantsData)
        guard own.entries[index].state.exists else { throw .refused(.noNode) }
        return index
    }

    private mutating func loadData(_ index: Int) throws(ViewFailure) -> [UInt8]? {
        if let data = own.entries[index].state.data { return data }
        let data = try source.znode(at: own.entries[index].path, wantsData: true)?.data
        own.entries[index].state.data = .some(data)
        return data
    }

    private mutating func readChildren(_ index: Int) -> ChildSet {
        if let children = origins[index].children { recorded.reads[index].condition.children = children }
        return own.entries[index].state.children
    }

    static func split(_ path: [UInt8]) -> (parent: [UInt8], name: [UInt8]) {
        guard let index = path.lastIndex(of: slash) else { return ([], path) }
        return (Array(path[..<max(index, 1)]), Array(path[(index + 1)...]))
    }
}
