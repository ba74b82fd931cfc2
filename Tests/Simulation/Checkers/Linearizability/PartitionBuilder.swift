import CoreTypes
import ZooKeeperWire

/// Splits a history into partitions that can be checked independently.
///
/// Linearizability is local (Herlihy and Wing, 1990, theorem 1), so each znode is its own partition, and a multi merges
/// the partitions of its znodes. Relations to a parent or children are checked only for their implications on the znode
/// itself: a create that found no parent implies that the znode was absent, and a delete that found children implies
/// that it existed.
struct PartitionBuilder {
    private let history: History
    private let hints: [Zxid]
    /// Union-find parents, by path: another path of the same partition, or the path itself.
    private var roots: [PathID]
    /// Each path's index within its partition.
    private var places: [Int]
    /// Each path's partition index.
    private var homes: [Int]
    /// The names that answered sequential creates returned.
    private let returnedNames: Set<PathID>
    private(set) var partitions: [SearchPartition] = []

    init(_ history: History, hints: [Zxid]) {
        self.history = history
        self.hints = hints
        returnedNames = Set(history.results.lazy.map(\.created))
        roots = (0..<history.paths.count).map { PathID(rawValue: UInt32($0)) }
        places = Array(repeating: 0, count: history.paths.count)
        homes = Array(repeating: -1, count: history.paths.count)
        for index in history.operations.indices where isChecked(history.operations[index]) { join(index) }
        for index in roots.indices { addPath(PathID(rawValue: UInt32(index))) }
        for index in history.operations.indices where isChecked(history.operations[index]) { add(index) }
        for end in history.ends { add(end) }
        for index in partitions.indices { partitions[index].operations.sort { $0.invoked < $1.invoked } }
        partitions.removeAll { $0.operations.isEmpty }
    }

    /// Whether the operation must be linearizable: it is a write that was not refused, or an answered read that
    /// followed a `sync`. Other reads have only the per-session guarantees.
    private func isChecked(_ operation: Operation) -> Bool {
        switch operation.outcome {
        case .refused: false
        case .unknown: operation.isWrite
        case .answered: operation.isWrite || operation.isSynced
        }
    }

    // MARK: Joining

    private func root(of path: PathID) -> PathID {
        var path = path
        while roots[path.index] != path { path = roots[path.index] }
        return path
    }

    private mutating func join(_ index: Int) {
        let operation = history.operations[index]
        if isSplit(operation) { return }
        var first: PathID?
        for place in operation.actions {
            guard let path = target(of: place, operation) else { continue }
            let found = root(of: path)
            if let first { roots[max(found, first).index] = min(found, first) }
            first = min(found, first ?? found)
        }
    }

    private mutating func addPath(_ path: PathID) {
        let root = root(of: path)
        if homes[root.index] < 0 {
            homes[root.index] = partitions.count
            partitions.append(SearchPartition())
        }
        let home = homes[root.index]
        homes[path.index] = home
        places[path.index] = partitions[home].paths.count
        partitions[home].paths.append(path)
    }

    // MARK: Adding

    /// The path that an action applies to; nil if the action reveals nothing about a known znode.
    private func target(of place: Int, _ operation: Operation) -> PathID? {
        let (action, result) = (history.actions[place], history.results[place])
        if action.kind == .children { return nil }
        guard action.isSequential else { return action.path }
        guard operation.outcome == .answered, !history.hasFailed(operation) else { return nil }
        return result.created
    }

    /// Whether the operation contains a sequential create and has an unknown outcome. The created name is then unknown,
    /// so the operation is split into one create for each possible name, each of which the search may leave out.
    private func isSplit(_ operation: Operation) -> Bool {
        operation.outcome == .unknown && operation.actions.contains { history.actions[$0].isSequential }
    }

    private mutating func add(_ index: Int) {
        let operation = history.operations[index]
        if isSplit(operation) {
            split(index, operation)
            return
        }
        let failing = operation.actions.first { history.results[$0].error != .ok }
        let last = operation.outcome == .answered ? failing ?? operation.actions.upperBound - 1 : Int.max
        if operation.outcome == .answered, let failing, !isChecked(history.results[failing].error) { return }
        var actions: [(path: PathID, action: SearchAction)] = []
        for place in operation.actions where place <= last {
            guard let path = target(of: place, operation) else {
                // The action that failed has no known path, so the search cannot explain why the multi failed. Leave
                // the whole operation out of the check.
                if place == failing { return }
                continue
            }
            actions.append((path, searched(place, operation)))
        }
        append(actions, operation, index)
    }

    /// Whether the error reveals something about the znode. The search omits operations with other errors.
    private func isChecked(_ error: ErrorCode) -> Bool {
        [.noNode, .badVersion, .nodeExists, .notEmpty, .noChildrenForEphemerals].contains(error)
    }

    private mutating func split(_ index: Int, _ operation: Operation) {
        for place in operation.actions {
            let action = history.actions[place]
            guard action.isSequential else {
                append([(action.path, searched(place, operation))], operation, index)
                continue
            }
            for path in possibleNames(of: action) {
                append([(path, searched(place, operation))], operation, index, isLikely: !returnedNames.contains(path))
            }
        }
    }

    /// The known paths that a sequential create may have created.
    private func possibleNames(of action: Action) -> [PathID] {
        let prefix = history.paths.text(of: action.path)
        return (0..<history.paths.count).map { PathID(rawValue: UInt32($0)) }.filter { path in
            let text = history.paths.text(of: path)
            return text.utf8.count == prefix.utf8.count + 10 && text.hasPrefix(prefix)
        }
    }

    /// Models the end of a session as an optional delete of each of its ephemerals, at any time from then on.
    private mutating func add(_ end: SessionEnd) {
        var paths: [PathID] = []
        for operation in history.operations where operation.session == end.session && operation.isWrite {
            for place in operation.actions where history.actions[place].isEphemeral {
                let action = history.actions[place]
                let isUnnamed = action.isSequential && operation.outcome == .unknown
                for path in isUnnamed ? possibleNames(of: action) : [target(of: place, operation) ?? .none]
                where path != .none && !paths.contains(path) { paths.append(path) }
            }
        }
        for path in paths {
            var action = SearchAction(kind: .delete, znode: places[path.index], version: -1, content: 0)
            action.deletesOwned = end.session
            let home = homes[path.index]
            let first = partitions[home].actions.count
            partitions[home].actions.append(action)
            partitions[home].operations.append(
                SearchOperation(
                    invoked: end.invoked, responded: .never, isOptional: true, index: -1, hint: end.zxid.rawValue,
                    isWrite: true,
                    actions: first..<(first + 1)))
        }
    }

    private func searched(_ place: Int, _ operation: Operation) -> SearchAction {
        let (action, result) = (history.actions[place], history.results[place])
        return SearchAction(
            kind: action.kind, znode: 0, version: action.version, content: action.content,
            owner: action.isEphemeral ? operation.session : .none, error: result.error,
            shownVersion: result.version, shownContent: result.content)
    }

    /// - Parameter isLikely: false omits the operation from the zxid order, which is tried before any search. The
    ///   search still considers the operation.
    private mutating func append(
        _ actions: [(path: PathID, action: SearchAction)], _ operation: Operation, _ index: Int, isLikely: Bool = true
    ) {
        guard let path = actions.first?.path else { return }
        let home = homes[path.index]
        let first = partitions[home].actions.count
        for (path, action) in actions {
            var placed = action
            placed.znode = places[path.index]
            partitions[home].actions.append(placed)
        }
        let zxid = isLikely ? hints[index] : .zero
        partitions[home].operations.append(
            SearchOperation(
                invoked: operation.invoked, responded: operation.responded,
                isOptional: operation.outcome == .unknown, index: index,
                hint: zxid == .zero ? .max : zxid.rawValue, isWrite: operation.isWrite,
                actions: first..<partitions[home].actions.count))
    }
}
