import CoreTypes
import ZnodeTree
import ZooKeeperWire

/// When a commit is first applied, its calls run again on `SerialModel`, and must give the results that the program saw. A view
/// must match the model at the view's zxid. A call of `write` writes at most once, and returns only after a commit.
final class SerialChecker {
    final class Call {
        fileprivate var isValidated = false
        fileprivate var writeZxid: Zxid?
        var hasReturned = false
    }

    struct Attempt {
        let call: Call
        let steps: [TransactionStep]
        var results: [TransactionStep.Result] = []
        var isSpeculative = false
        /// The commit changes nothing, so a client may send it again after a lost connection.
        var isReadOnly = false
        /// The closure throws, so the commit only validates its reads.
        let isAborted: Bool
        /// The closure's task is cancelled before it returns, so there must be no commit.
        var isCancelled = false
    }

    private unowned let world: World
    private var attempts: [Attempt] = []
    /// The model after each commit.
    private var states: [(zxid: Int64, model: SerialModel)] = [(0, SerialModel())]
    /// The last zxid of the slots that `states` includes.
    private var checkedZxid: Int64 = 0
    /// Reads of views that are ahead of the model, because they opened within a slot that no replica has completed.
    private var uncheckedReads: [(zxid: Int64, step: TransactionStep, seen: TransactionStep.Result)] = []

    init(_ world: World) { self.world = world }

    func tag(for attempt: Attempt) -> WriteTag {
        attempts.append(attempt)
        return .attempt(attempts.count - 1)
    }

    /// Called once for each slot, in order.
    func check(_ applied: AppliedSlot) {
        for result in applied.results where result.outcome == .executed && result.sequence > 0 {
            guard case .attempt(let index)? = applied.tag(of: result) else { continue }
            let attempt = attempts[index]
            if attempt.isCancelled { return world.fail(.safety, "a cancelled task has submitted its transaction") }
            guard result.error == .ok, !applied.failedMultis.contains(result.zxid) else {
                world.counters.failedCommits += 1
                continue
            }
            attempt.call.isValidated = true
            if !attempt.isReadOnly, let earlier = exchange(&attempt.call.writeZxid, with: result.zxid) {
                return world.fail(
                    .safety,
                    "one transaction committed at the zxids \(earlier.rawValue) and \(result.zxid.rawValue): \(attempt.steps)"
                )
            }
            var model = states[states.count - 1].model
            for (step, seen) in zip(attempt.steps, attempt.results) where model.run(step) != seen {
                return world.fail(
                    .safety, "the transaction at zxid \(result.zxid.rawValue) is not serializable: \(step) gave \(seen)"
                )
            }
            if !attempt.isAborted { states.append((result.zxid.wireValue, model)) }
            if attempt.isSpeculative { world.counters.pipelinedCommits += 1 }
        }
        checkedZxid = applied.lastZxid.wireValue
        checkReads()
    }

    func noteRead(_ step: TransactionStep, seen: TransactionStep.Result, at zxid: Int64) {
        uncheckedReads.append((zxid, step, seen))
        if zxid > checkedZxid { world.situations.note(.viewWithinSlot) }
        if zxid < states[states.count - 1].zxid { world.counters.oldViewReads += 1 }
        checkReads()
    }

    /// Call it when all slots have been checked.
    func finish() {
        for call in attempts.map(\.call) where call.hasReturned && !call.isValidated {
            world.fail(.safety, "a transaction has returned without a commit")
        }
    }

    private func checkReads() {
        for (zxid, step, seen) in uncheckedReads where zxid <= checkedZxid {
            var model = states.last { $0.zxid <= zxid }?.model
            guard model?.run(step) == seen else {
                return world.fail(.safety, "the view at zxid \(zxid) is inconsistent: \(step) gave \(seen)")
            }
        }
        uncheckedReads.removeAll { $0.zxid <= checkedZxid }
    }
}
