internal import CoreTypes
package import ZooKeeperWire

/// One attempt of a read-write transaction. It reads its own writes, then those of its uncommitted predecessors, and
/// then a view.
///
/// Invariants:
/// - Every fact that a result or an error reveals is part of a condition in `request`.
/// - A method that throws has written nothing, so it can be repeated after `ViewFailure.notFetched`.
package struct TransactionDraft {
    /// The state of a znode before this transaction, as far as a condition may still need it.
    private struct Origin {
        /// Nil once this transaction has created or deleted the znode, which determines its children.
        var children: ChildSet?
        var isDataOverwritten = false
    }

    /// Committed data above this size is identified by its zxid, so that a read does not copy it to the log.
    private static let comparedByteCountMax = 64
    /// The server changes data under this path without changing its zxid.
    private static let reservedPrefix = Array("/zookeeper/".utf8)
    private static let slash = UInt8(ascii: "/")

    private let source: any ViewSource
    var predecessors: ZnodeOverlay
    /// Its entries, `origins` and `request.reads` have the same indexes.
    private(set) var own = ZnodeOverlay()
    private var origins: [Origin] = []
    package private(set) var request = CommitRequest()
    /// Whether the transaction has read a znode that an uncommitted predecessor changed.
    package private(set) var isSpeculative = false

    /// A transaction without predecessors.
    package init(_ source: any ViewSource) { self.init(source, after: ZnodeOverlay()) }

    init(_ source: any ViewSource, after predecessors: ZnodeOverlay) {
        self.source = source
        self.predecessors = predecessors
        origins.reserveCapacity(4)
        request.reads.reserveCapacity(4)
        request.writes.reserveCapacity(4)
    }

    // MARK: Reads

    package mutating func exists(_ path: [UInt8]) throws(ViewFailure) -> Bool {
        let index = try touch(path)
        return own.entries[index].state.exists
    }

    package mutating func data(at path: [UInt8]) throws(ViewFailure) -> [UInt8]? {
        let index = try existing(path, wantsData: true)
        let data = try loadData(index)
        if origins[index].isDataOverwritten { return data }
        if let zxid = own.entries[index].state.modifiedZxid, data?.count ?? 0 > Self.comparedByteCountMax,
            !path.starts(with: Self.reservedPrefix)
        {
            request.reads[index].condition.content = .modified(zxid)
        } else {
            request.reads[index].condition.content = .bytes(data)
        }
        return data
    }

    package mutating func childNames(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> [[UInt8]] {
        let index = try existing(path)
        guard readChildren(index).count > 0 else { return [] }
        let prefix = path.count == 1 ? path : path + [Self.slash]
        func exists(_ name: [UInt8]) -> Bool {
            let path = prefix + name
            return (own[path] ?? predecessors[path])?.state.exists ?? true
        }
        var names: [[UInt8]] = []
        if try source.znode(at: path, wantsData: false) != nil {
            var rest = range
            while names.count < range.limit {
                let page = try source.children(of: path, in: rest)
                names += page.children.map { $0.name }.filter(exists)
                guard let key = page.resumeKey else { break }
                rest.advance(past: key)
                rest.limit = min(rest.limit, .max / 2) * 2
            }
        }
        names += ((predecessors[path]?.createdNames ?? []) + own.entries[index].createdNames).filter(exists)
        return range.select(from: names)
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
        request.writes.append((path, write))
    }

    /// Keeps only the reads, so that the commit merely validates them.
    package mutating func discardWrites() {
        request.writes = []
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
            own.entries[parent].createdNames.append(name)
        } else {
            children.count &-= 1
            children.digest &-= hash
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
        for (path, write) in request.writes { try perform(write, at: path) }
        return true
    }

    // MARK: Lookups

    /// Returns the index of a path. The first use makes the commit depend on whether the znode exists.
    private mutating func touch(_ path: [UInt8], wantsData: Bool = false) throws(ViewFailure) -> Int {
        if let index = own.index(of: path) { return index }
        var state = ZnodeState()
        if let index = predecessors.index(of: path) {
            state = predecessors.entries[index].state
            isSpeculative = true
        } else if let znode = try source.znode(at: path, wantsData: wantsData) {
            state = ZnodeState(
                presence: znode.stat.ephemeralOwner == 0 ? .persistent : .ephemeral,
                data: wantsData ? .some(znode.data) : .none, modifiedZxid: znode.stat.mzxid, children: znode.children)
        }
        origins.append(Origin(children: state.children))
        request.reads.append((path, ReadCondition(state.presence)))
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
        if let children = origins[index].children { request.reads[index].condition.children = children }
        return own.entries[index].state.children
    }

    private static func split(_ path: [UInt8]) -> (parent: [UInt8], name: [UInt8]) {
        guard let index = path.lastIndex(of: slash) else { return ([], path) }
        return (Array(path[..<max(index, 1)]), Array(path[(index + 1)...]))
    }
}
