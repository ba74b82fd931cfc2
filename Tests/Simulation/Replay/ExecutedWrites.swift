import CoreTypes

/// All commands in a history that have a zxid, in zxid order.
struct ExecutedWrites: Sendable {
    enum Command: Sendable {
        /// The index in `History.operations`.
        case operation(Int)
        /// The index in `History.ends`.
        case end(Int)
    }

    struct Element: Sendable {
        var zxid: Zxid
        var command: Command
    }

    /// Sorted by zxid.
    private(set) var elements: [Element] = []
    /// The zxid of each operation; `zero` for reads and for writes that were not executed.
    private(set) var zxids: [Zxid]

    /// - Throws: `zxidOnce`, `executedOnce`.
    init(_ history: History) throws(Violation) {
        zxids = Array(repeating: .zero, count: history.operations.count)
        for (index, operation) in history.operations.enumerated()
        where operation.isWrite && operation.outcome == .answered {
            if operation.zxid == .zero { throw Violation(.zxidOnce, "no zxid: \(history.describe(index))") }
            zxids[index] = operation.zxid
        }
        try take(history.executions, of: history)
        for (index, zxid) in zxids.enumerated() where zxid != .zero {
            elements.append(Element(zxid: zxid, command: .operation(index)))
        }
        for (index, end) in history.ends.enumerated() {
            elements.append(Element(zxid: end.zxid, command: .end(index)))
        }
        elements.sort { $0.zxid < $1.zxid }
        for index in elements.indices.dropFirst() where elements[index].zxid == elements[index - 1].zxid {
            let (first, second) = (elements[index - 1].command, elements[index].command)
            throw Violation(
                .zxidOnce,
                "zxid \(elements[index].zxid.rawValue) belongs to \(history.describe(first)) and to "
                    + history.describe(second))
        }
    }

    /// The commands and the answered reads in zxid order. A read follows the command whose zxid it shows.
    func mergedWithReads(of history: History) -> [Element] {
        let reads = history.operations.enumerated().filter { !$1.isWrite && $1.outcome == .answered }
        // The sort is stable.
        return (elements + reads.map { Element(zxid: $1.zxid, command: .operation($0)) }).sorted { $0.zxid < $1.zxid }
    }

    /// Indexed by path: whether the history has a delete of that path whose outcome is unknown.
    func uncertainDeletes(in history: History) -> [Bool] {
        var isUncertain = Array(repeating: false, count: history.paths.count)
        for (index, operation) in history.operations.enumerated() where operation.outcome == .unknown {
            guard operation.isWrite, zxids[index] == .zero else { continue }
            for action in history.actions[operation.actions] where action.kind == .delete {
                isUncertain[action.path.index] = true
            }
        }
        return isUncertain
    }

    private mutating func take(_ executions: [Execution], of history: History) throws(Violation) {
        for execution in executions {
            let known = zxids[execution.operation]
            if history.operations[execution.operation].outcome == .refused {
                throw Violation(
                    .executedOnce,
                    "replica \(execution.replica.rawValue) executed a refused operation as zxid "
                        + "\(execution.zxid.rawValue): \(history.describe(execution.operation))")
            }
            if known != .zero && known != execution.zxid {
                throw Violation(
                    .executedOnce,
                    "executed as zxid \(known.rawValue), but at replica \(execution.replica.rawValue) as zxid "
                        + "\(execution.zxid.rawValue): \(history.describe(execution.operation))")
            }
            zxids[execution.operation] = execution.zxid
        }
    }
}

extension History {
    func describe(_ command: ExecutedWrites.Command) -> String {
        switch command {
        case .operation(let index): describe(index)
        case .end(let index):
            "the \(ends[index].isExpiry ? "expiry" : "closing") of session \(ends[index].session.rawValue)"
        }
    }
}
