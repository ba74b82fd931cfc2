internal import CoreTypes
internal import ZnodeTree

/// The top znodes of a tree by size, child count, write count and age.
package struct ZnodeRanking {
    /// The top znodes by one measure.
    package struct Ranking {
        package private(set) var entries: [(place: ZnodeWalk.Place, number: Int64)] = []
        private let count: Int

        fileprivate init(_ count: Int) { self.count = count }

        /// - Parameter number: the measure. Higher values rank first.
        fileprivate mutating func add(_ place: @autoclosure () -> ZnodeWalk.Place, _ number: Int64) {
            guard count > 0 else { return }
            if entries.count == count {
                guard let last = entries.last, number > last.number else { return }
                entries.removeLast()
            }
            let index = entries.firstIndex { $0.number < number } ?? entries.count
            entries.insert((place(), number), at: index)
        }
    }

    /// Ranked by the size of the paths and data in the subtree.
    package private(set) var largest: Ranking
    package private(set) var mostChildren: Ranking
    /// Ranked by the number of data changes.
    package private(set) var mostWritten: Ranking
    /// Ephemeral znodes, oldest first. The number is the negated creation time.
    package private(set) var oldestEphemerals: Ranking

    /// - Parameter count: the number of entries in each ranking.
    package init(_ count: Int) {
        (largest, mostChildren, mostWritten) = (Ranking(count), Ranking(count), Ranking(count))
        oldestEphemerals = Ranking(count)
    }

    package mutating func add(_ subtree: ZnodeWalk.Subtree) {
        let node = subtree.place.node
        largest.add(subtree.place, Int64(clamping: subtree.byteCount))
        if node.childCount > 0 { mostChildren.add(subtree.place, Int64(node.childCount)) }
        if node.version > 0 { mostWritten.add(subtree.place, Int64(node.version)) }
        if node.owner.isEphemeral { oldestEphemerals.add(subtree.place, -node.ctime.rawValue) }
    }
}
