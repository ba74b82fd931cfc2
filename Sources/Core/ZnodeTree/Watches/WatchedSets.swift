/// The indexes in `WatchTable.sets` of the paths that one watcher watches.
///
/// Firing a watch does not remove its index, so there may be duplicates and paths that are no longer watched. Each range
/// of indexes has its own list, which is compacted when it has doubled. One addition therefore does bounded work.
struct WatchedSets: Sendable {
    private struct Part {
        var range: Int
        var indexes: [Int] = []
        var countMax = 16
    }

    private var parts: [Part] = []

    private static let rangeSize = 8_192

    /// - Parameter isWatched: whether an earlier index is still needed.
    mutating func add(_ index: Int, isWatched: (Int) -> Bool) {
        let range = index / Self.rangeSize
        let position = parts.lastIndex { $0.range == range } ?? parts.count
        if position == parts.count { parts.append(Part(range: range)) }
        parts[position].indexes.append(index)
        guard parts[position].indexes.count > parts[position].countMax else { return }
        var kept: [Int] = []
        for index in parts[position].indexes.sorted() where kept.last != index && isWatched(index) {
            kept.append(index)
        }
        parts[position] = Part(range: range, indexes: kept, countMax: 2 * kept.count + 16)
    }

    mutating func popLast() -> Int? {
        while parts.last?.indexes.isEmpty == true { parts.removeLast() }
        return parts.isEmpty ? nil : parts[parts.count - 1].indexes.popLast()
    }
}
