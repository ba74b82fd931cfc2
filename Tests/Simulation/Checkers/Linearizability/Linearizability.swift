import CoreTypes

/// Searches for an order of writes and synced reads that explains all their results and agrees with real time. It does
/// not trust zxids.
///
/// The model is a znode: its existence, data, version and owner. Each znode is a separate partition, except that znodes
/// joined by a multi are checked together. Child lists and local reads are not checked here. An operation with an
/// unknown outcome may take effect at any time after its invocation, or never. If it is a sequential create, it may
/// have created any name.
///
/// For each partition:
/// 1. Try the order given by the zxids. Any order that explains all results and agrees with real time proves
///    linearizability, so this shortcut does not rely on the zxids being correct.
/// 2. Otherwise, if multis join several znodes, search each znode separately, with the multis' actions on it. If that
///    fails, the whole partition has no order either, and the report is short.
/// 3. Search the whole partition.
///
/// - Complexity: O(n log n) for step 1. A search is about linear if few clients overlap on a znode and most operations
///   are answered. At worst it is exponential in the number of overlapping operations and of unknown outcomes.
///   Thousands of operations per znode are feasible if only a few have an unknown outcome at any time. After
///   `SimulationLimits.linearizationPlacementCountMax` placements, the partition is reported as undecided.
package enum Linearizability {
    package struct Summary: Equatable, Sendable {
        package var partitionCount = 0
        package var operationCount = 0
        package var placementCount = 0
        /// The number of partitions (sets of znodes that are checked together) whose search reached its limit of
        /// attempts without a verdict.
        package var undecidedCount = 0
    }

    /// - Parameters:
    ///   - placementCountMax: the most placements that one search may try; nil for the default limit.
    ///   - usesZxids: false skips trying the order given by the zxids.
    /// - Throws: `linearizable`, with the shortest non-linearizable prefix of the first failing partition.
    @discardableResult
    package static func check(
        _ history: History, placementCountMax: Int? = nil, usesZxids: Bool = true
    ) throws(Violation) -> Summary {
        let max = placementCountMax ?? SimulationLimits.linearizationPlacementCountMax
        var summary = Summary()
        let hints = usesZxids ? hints(history) : Array(repeating: Zxid.zero, count: history.operations.count)
        for partition in PartitionBuilder(history, hints: hints).partitions {
            summary.partitionCount += 1
            summary.operationCount += partition.operations.count
            if usesZxids && partition.isExplainedByHints { continue }
            if partition.paths.count > 1 {
                for place in partition.paths.indices {
                    _ = try search(partition.projected(on: place), history, max, &summary)
                }
            }
            let isDecided = try search(partition, history, max, &summary)
            if !isDecided { summary.undecidedCount += 1 }
        }
        return summary
    }

    /// The zxid that a reply or a replica reported for each operation, indexed like `history.operations`. The search
    /// uses these zxids only as hints for which order to try first.
    private static func hints(_ history: History) -> [Zxid] {
        var hints = history.operations.map(\.zxid)
        for execution in history.executions { hints[execution.operation] = execution.zxid }
        return hints
    }

    /// Searches for a linearization of one partition. Returns true if it finds one, and false if it gives up after
    /// `placementCountMax` attempts to place an operation. Throws if no linearization exists.
    private static func search(
        _ partition: SearchPartition, _ history: History, _ placementCountMax: Int, _ summary: inout Summary
    ) throws(Violation) -> Bool {
        var search = LinearizationSearch(partition)
        let verdict = search.run(placementCountMax: placementCountMax)
        summary.placementCount += search.placementCount
        switch verdict {
        case .linearizable: return true
        case .undecided: return false
        case .broken(let operation, let states):
            throw Violation(.linearizable, describe(operation, states, partition, history))
        }
    }

    /// The maximum number of operations that a failure report lists. They are the last ones of the shortest prefix of
    /// the history that is not linearizable.
    private static let shownCount = 12

    private static func describe(
        _ last: Int, _ states: [SearchZnode], _ partition: SearchPartition, _ history: History
    ) -> String {
        let end = partition.operations[last].responded
        let prefix = partition.operations.filter { $0.invoked < end }
        let paths = partition.paths.prefix(8).map { history.paths.text(of: $0) }.joined(separator: ", ")
        var lines = [
            "No order explains the first \(prefix.count) operations on \(paths)\(partition.paths.count > 8 ? "..." : ""),",
            "which end with \(history.describe(partition.operations[last].index)).",
            "The best order leads to:",
        ]
        for action in partition.actions[partition.operations[last].actions] {
            let znode = states[action.znode]
            let text = znode.isPresent ? "version \(znode.version) content \(znode.content)" : "absent"
            lines.append("  \(history.paths.text(of: partition.paths[action.znode])): \(text)")
        }
        lines.append("The preceding operations:")
        for operation in prefix.suffix(shownCount) {
            lines.append("  " + (operation.index < 0 ? "the end of a session" : history.describe(operation.index)))
        }
        return lines.joined(separator: "\n")
    }
}
