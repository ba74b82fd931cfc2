/// The stored element from which an element of a changed array stems. `RecordMerge` defines `stored`, `seen` and `new`.
struct ElementOrigin {
    let stored: CanonicalJSON
    let seen: CanonicalJSON?

    /// Returns the origin of each new element, if it has one; nil if an element with unknown data cannot be followed.
    static func find(_ stored: CanonicalJSON, _ seen: CanonicalJSON?, _ new: CanonicalJSON, isMigration: Bool)
        -> [ElementOrigin?]?
    {
        let storedElements = stored.elements ?? []
        let elements = new.elements ?? []
        guard let seenElements = seen?.elements else {
            return elements.map { element in
                let agreeing = storedElements.filter { !element.isScalar && !$0.contradicts(element) }
                return agreeing.count == 1 ? ElementOrigin(stored: agreeing[0], seen: nil) : nil
            }
        }
        guard storedElements.count == seenElements.count else { return nil }
        if let values = stored.pairs, let seenValues = seen?.pairs, values.keys == seenValues.keys,
            let newValues = new.pairs
        {
            guard !isMigration || newValues.keys == values.keys else { return nil }
            return elements.indices.map { index in
                guard !index.isMultiple(of: 2), let value = values[elements[index - 1]] else { return nil }
                return ElementOrigin(stored: value, seen: seenValues[elements[index - 1]])
            }
        }
        return follow(storedElements, seenElements, elements, isMigration: isMigration)
    }

    /// An unchanged element may move. A changed one must stay in its place, and resemble its origin more than any other does.
    private static func follow(
        _ original: [CanonicalJSON], _ seen: [CanonicalJSON], _ new: [CanonicalJSON], isMigration: Bool
    )
        -> [ElementOrigin?]?
    {
        let stored = align(original, with: seen)
        let before = seen.map(\.unordered)
        let after = new.map(\.unordered)
        var origins: [Int?] = after.indices.map { $0 < before.count && before[$0] == after[$0] ? $0 : nil }
        let others = Set(before.indices).subtracting(origins.compactMap { $0 }).sorted(by: >)
        var unmatched = Dictionary(grouping: others) { before[$0] }
        for index in origins.indices where origins[index] == nil { origins[index] = unmatched[after[index]]?.popLast() }

        let keepsPlaces = stored == original && origins.enumerated().allSatisfy { $1 ?? $0 == $0 }
        if isMigration {
            return keepsPlaces && new.count == seen.count
                ? zip(stored, seen).map { ElementOrigin(stored: $0, seen: $1) } : nil
        }
        let hasTwins = Set(before).count < Set(stored.map(\.unordered)).count
        guard !hasTwins || keepsPlaces && new.count >= seen.count else { return nil }

        let changed = origins.indices.filter { origins[$0] == nil }
        for index in unmatched.values.joined() where !changed.isEmpty && !seen[index].isScalar {
            guard stored[index].exceeds(seen[index]) else { continue }
            let rival = changed.lazy.filter { $0 != index }.map { likeness(before[index], after[$0]) }.max() ?? 0
            guard changed.contains(index), likeness(before[index], after[index]) > rival else { return nil }
            origins[index] = index
        }
        return origins.map { $0.map { ElementOrigin(stored: stored[$0], seen: seen[$0]) } }
    }

    /// The orders differ if the type is a `Set`.
    private static func align(_ stored: [CanonicalJSON], with seen: [CanonicalJSON]) -> [CanonicalJSON] {
        var stored = stored
        func agree(_ first: Int, _ second: Int) -> Bool { !stored[first].contradicts(seen[second]) }
        for index in seen.indices where !agree(index, index) {
            if let other = seen.indices.first(where: { agree($0, index) && !agree($0, $0) }) {
                stored.swapAt(index, other)
            }
        }
        return stored
    }

    /// The number of equal values.
    private static func likeness(_ first: CanonicalJSON, _ second: CanonicalJSON?) -> Int {
        second.flatMap(first.members(beside:))?.reduce(0) { $0 + likeness($1.0, $1.1) } ?? (first == second ? 1 : 0)
    }
}
