import CoreTypes
import ZooKeeperWire

/// Checks a history against the order given by its zxids, in O(n log n).
///
/// Each write's zxid gives its position in a total order, so no search is needed (unlike `Linearizability`, which does
/// not trust zxids). It is sufficient to check that:
/// 1. each zxid belongs to one command, and each operation has one zxid;
/// 2. the order agrees with real time: an operation that was answered before another began has the lower zxid, and a
///    synced read sees every write that was answered before it began;
/// 3. replaying the writes in this order gives each write the result that its client received, and gives each read its
///    result at the zxid in its reply header.
///
/// Step 3 also covers local reads: a replica serves them on one thread, at exactly the zxid that it reports.
///
/// Writes with an unknown outcome must be resolved through `History.note(_: Execution)`. A write that no replica
/// executed by the end of the run counts as never executed. Every change to a znode must be in the history, so the
/// workload must not use TTLs, containers or ACLs.
package enum ZxidOrder {
    /// - Throws: the first violation. The three checks listed on this type run one after the other, and each reports
    ///   its first violation in zxid order.
    package static func check(_ history: History) throws(Violation) {
        let executed = try ExecutedWrites(history)
        try checkRealTime(history, executed)
        try checkReplay(history, executed)
    }

    // MARK: Real time

    /// Checks that the zxid order agrees with real time. It visits the operations in invocation order, and compares
    /// each with the highest zxid that any client had received before that invocation.
    private static func checkRealTime(_ history: History, _ executed: ExecutedWrites) throws(Violation) {
        var answered = history.operations.indices.filter { history.operations[$0].outcome == .answered }
        answered.sort { history.operations[$0].responded < history.operations[$1].responded }
        var next = 0
        var highest = -1
        for (index, operation) in history.operations.enumerated() {
            while next < answered.count, history.operations[answered[next]].responded < operation.invoked {
                let other = answered[next]
                if highest < 0 || history.operations[other].zxid > history.operations[highest].zxid { highest = other }
                next += 1
            }
            guard highest >= 0 else { continue }
            let shown = history.operations[highest].zxid
            let isStaleRead = operation.isSynced && operation.outcome == .answered && operation.zxid < shown
            let isEarlyWrite = executed.zxids[index] != .zero && executed.zxids[index] <= shown
            if isStaleRead || isEarlyWrite {
                let zxid = isEarlyWrite ? executed.zxids[index] : operation.zxid
                throw Violation(
                    .realTime,
                    "zxid \(zxid.rawValue), invoked after zxid \(shown.rawValue) was answered: "
                        + "\(history.describe(index)); before it: \(history.describe(highest))")
            }
        }
    }

    // MARK: Replay

    private static func checkReplay(_ history: History, _ executed: ExecutedWrites) throws(Violation) {
        var replay = TreeReplay(history.paths)
        for element in executed.mergedWithReads(of: history) {
            switch element.command {
            case .end(let index): replay.end(history.ends[index].session, zxid: element.zxid)
            case .operation(let index): try checkResults(of: index, at: element.zxid, history, replay: &replay)
            }
        }
    }

    private static func checkResults(
        of index: Int, at zxid: Zxid, _ history: History, replay: inout TreeReplay
    ) throws(Violation) {
        let operation = history.operations[index]
        let actions = history.actions[operation.actions]
        let expected = replay.execute(actions, session: operation.session, zxid: zxid)
        guard operation.outcome == .answered else { return }
        for (number, place) in operation.actions.enumerated()
        where !agree(expected[number], history.results[place], history.actions[place].kind) {
            let created = expected[number].created
            let wanted =
                created == .none
                ? history.describe(expected[number], of: history.actions[place].kind) : replay.paths.text(of: created)
            throw Violation(.replay, "expected \(wanted): \(history.describe(index))")
        }
    }

    /// Compares the fields that a reply of this kind contains.
    private static func agree(_ expected: ActionResult, _ actual: ActionResult, _ kind: Action.Kind) -> Bool {
        guard expected.error == actual.error else { return false }
        if expected.error != .ok { return true }
        switch kind {
        case .delete, .check: return true
        case .create: return expected.created == actual.created
        case .set: return expected.version == actual.version && expected.mzxid == actual.mzxid
        case .children:
            return expected.childCount == actual.childCount && expected.childrenDigest == actual.childrenDigest
                && expected.cversion == actual.cversion
        case .get, .exists:
            if kind == .get && expected.content != actual.content { return false }
            return expected.version == actual.version && expected.czxid == actual.czxid
                && expected.mzxid == actual.mzxid && expected.cversion == actual.cversion
                && expected.owner == actual.owner && expected.childCount == actual.childCount
        }
    }
}
