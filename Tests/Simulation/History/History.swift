package import CoreTypes
import ZooKeeperWire

/// An append-only record of the clients' operations and events, and of the executions that replicas reported.
///
/// The history uses about 300 bytes per operation. Callers must record entries in increasing order of their step, the
/// simulator's logical time.
package struct History: Sendable {
    package var paths = PathTable()
    /// Sorted by invocation.
    package private(set) var operations: [Operation] = []
    /// The actions of all operations. `Operation.actions` is a range in this array.
    package private(set) var actions: [Action] = []
    /// One result for each action. A result is valid only after its operation is answered.
    package private(set) var results: [ActionResult] = []
    /// The watch events that clients received, in the order of delivery.
    package private(set) var deliveries: [WatchDelivery] = []
    package private(set) var ends: [SessionEnd] = []
    package private(set) var executions: [Execution] = []
    /// The simulator's logical time at the most recently recorded invocation, reply or watch event.
    package private(set) var lastStep = Step(rawValue: 0)

    package init() {}

    /// Records that a client sent a request.
    ///
    /// - Returns: the index in `operations`.
    package mutating func invoke(
        _ actions: [Action], client: UInt32, session: SessionID, replica: ReplicaID, isMulti: Bool = false,
        isSynced: Bool = false, at step: Step
    ) -> Int {
        advance(to: step)
        invariant(isMulti || actions.count == 1, "a request that is not a multi has \(actions.count) actions")
        invariant(!actions.isEmpty, "an operation with no action")
        let first = self.actions.count
        self.actions.append(contentsOf: actions)
        results.append(contentsOf: repeatElement(ActionResult(), count: actions.count))
        operations.append(
            Operation(
                client: client, session: session, replica: replica, invoked: step, isMulti: isMulti,
                isSynced: isSynced, isWrite: actions.contains { $0.kind.isWrite }, actions: first..<self.actions.count))
        return operations.count - 1
    }

    /// Records the reply to an executed operation.
    package mutating func answer(_ index: Int, zxid: Zxid, _ results: [ActionResult], at step: Step) {
        invariant(results.count == operations[index].actions.count, "an answer with \(results.count) results")
        end(index, .answered, at: step)
        operations[index].zxid = zxid
        for (action, result) in zip(operations[index].actions, results) { self.results[action] = result }
    }

    /// Records a reply saying that the operation was not executed.
    package mutating func refuse(_ index: Int, at step: Step) { end(index, .refused, at: step) }

    package mutating func note(_ delivery: WatchDelivery) {
        advance(to: delivery.step)
        deliveries.append(delivery)
    }

    package mutating func note(_ end: SessionEnd) { ends.append(end) }

    package mutating func note(_ execution: Execution) { executions.append(execution) }

    /// Whether the operation was executed but changed nothing, because one of its actions failed.
    func hasFailed(_ operation: Operation) -> Bool {
        operation.outcome == .answered && operation.actions.contains { results[$0].error != .ok }
    }

    private mutating func end(_ index: Int, _ outcome: Operation.Outcome, at step: Step) {
        advance(to: step)
        invariant(operations[index].outcome == .unknown, "operation \(index) is answered twice")
        operations[index].outcome = outcome
        operations[index].responded = step
    }

    private mutating func advance(to step: Step) {
        invariant(step > lastStep && step < .never, "step \(step.rawValue) after step \(lastStep.rawValue)")
        lastStep = step
    }
}

extension History {
    /// A one-line description of an operation, for failure reports.
    package func describe(_ index: Int) -> String {
        let operation = operations[index]
        let actions = operation.actions.map { describe(action: $0, isAnswered: operation.outcome == .answered) }
        let body = operation.isMulti ? "multi(\(actions.joined(separator: "; ")))" : actions.joined()
        let end = operation.responded == .never ? "..." : "\(operation.responded.rawValue)"
        var text = "#\(index) [\(operation.invoked.rawValue), \(end)] client \(operation.client)"
        text += " session \(operation.session.rawValue) at replica \(operation.replica.rawValue): "
        text += (operation.isSynced ? "sync + " : "") + body
        switch operation.outcome {
        case .unknown: return text + ", outcome unknown"
        case .answered: return text + ", zxid \(operation.zxid.rawValue)"
        case .refused: return text + ", refused"
        }
    }

    private func describe(action index: Int, isAnswered: Bool) -> String {
        let action = actions[index]
        var text = "\(action.kind) \(paths.text(of: action.path))"
        if action.isSequential { text += " sequential" }
        if action.isEphemeral { text += " ephemeral" }
        if action.kind == .create || action.kind == .set { text += " content \(action.content)" }
        if action.version != -1 { text += " if version \(action.version)" }
        return isAnswered ? text + " -> " + describe(results[index], of: action.kind) : text
    }

    func describe(_ result: ActionResult, of kind: Action.Kind) -> String {
        guard result.error == .ok else { return "error \(result.error.rawValue)" }
        switch kind {
        case .create: return paths.text(of: result.created)
        case .delete, .check: return "ok"
        case .set: return "version \(result.version) mzxid \(result.mzxid.rawValue)"
        case .children: return "\(result.childCount) children, cversion \(result.cversion)"
        case .get, .exists:
            let content = kind == .get ? "content \(result.content) " : ""
            let owner = result.owner == .none ? "" : " owner \(result.owner.rawValue)"
            return content + "version \(result.version) czxid \(result.czxid.rawValue) "
                + "mzxid \(result.mzxid.rawValue) cversion \(result.cversion)" + owner
        }
    }
}
