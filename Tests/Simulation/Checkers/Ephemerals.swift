import CoreTypes
import ZooKeeperWire

/// Checks the lifetime of ephemeral znodes. An ephemeral exists from its creation until a client deletes it or its
/// session ends, in zxid order, and never afterwards.
///
/// The check uses only the history's creates, deletes and session ends, in one pass by zxid, without a replay. If a
/// delete has an unknown outcome and no replica reports executing it, the znode is allowed to be missing.
package enum Ephemerals {
    /// - Throws: the first violation, in zxid order.
    package static func check(_ history: History) throws(Violation) {
        let executed = try ExecutedWrites(history)
        var walk = EphemeralWalk(history, executed)
        for element in executed.mergedWithReads(of: history) {
            switch element.command {
            case .end(let index): walk.end(history.ends[index])
            case .operation(let index) where history.operations[index].isWrite: try walk.write(index, history)
            case .operation(let index): try walk.read(index, history)
            }
        }
    }
}

private struct EphemeralWalk {
    private enum State: Equatable {
        /// The znode is absent or not ephemeral.
        case other
        case ephemeral(SessionID)
        /// Deleted with its session.
        case ended(SessionID)
        /// The history does not determine the znode's state.
        case unknown
    }

    private var states: [State]
    /// Indexed by path: whether the history has a delete of that path whose outcome is unknown. If so, the znode is
    /// allowed to be missing.
    private var isUncertain: [Bool]
    /// The zxid at which each ended session ended.
    private var ends: [SessionID: Zxid] = [:]
    /// The paths at which each session may own ephemerals.
    private var owned: [SessionID: [PathID]] = [:]

    init(_ history: History, _ executed: ExecutedWrites) {
        states = Array(repeating: .other, count: history.paths.count)
        isUncertain = executed.uncertainDeletes(in: history)
    }

    mutating func end(_ end: SessionEnd) {
        let session = end.session
        guard ends[session] == nil else { return }
        ends[session] = end.zxid
        for path in owned.removeValue(forKey: session) ?? [] where states[path.index] == .ephemeral(session) {
            states[path.index] = .ended(session)
        }
    }

    // MARK: Writes

    mutating func write(_ index: Int, _ history: History) throws(Violation) {
        let operation = history.operations[index]
        if let zxid = ends[operation.session] {
            throw Violation(
                .ownerLives,
                "the session ended at zxid \(zxid.rawValue) but wrote afterwards: \(history.describe(index))")
        }
        let isAnswered = operation.outcome == .answered
        if history.hasFailed(operation) { return }
        for place in operation.actions {
            let action = history.actions[place]
            switch action.kind {
            case .create:
                let path = isAnswered ? history.results[place].created : action.path
                create(action, at: path, operation.session, isCertain: isAnswered)
            case .delete: try delete(action.path, index, history, isCertain: isAnswered)
            case .set where isAnswered: try expectOwnerAlive(action.path, index, history)
            case .set, .check, .get, .exists, .children: break
            }
        }
    }

    private mutating func create(_ action: Action, at path: PathID, _ session: SessionID, isCertain: Bool) {
        guard path != .none else { return }
        // If the create got no reply (`isCertain` is false), it may have failed, so the znode's state is unknown. If it
        // was a sequential create, the created name is unknown too.
        states[path.index] = !isCertain ? .unknown : action.isEphemeral ? .ephemeral(session) : .other
        guard action.isEphemeral, isCertain else { return }
        owned[session, default: []].append(path)
    }

    private mutating func delete(_ path: PathID, _ index: Int, _ history: History, isCertain: Bool) throws(Violation) {
        guard isCertain else {
            states[path.index] = .unknown
            return
        }
        try expectOwnerAlive(path, index, history)
        states[path.index] = .other
    }

    /// Throws if the operation found a znode that should have been deleted with its session.
    private func expectOwnerAlive(_ path: PathID, _ index: Int, _ history: History) throws(Violation) {
        guard case .ended(let session) = states[path.index], let zxid = ends[session] else { return }
        throw Violation(
            .ownerLives,
            "session \(session.rawValue) ended at zxid \(zxid.rawValue), but its ephemeral still exists: "
                + history.describe(index))
    }

    // MARK: Reads

    func read(_ index: Int, _ history: History) throws(Violation) {
        for place in history.operations[index].actions {
            let (action, result) = (history.actions[place], history.results[place])
            guard action.kind == .get || action.kind == .exists else { continue }
            if result.error == .noNode { try absent(action.path, index, history) }
            if result.error == .ok { try present(action.path, result.owner, index, history) }
        }
    }

    private func absent(_ path: PathID, _ index: Int, _ history: History) throws(Violation) {
        guard case .ephemeral(let session) = states[path.index], !isUncertain[path.index] else { return }
        throw Violation(
            .ephemeralStays,
            """
            the ephemeral of live session \(session.rawValue) vanished without a delete: \
            \(history.describe(index))
            """)
    }

    private func present(_ path: PathID, _ owner: SessionID, _ index: Int, _ history: History) throws(Violation) {
        if owner != .none, let zxid = ends[owner] {
            throw Violation(
                .ownerLives,
                "the owner, session \(owner.rawValue), ended at zxid \(zxid.rawValue): \(history.describe(index))")
        }
        try expectOwnerAlive(path, index, history)
        if case .ephemeral(let session) = states[path.index], session != owner, !isUncertain[path.index] {
            throw Violation(
                .ownerTrue, "the owner should be session \(session.rawValue): \(history.describe(index))")
        }
    }
}
