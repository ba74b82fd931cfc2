internal import ZooKeeperWire

/// Counts the multis that begin with `checkRead`, since the tree was opened. The counts are not replicated.
package struct TransactionCounts: Sendable {
    package private(set) var attempts = 0
    package private(set) var commits = 0
    package private(set) var conflicts = 0

    /// - Parameter failed: the operation that failed, if any.
    mutating func count(_ operations: [MultiOperation], failed: (index: Int, error: ErrorCode)?) {
        guard operations.first?.kind == .checkRead else { return }
        attempts += 1
        guard let failed else { return commits += 1 }
        if operations[failed.index].write.effect == .check, failed.error.isConflict { conflicts += 1 }
    }
}
