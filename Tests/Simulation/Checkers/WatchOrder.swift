package import CoreTypes
import TestDoubles
import ZooKeeperWire

/// Checks the events of one-shot watches against ZooKeeper's guarantees. An event reports the first change after its
/// watch was set, and consumes the watch. It arrives before any reply that shows the change, and after the replies to
/// all earlier operations. It is not lost while the session is alive.
///
/// A read's reply sets the watch at the zxid in its header, and a replay determines the later changes. When a client
/// moves to another replica, it first sets its watches again. The resulting events have no zxid, and may report only
/// the last of several changes. As in ZooKeeper, a watch on a missing znode does not see a create and delete that both
/// happen while the client is disconnected. A client that moves therefore drops such watches, which the history records
/// as a `dataWatchRemoved` delivery.
package enum WatchOrder {
    /// - Parameter settled: every session that is alive at the end had time to receive the events up to this zxid.
    /// - Throws: the first violation, ordered by step and then by session.
    package static func check(_ history: History, settledThrough settled: Zxid = .zero) throws(Violation) {
        let executed = try ExecutedWrites(history)
        let changes = ChangeTable(history, executed)
        var watchers = Watchers(history, changes)
        var answers = history.operations.indices.filter { history.operations[$0].outcome == .answered }
        answers.sort { history.operations[$0].responded < history.operations[$1].responded }
        var next = 0
        for delivery in history.deliveries {
            while next < answers.count, history.operations[answers[next]].responded < delivery.step {
                try watchers.answered(answers[next])
                next += 1
            }
            try watchers.delivered(delivery)
        }
        for answer in answers[next...] { try watchers.answered(answer) }
        try watchers.settle(through: settled)
    }
}

/// The watches of all sessions.
private struct Watchers {
    private enum Kind: Equatable {
        case data, child
    }

    private struct Watch {
        var path: PathID
        var kind: Kind
        /// The zxid in the reply header of the read that set the watch.
        var setAt: Zxid
        /// The first change to the tree that triggers this watch, found by replaying the whole history in advance. Nil
        /// if no change ever triggers it.
        var due: TreeChange?
    }

    private struct Watcher {
        var session: SessionID
        var watches: [Watch] = []
        /// The highest zxid among the watch events delivered to this session. Events that result from setting watches
        /// again after a reconnect carry no zxid and do not count.
        var lastEventZxid = Zxid.zero
    }

    private let history: History
    private let changes: ChangeTable
    /// One entry for each session that has set a watch, ordered by when the session set its first watch.
    private var watchers: [Watcher] = []
    private var places: [SessionID: Int] = [:]

    init(_ history: History, _ changes: ChangeTable) {
        self.history = history
        self.changes = changes
    }

    // MARK: What happens

    /// Processes the reply to the operation at `index`, and records the watches that the operation set. Throws if the
    /// reply shows a change whose watch event has not been delivered yet, or if the event of a later change arrived
    /// before the reply.
    mutating func answered(_ index: Int) throws(Violation) {
        let operation = history.operations[index]
        let place = places[operation.session]
        if let place, operation.zxid < watchers[place].lastEventZxid {
            throw Violation(
                .eventInOrder,
                "the event of zxid \(watchers[place].lastEventZxid.rawValue) came before \(history.describe(index))")
        }
        if let place, let watch = watchers[place].watches.first(where: { isDue($0, at: operation.zxid) }) {
            throw Violation(
                .eventFirst, "\(describe(watch)) got no event before \(history.describe(index))")
        }
        for place in operation.actions where history.actions[place].setsWatch {
            set(history.actions[place], history.results[place], operation)
        }
    }

    /// Processes the delivery of a watch event to a client. Throws unless the event matches a pending watch of that
    /// session.
    mutating func delivered(_ delivery: WatchDelivery) throws(Violation) {
        if delivery.type == .dataWatchRemoved { return giveUp(delivery) }
        let text = describe(delivery)
        guard let place = places[delivery.session] else {
            throw Violation(.eventWanted, "the session has no watches: \(text)")
        }
        let kinds = Watchers.kinds(firedBy: delivery.type)
        watchers[place].lastEventZxid = max(watchers[place].lastEventZxid, delivery.zxid)
        let fired = watchers[place].watches.filter { $0.path == delivery.path && kinds.contains($0.kind) }
        if fired.isEmpty { throw Violation(.eventWanted, "the session has no such watch: \(text)") }
        watchers[place].watches.removeAll { $0.path == delivery.path && kinds.contains($0.kind) }
        for watch in fired {
            guard let due = watch.due else {
                throw Violation(.eventTrue, "nothing changed after \(describe(watch)): \(text)")
            }
            let isFirst = due.zxid == delivery.zxid && due.type == delivery.type
            if delivery.zxid != .zero && !isFirst {
                throw Violation(
                    .eventTrue,
                    "the first change after \(describe(watch)) is \(due.type) at zxid \(due.zxid.rawValue): \(text)")
            }
        }
    }

    /// Removes a watch that the client has dropped.
    private mutating func giveUp(_ delivery: WatchDelivery) {
        guard let place = places[delivery.session] else { return }
        watchers[place].watches.removeAll { $0.path == delivery.path && $0.kind == .data }
    }

    /// Checks at the end of the history that every live session has received all events up to `settled`.
    func settle(through settled: Zxid) throws(Violation) {
        for watcher in watchers {
            if history.ends.contains(where: { $0.session == watcher.session }) { continue }
            if let watch = watcher.watches.first(where: { isDue($0, at: settled) }) {
                throw Violation(
                    .eventArrives,
                    "session \(watcher.session.rawValue) never received the event for \(describe(watch))")
            }
        }
    }

    // MARK: Watches

    private func isDue(_ watch: Watch, at zxid: Zxid) -> Bool { watch.due.map { $0.zxid <= zxid } ?? false }

    private mutating func set(_ action: Action, _ result: ActionResult, _ operation: Operation) {
        let isSet = result.error == .ok || (action.kind == .exists && result.error == .noNode)
        guard isSet else { return }
        let kind = action.kind == .children ? Kind.child : .data
        let due = changes.first(at: action.path, after: operation.zxid) {
            Watchers.kinds(firedBy: $0).contains(kind)
        }
        let place = places[operation.session] ?? add(operation.session)
        // If the session already has this watch, setting it again has no effect. No change triggered the existing watch
        // before this reply, so both watches wait for the same change.
        if watchers[place].watches.contains(where: { $0.path == action.path && $0.kind == kind }) { return }
        watchers[place].watches.append(Watch(path: action.path, kind: kind, setAt: operation.zxid, due: due))
    }

    private mutating func add(_ session: SessionID) -> Int {
        watchers.append(Watcher(session: session))
        places[session] = watchers.count - 1
        return watchers.count - 1
    }

    private static func kinds(firedBy type: WatchEventType) -> [Kind] {
        switch type {
        case .nodeCreated, .nodeDataChanged: [.data]
        case .nodeDeleted: [.data, .child]
        case .nodeChildrenChanged: [.child]
        case .none, .dataWatchRemoved, .childWatchRemoved, .persistentWatchRemoved: []
        }
    }

    // MARK: Words

    private func describe(_ watch: Watch) -> String {
        var text = "the \(watch.kind) watch of \(history.paths.text(of: watch.path))"
        text += " set at zxid \(watch.setAt.rawValue)"
        if let due = watch.due { text += ", which waits for \(due.type) at zxid \(due.zxid.rawValue)," }
        return text
    }

    private func describe(_ delivery: WatchDelivery) -> String {
        "step \(delivery.step.rawValue), session \(delivery.session.rawValue): \(delivery.type) of "
            + "\(history.paths.text(of: delivery.path)) at zxid \(delivery.zxid.rawValue)"
    }
}

/// The changes at each path, in zxid order.
private struct ChangeTable {
    private var changes: [[TreeChange]]

    init(_ history: History, _ executed: ExecutedWrites) {
        var replay = TreeReplay(history.paths)
        for element in executed.elements {
            switch element.command {
            case .end(let index): replay.end(history.ends[index].session, zxid: element.zxid)
            case .operation(let index):
                let operation = history.operations[index]
                _ = replay.execute(
                    history.actions[operation.actions], session: operation.session, zxid: element.zxid)
            }
        }
        changes = Array(repeating: [], count: replay.paths.count)
        for change in replay.changes { changes[change.path.index].append(change) }
    }

    /// The first change at `path` after `zxid` whose type satisfies `isWanted`.
    func first(at path: PathID, after zxid: Zxid, where isWanted: (WatchEventType) -> Bool) -> TreeChange? {
        changes[path.index].sortedSuffix { $0.zxid > zxid }.first { isWanted($0.type) }
    }
}
