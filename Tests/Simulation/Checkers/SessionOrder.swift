import CoreTypes
import TestDoubles
import ZooKeeperWire

/// Checks ZooKeeper's per-session guarantees, across all replicas that served the session. Replies and effects follow
/// request order, a session sees its own writes, and it never sees an older state.
///
/// The only writes of other sessions that the check needs are deletes, which explain why a znode has disappeared. The
/// replicas' reports of executed writes (`History.executions`) are optional and make the check stricter.
package enum SessionOrder {
    /// - Throws: the first violation, ordered by session and then by request.
    package static func check(_ history: History) throws(Violation) {
        let executed = try ExecutedWrites(history)
        let removals = Removals(history, executed)
        var order = Array(history.operations.indices)
        order.sort { (history.operations[$0].session, $0) < (history.operations[$1].session, $1) }
        var seen = SessionView(pathCount: history.paths.count)
        var session: SessionID?
        for index in order {
            if history.operations[index].session != session { seen.reset() }
            session = history.operations[index].session
            try seen.look(at: index, history, executed, removals)
        }
    }
}

/// The state that one session has seen so far.
private struct SessionView {
    private struct Sight {
        var mzxid: Zxid = .zero
        var version: Int32 = 0
        var content: UInt64 = 0
        var isContentKnown = false
        /// The value of `SessionView.generation` when this entry was written. That counter increases for each session
        /// that is checked, so entries of earlier sessions can be ignored and need not be cleared.
        var generation = 0
    }

    private var sights: [Sight]
    private var generation = 0
    /// The highest zxid in the session's reply headers so far. `lastAnswered` is the index of the operation whose reply
    /// carried this zxid.
    private var zxid: Zxid = .zero
    private var lastAnswered: Int?
    /// The index in the history of the session's last executed write, whether or not the client received a reply.
    private var lastWrite: Int?
    private var lastWriteZxid: Zxid = .zero

    init(pathCount: Int) { sights = Array(repeating: Sight(), count: pathCount) }

    mutating func reset() {
        generation += 1
        zxid = .zero
        lastAnswered = nil
        lastWrite = nil
        lastWriteZxid = .zero
    }

    mutating func look(
        at index: Int, _ history: History, _ executed: ExecutedWrites, _ removals: Removals
    ) throws(Violation) {
        let operation = history.operations[index]
        if executed.zxids[index] != .zero {
            if let lastWrite, executed.zxids[index] <= lastWriteZxid {
                throw Violation(
                    .executedInOrder,
                    "zxid \(executed.zxids[index].rawValue) after zxid \(lastWriteZxid.rawValue): "
                        + "\(history.describe(index)); requested before it: \(history.describe(lastWrite))")
            }
            lastWrite = index
            lastWriteZxid = executed.zxids[index]
        }
        guard operation.outcome == .answered else { return }
        if let lastAnswered {
            if operation.responded < history.operations[lastAnswered].responded {
                throw Violation(
                    .answersInOrder,
                    "\(history.describe(index)); requested before it: \(history.describe(lastAnswered))")
            }
            if operation.zxid < zxid || (operation.isWrite && operation.zxid == zxid) {
                throw Violation(
                    .neverBack, "the session had already seen zxid \(zxid.rawValue): \(history.describe(index))")
            }
        }
        lastAnswered = index
        zxid = operation.zxid
        if operation.isWrite && history.hasFailed(operation) { return }
        for place in operation.actions {
            try look(history.actions[place], history.results[place], index, history, removals)
        }
    }

    private mutating func look(
        _ action: Action, _ result: ActionResult, _ index: Int, _ history: History, _ removals: Removals
    ) throws(Violation) {
        switch action.kind {
        case .create:
            if result.error == .ok { sights[result.created.index] = sight(zxid, content: action.content) }
        case .set:
            guard result.error == .ok else { return }
            sights[action.path.index] = sight(zxid, version: result.version, content: action.content)
        case .delete:
            if result.error == .ok { sights[action.path.index] = Sight() }
        case .check, .children: return
        case .get, .exists: try lookAtRead(action, result, index, history, removals)
        }
    }

    private func sight(_ mzxid: Zxid, version: Int32 = 0, content: UInt64) -> Sight {
        Sight(mzxid: mzxid, version: version, content: content, isContentKnown: true, generation: generation)
    }

    private mutating func lookAtRead(
        _ action: Action, _ result: ActionResult, _ index: Int, _ history: History, _ removals: Removals
    ) throws(Violation) {
        let known = sights[action.path.index]
        let isKnown = known.generation == generation && known.mzxid > .zero
        guard result.error == .ok else {
            if result.error == .noNode, isKnown, !removals.mayBeGone(action.path, after: known.mzxid, through: zxid) {
                throw Violation(
                    .ownWrites,
                    "the session saw the znode at zxid \(known.mzxid.rawValue), and it was not deleted: "
                        + history.describe(index))
            }
            return
        }
        if result.mzxid > zxid || result.czxid > result.mzxid {
            throw Violation(.withinHeader, history.describe(index))
        }
        if isKnown {
            if result.mzxid < known.mzxid {
                throw Violation(
                    .neverBack, "the session had already seen mzxid \(known.mzxid.rawValue): \(history.describe(index))"
                )
            }
            let isOther =
                result.version != known.version
                || (action.kind == .get && known.isContentKnown && result.content != known.content)
            if result.mzxid == known.mzxid && isOther {
                throw Violation(
                    .ownWrites,
                    "the session saw version \(known.version) content \(known.content) with this mzxid: "
                        + history.describe(index))
            }
        }
        var seen = sight(result.mzxid, version: result.version, content: result.content)
        if action.kind == .exists {
            seen.isContentKnown = isKnown && known.isContentKnown && result.mzxid == known.mzxid
            seen.content = known.content
        }
        sights[action.path.index] = seen
    }
}

/// The known deletions of each path.
private struct Removals {
    /// Indexed by path: the zxids at which the znode was deleted, in ascending order.
    private var zxids: [[Zxid]]
    /// Indexed by path: whether the znode may have been deleted at an unknown time, for example by a delete that got no
    /// reply.
    private var isUncertain: [Bool]

    init(_ history: History, _ executed: ExecutedWrites) {
        zxids = Array(repeating: [], count: history.paths.count)
        isUncertain = executed.uncertainDeletes(in: history)
        for element in executed.elements {
            guard case .operation(let index) = element.command else { continue }
            if history.hasFailed(history.operations[index]) { continue }
            for place in history.operations[index].actions where history.actions[place].kind == .delete {
                zxids[history.actions[place].path.index].append(element.zxid)
            }
        }
        noteEphemerals(history)
    }

    /// Marks every path at which an ephemeral was created as possibly deleted at an unknown time, because the end of a
    /// session deletes ephemerals without a delete request.
    private mutating func noteEphemerals(_ history: History) {
        guard !history.ends.isEmpty else { return }
        for operation in history.operations where operation.isWrite && operation.outcome != .refused {
            for place in operation.actions where history.actions[place].isEphemeral {
                let isAnswered = operation.outcome == .answered
                let path = isAnswered ? history.results[place].created : history.actions[place].path
                if path != .none { isUncertain[path.index] = true }
                guard !isAnswered, history.actions[place].isSequential else { continue }
                // The name that the create got is unknown.
                let prefix = history.paths.text(of: path)
                for other in isUncertain.indices
                where history.paths.text(of: PathID(rawValue: UInt32(other))).hasPrefix(prefix) {
                    isUncertain[other] = true
                }
            }
        }
    }

    /// Whether a znode that existed at zxid `after` may have been deleted by zxid `through`.
    func mayBeGone(_ path: PathID, after: Zxid, through: Zxid) -> Bool {
        if isUncertain[path.index] { return true }
        return zxids[path.index].sortedSuffix { $0 > after }.first.map { $0 <= through } ?? false
    }
}
