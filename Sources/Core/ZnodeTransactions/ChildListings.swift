internal import CoreTypes
internal import ZooKeeperWire

/// What the listings of one transaction have revealed about the children that one znode had before it.
struct ChildListings {
    /// The index of the parent in the draft.
    let parent: Int
    let children: ChildSet
    private var ranges: [ChildRange] = []
    /// All children in `ranges`, unless there are too many to validate.
    private var names = SortedNames()
    /// The transaction has deleted every child from `start` through `last`. A listing skips them, so that draining a
    /// queue takes linear time.
    private var drained: [(start: [UInt8]?, isDescending: Bool, last: [UInt8])] = []

    private static let drainedCountMax = 16

    init(parent: Int, _ children: ChildSet) { (self.parent, self.children) = (parent, children) }

    /// The part of a range in which children may remain.
    func remainder(of range: ChildRange) -> ChildRange {
        var rest = range
        if let index = drainedIndex(of: range) { rest.advance(past: drained[index].last) }
        return rest
    }

    /// - Parameters:
    ///   - found: the children in the remainder of `range`.
    ///   - lastDeleted: the end of their leading run that the transaction has deleted.
    mutating func add(_ range: ChildRange, found: [[UInt8]], lastDeleted: [UInt8]?) {
        if ranges.last != range { ranges.append(range) }
        for name in found where names.all.count <= RangeCondition.childCountMax { names.insert(name) }
        guard let lastDeleted else { return }
        if let index = drainedIndex(of: range) { drained.remove(at: index) }
        drained = drained.suffix(Self.drainedCountMax - 1) + [(range.start, range.isDescending, lastDeleted)]
    }

    /// Disjoint conditions that cover all ranges, or nil if the whole list must be validated.
    var conditions: [RangeCondition]? {
        var merged: [RangeCondition] = []
        for range in ranges.sorted(by: { ($0.after ?? []).precedes($1.after ?? []) }) {
            guard let end = merged.last.map({ $0.before ?? [.max] }), (range.after ?? []).precedes(end) else {
                merged.append(RangeCondition(after: range.after, before: range.before))
                continue
            }
            if end.precedes(range.before ?? [.max]) { merged[merged.count - 1].before = range.before }
        }
        guard names.all.count <= RangeCondition.childCountMax,
            merged.allSatisfy({ $0.hasShortBounds && ($0.after != nil || $0.before != nil) })
        else { return nil }
        return merged.map { $0.adding(names.names(after: $0.after, before: $0.before)) }
    }

    private func drainedIndex(of range: ChildRange) -> Int? {
        drained.firstIndex { $0.start == range.start && $0.isDescending == range.isDescending }
    }
}

extension RangeCondition {
    func adding(_ names: ArraySlice<[UInt8]>) -> RangeCondition {
        var condition = self
        for name in names { unsafe condition.add(name.span.bytes) }
        return condition
    }
}
