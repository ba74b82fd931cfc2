import CoreTypes
import ZooKeeperWire

/// A sequential model of ZooKeeper's tree. It executes operations one at a time and returns their expected results.
///
/// It has no ACLs, containers or TTLs. It was written from ZooKeeper's source (`PrepRequestProcessor`, `DataTree`), not
/// from the code under test.
struct TreeReplay: Sendable {
    private(set) var paths: PathTable
    /// Indexed by path. The znode of a path that was never created is marked absent.
    private var znodes: [ReplayedZnode] = []
    private var creationCount: UInt64 = 0
    /// All changes so far, in the order of their watch events.
    private(set) var changes: [TreeChange] = []
    /// The previous state of each znode that the current operation has changed, for rolling back a multi that fails.
    private var undo: [(path: PathID, znode: ReplayedZnode)] = []

    /// Creates a tree with only ZooKeeper's system znodes.
    init(_ paths: PathTable) {
        self.paths = paths
        znodes = Array(repeating: ReplayedZnode(), count: paths.count)
        znodes[PathID.root.index].isPresent = true
        for text in ["/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
            let path = self.paths.number(of: text)
            grow()
            znodes[path.index].isPresent = true
            let parent = self.paths.parent(of: path)
            znodes[parent.index].childCount += 1
            znodes[parent.index].childrenDigest &+= self.paths.digest(of: path)
        }
    }

    /// A copy of the znode at the path.
    func znode(at path: PathID) -> ReplayedZnode {
        path.index < znodes.count ? znodes[path.index] : ReplayedZnode()
    }

    // MARK: Executing

    /// Executes the actions of one operation atomically and returns the result of each.
    mutating func execute(
        _ actions: ArraySlice<Action>, session: SessionID, zxid: Zxid
    ) -> [ActionResult] {
        undo.removeAll(keepingCapacity: true)
        let changeCount = changes.count
        var results: [ActionResult] = []
        for action in actions {
            let result = execute(action, session: session, zxid: zxid)
            results.append(result)
            if result.error != .ok { break }
        }
        guard let last = results.last, last.error != .ok else { return results }
        for (path, znode) in undo.reversed() { znodes[path.index] = znode }
        changes.removeLast(changes.count - changeCount)
        for index in results.indices.dropLast() { results[index] = ActionResult() }
        while results.count < actions.count { results.append(ActionResult(.runtimeInconsistency)) }
        return results
    }

    /// Ends a session and deletes its ephemerals in creation order.
    mutating func end(_ session: SessionID, zxid: Zxid) {
        undo.removeAll(keepingCapacity: true)
        var owned: [(number: UInt64, path: PathID)] = []
        for index in znodes.indices where znodes[index].isPresent && znodes[index].owner == session {
            owned.append((znodes[index].creationNumber, PathID(rawValue: UInt32(index))))
        }
        for (_, path) in owned.sorted(by: { $0.number < $1.number }) { remove(path, zxid: zxid) }
    }

    /// Executes one action. A failed action changes nothing.
    private mutating func execute(_ action: Action, session: SessionID, zxid: Zxid) -> ActionResult {
        switch action.kind {
        case .create: return create(action, session: session, zxid: zxid)
        case .delete:
            if let error = refusal(of: action) { return ActionResult(error) }
            if znodes[action.path.index].childCount > 0 { return ActionResult(.notEmpty) }
            remove(action.path, zxid: zxid)
            return ActionResult()
        case .set:
            if let error = refusal(of: action) { return ActionResult(error) }
            change(action.path) { znode in
                znode.content = action.content
                znode.version = ReplayedZnode.following(znode.version)
                znode.mzxid = zxid
            }
            changes.append(TreeChange(path: action.path, type: .nodeDataChanged, zxid: zxid))
            return znodes[action.path.index].shown
        case .check: return ActionResult(refusal(of: action) ?? .ok)
        case .get, .exists, .children: return znodes[action.path.index].shown
        }
    }

    /// The error for an action that requires an existing znode and a matching version; nil if both hold.
    private func refusal(of action: Action) -> ErrorCode? {
        let znode = znodes[action.path.index]
        if !znode.isPresent { return .noNode }
        return action.version == -1 || action.version == znode.version ? nil : .badVersion
    }

    private mutating func create(_ action: Action, session: SessionID, zxid: Zxid) -> ActionResult {
        let parent = paths.parent(of: action.path)
        guard parent != .none else { return ActionResult(.nodeExists) }
        guard znodes[parent.index].isPresent else { return ActionResult(.noNode) }
        var path = action.path
        if action.isSequential {
            path = paths.number(
                of: paths.text(of: action.path) + TreeReplay.suffix(znodes[parent.index].createCount))
            grow()
        }
        if znodes[path.index].isPresent { return ActionResult(.nodeExists) }
        if znodes[parent.index].owner != .none { return ActionResult(.noChildrenForEphemerals) }
        creationCount += 1
        let number = creationCount
        change(path) { znode in
            znode = ReplayedZnode()
            znode.isPresent = true
            znode.content = action.content
            znode.czxid = zxid
            znode.mzxid = zxid
            znode.owner = action.isEphemeral ? session : .none
            znode.creationNumber = number
        }
        let digest = paths.digest(of: path)
        change(parent) { znode in
            znode.createCount &+= 1
            znode.childCount += 1
            znode.childrenDigest &+= digest
        }
        changes.append(TreeChange(path: path, type: .nodeCreated, zxid: zxid))
        changes.append(TreeChange(path: parent, type: .nodeChildrenChanged, zxid: zxid))
        var result = ActionResult()
        result.created = path
        return result
    }

    private mutating func remove(_ path: PathID, zxid: Zxid) {
        let parent = paths.parent(of: path)
        let digest = paths.digest(of: path)
        change(path) { $0 = ReplayedZnode() }
        changes.append(TreeChange(path: path, type: .nodeDeleted, zxid: zxid))
        guard parent != .none else { return }
        change(parent) { znode in
            znode.childCount -= 1
            znode.childrenDigest &-= digest
        }
        changes.append(TreeChange(path: parent, type: .nodeChildrenChanged, zxid: zxid))
    }

    private mutating func change(_ path: PathID, _ body: (inout ReplayedZnode) -> Void) {
        undo.append((path, znodes[path.index]))
        body(&znodes[path.index])
    }

    private mutating func grow() {
        while znodes.count < paths.count { znodes.append(ReplayedZnode()) }
    }

    /// Formats the suffix of a sequential znode like Java's `String.format("%010d", n)`. The result matches only for
    /// counters that have not overflowed to a negative value.
    static func suffix(_ number: Int32) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, 10 - digits.count)) + digits
    }
}

/// A znode of the sequential model.
struct ReplayedZnode: Hashable, Sendable {
    var isPresent = false
    var content: UInt64 = 0
    var version: Int32 = 0
    var czxid: Zxid = .zero
    var mzxid: Zxid = .zero
    var owner: SessionID = .none
    /// The number of children ever created, which is the next sequence suffix.
    var createCount: Int32 = 0
    var childCount: Int32 = 0
    var childrenDigest: UInt64 = 0
    /// The znode's position in the tree's creation order.
    var creationNumber: UInt64 = 0

    /// The result of reading this znode.
    var shown: ActionResult {
        guard isPresent else { return ActionResult(.noNode) }
        var result = ActionResult()
        result.content = content
        result.version = version
        result.czxid = czxid
        result.mzxid = mzxid
        result.cversion = createCount &* 2 &- childCount
        result.owner = owner
        result.childCount = childCount
        result.childrenDigest = childrenDigest
        return result
    }

    /// The next version. ZooKeeper's version counter skips -1, which means "any".
    static func following(_ version: Int32) -> Int32 { version &+ 1 == -1 ? 0 : version &+ 1 }
}

/// A change that can trigger a watch.
struct TreeChange: Hashable, Sendable {
    var path: PathID
    var type: WatchEventType
    var zxid: Zxid
}
