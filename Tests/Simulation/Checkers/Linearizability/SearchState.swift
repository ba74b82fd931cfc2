import CoreTypes
import ZooKeeperWire

/// The znodes of a partition at one point of a search, with an undo log for backtracking.
struct SearchState: Sendable {
    private(set) var znodes: [SearchZnode]
    /// A hash of the state of all znodes. It is the sum of one hash per znode, so it can be updated when a single znode
    /// changes.
    private(set) var fingerprint: UInt128 = 0
    private var undo: [(place: Int, znode: SearchZnode)] = []

    /// Creates a state in which no znode exists.
    init(znodeCount: Int) { znodes = Array(repeating: SearchZnode(), count: znodeCount) }

    /// The length of the undo log. An operation that does not extend it has changed nothing.
    var undoCount: Int { undo.count }

    mutating func undo(to count: Int, fingerprint: UInt128) {
        while undo.count > count, let last = undo.popLast() { znodes[last.place] = last.znode }
        self.fingerprint = fingerprint
    }

    // MARK: Executing

    /// Executes the actions of an answered operation. Returns false and changes nothing if the results differ from the
    /// reply.
    ///
    /// If an action failed, it is the last one in `actions`. The znodes then stay unchanged even if this method returns
    /// true.
    mutating func executes(_ actions: ArraySlice<SearchAction>) -> Bool {
        let (count, before) = (undo.count, fingerprint)
        // A failed multi returns no results for the actions before the failure.
        let showsNothing = actions.last.map { $0.error != .ok } ?? true
        for action in actions {
            if action.error != .ok {
                let isExplained = explains(action)
                undo(to: count, fingerprint: before)
                return isExplained
            }
            guard isAllowed(action), showsNothing || isShown(action) else {
                undo(to: count, fingerprint: before)
                return false
            }
            change(action)
        }
        return true
    }

    /// Executes the actions of an operation with an unknown outcome. Returns false and changes nothing if one fails.
    mutating func mayExecute(_ actions: ArraySlice<SearchAction>) -> Bool {
        let (count, before) = (undo.count, fingerprint)
        for action in actions {
            guard isAllowed(action) else {
                undo(to: count, fingerprint: before)
                return false
            }
            change(action)
        }
        return true
    }

    /// Whether the action can succeed in the znode's current state.
    private func isAllowed(_ action: SearchAction) -> Bool {
        let znode = znodes[action.znode]
        if action.kind == .create { return !znode.isPresent }
        if action.deletesOwned != .none && znode.owner != action.deletesOwned { return false }
        return znode.isPresent && (action.version == -1 || action.version == znode.version)
    }

    /// Whether the result of a successful action matches the znode's current state.
    private func isShown(_ action: SearchAction) -> Bool {
        let znode = znodes[action.znode]
        switch action.kind {
        case .create, .delete, .check, .children: return true
        case .set: return action.shownVersion == ReplayedZnode.following(znode.version)
        case .exists: return action.shownVersion == znode.version
        case .get: return action.shownVersion == znode.version && action.shownContent == znode.content
        }
    }

    /// Whether the znode's current state explains the action's error.
    private func explains(_ action: SearchAction) -> Bool {
        let znode = znodes[action.znode]
        switch action.error {
        case .noNode, .noChildrenForEphemerals: return !znode.isPresent
        case .nodeExists: return znode.isPresent
        case .badVersion: return znode.isPresent && action.version != -1 && action.version != znode.version
        case .notEmpty: return isAllowed(action)
        default: return true
        }
    }

    private mutating func change(_ action: SearchAction) {
        var znode = znodes[action.znode]
        switch action.kind {
        case .create: znode = SearchZnode(isPresent: true, version: 0, content: action.content, owner: action.owner)
        case .set:
            znode.version = ReplayedZnode.following(znode.version)
            znode.content = action.content
        case .delete: znode = SearchZnode()
        case .check, .get, .exists, .children: return
        }
        undo.append((action.znode, znodes[action.znode]))
        fingerprint &-= znodes[action.znode].fingerprint(at: action.znode)
        fingerprint &+= znode.fingerprint(at: action.znode)
        znodes[action.znode] = znode
    }
}

/// An action on one znode of a partition, with the result that the search must explain.
struct SearchAction: Sendable {
    var kind: Action.Kind
    /// The znode's index in the partition.
    var znode: Int
    /// The expected version; -1 for any.
    var version: Int32
    var content: UInt64
    /// The owner of the created znode, if it is ephemeral.
    var owner: SessionID = .none
    /// Unless this is `.none`, the action is a delete that applies only if this session owns the znode. Such a delete
    /// models the removal of an ephemeral when its session ends.
    var deletesOwned: SessionID = .none
    /// The error code that the client received. `shownVersion` and `shownContent` hold the rest of the reply.
    var error: ErrorCode = .ok
    var shownVersion: Int32 = 0
    var shownContent: UInt64 = 0
}

/// An operation in the form that the search uses.
struct SearchOperation: Sendable {
    var invoked: Step
    var responded: Step
    /// Whether the operation's outcome is unknown. If so, the search may leave the operation out of the order, and does
    /// not check its results.
    var isOptional: Bool
    /// The index in the history; -1 for the end of a session.
    var index: Int
    /// The zxid reported for this operation, or `UInt64.max` if none was reported. For a read, it is the last zxid that
    /// the read saw. The checker uses it only to choose which order to try first, and does not trust it.
    var hint: UInt64 = .max
    var isWrite: Bool
    var actions: Range<Int>
}

/// The operations on a set of znodes that must be checked together because multis join them.
struct SearchPartition: Sendable {
    /// Sorted by path number.
    var paths: [PathID] = []
    /// Sorted by invocation.
    var operations: [SearchOperation] = []
    var actions: [SearchAction] = []
}

/// A znode in the sequential model for the linearizability check. It has contents but no zxids.
struct SearchZnode: Hashable, Sendable {
    var isPresent = false
    var version: Int32 = 0
    var content: UInt64 = 0
    var owner: SessionID = .none

    /// This znode's term in the hash of a partition's state. That hash is a sum, so it can be updated incrementally.
    func fingerprint(at place: Int) -> UInt128 {
        guard isPresent else { return 0 }
        let first = mixedBits(UInt64(place) << 32 | UInt64(UInt32(bitPattern: version)))
        let second = mixedBits(content ^ mixedBits(owner.rawValue ^ first))
        return UInt128(mixedBits(first ^ second)) << 64 | UInt128(mixedBits(second &+ 0x5851_F42D_4C95_7F2D &+ first))
    }
}
