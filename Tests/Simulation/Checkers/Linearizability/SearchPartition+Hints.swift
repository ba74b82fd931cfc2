import CoreTypes
import ZooKeeperWire

extension SearchPartition {
    /// Whether sorting the operations by their reported zxids (the hints) gives a valid linearization. A true result is
    /// fully verified and does not rely on the zxids being correct. A false result proves nothing, because another
    /// order may work.
    var isExplainedByHints: Bool {
        var order = operations.indices.filter { operations[$0].hint < .max || !operations[$0].isOptional }
        order.sort { first, second in
            let (left, right) = (operations[first], operations[second])
            if left.hint != right.hint { return left.hint < right.hint }
            return left.isWrite != right.isWrite ? left.isWrite : first < second
        }
        var state = SearchState(znodeCount: paths.count)
        var lastInvoked = Step(rawValue: 0)
        for index in order {
            let operation = operations[index]
            // An operation earlier in this order began after this one was answered, which contradicts real time.
            if operation.responded < lastInvoked { return false }
            let actions = self.actions[operation.actions]
            if operation.isOptional {
                // An operation with an unknown outcome that would fail at this point is skipped, because a failed
                // operation changes nothing.
                if !state.mayExecute(actions) { continue }
            } else if !state.executes(actions) {
                return false
            }
            lastInvoked = max(lastInvoked, operation.invoked)
        }
        return true
    }

    /// The part of the partition that concerns one znode. If the whole partition is linearizable, so is this part.
    func projected(on znode: Int) -> SearchPartition {
        var part = SearchPartition()
        part.paths = [paths[znode]]
        for operation in operations {
            let own = actions[operation.actions].filter { $0.znode == znode }
            let failing = actions[operation.actions].last { $0.error != .ok }
            guard !own.isEmpty else { continue }
            // The failure of a multi can be checked only on the znode where it failed.
            if !operation.isOptional, let failing, failing.znode != znode { continue }
            var projected = operation
            let first = part.actions.count
            for action in own {
                var moved = action
                moved.znode = 0
                part.actions.append(moved)
            }
            projected.actions = first..<part.actions.count
            part.operations.append(projected)
        }
        return part
    }
}
