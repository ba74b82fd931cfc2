internal import ZooKeeperWire

/// A set of names in byte order.
struct SortedNames {
    private(set) var all: [[UInt8]] = []

    mutating func insert(_ name: [UInt8]) {
        let index = count(before: name)
        if index == all.count || all[index] != name { all.insert(name, at: index) }
    }

    mutating func remove(_ name: [UInt8]) {
        let index = count(before: name)
        if index < all.count, all[index] == name { all.remove(at: index) }
    }

    func names(after: [UInt8]?, before: [UInt8]?) -> ArraySlice<[UInt8]> {
        let start = after.map { count(before: $0 + [0]) } ?? 0
        return all[start..<max(before.map { count(before: $0) } ?? all.count, start)]
    }

    /// The start of a range, in its order. Only the names that satisfy `counts` count towards its limit.
    func first(in range: ChildRange, counting counts: ([UInt8]) -> Bool = { _ in true }) -> [[UInt8]] {
        var (rest, found, count) = (names(after: range.after, before: range.before), [[UInt8]](), 0)
        while count < range.limit, let name = range.isDescending ? rest.popLast() : rest.popFirst() {
            found.append(name)
            if counts(name) { count += 1 }
        }
        return found
    }

    private func count(before name: [UInt8]) -> Int {
        var (low, high) = (0, all.count)
        while low < high {
            let middle = (low + high) / 2
            if all[middle].precedes(name) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
