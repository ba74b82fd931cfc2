/// Applies a program's change to a stored record, and keeps what the program's type does not represent.
///
/// It is a three-way merge. `stored` is the record, `seen` is the same after the type has decoded and encoded it, and `new`
/// is what the program writes. A member that only `stored` has is unknown. One that `seen` has too was removed.
struct RecordMerge {
    private let path: String
    /// A migration's values replace the stored ones even if they look unchanged, and it removes nothing unseen.
    private let isMigration: Bool
    /// The unknown members to keep, numbered in the order of the traversal; nil for all.
    private let kept: Set<Int>?
    private var unknownCount = 0

    private init(path: String, isMigration: Bool = false, kept: Set<Int>? = nil) {
        self.path = path
        self.isMigration = isMigration
        self.kept = kept
    }

    /// Merges the result of a migration's closure.
    static func convert(stored: [UInt8], seen: [UInt8], new: [UInt8], path: String) throws -> [UInt8] {
        guard stored != seen else { return new }
        var whole = RecordMerge(path: path, isMigration: true)
        guard let storedTree = JSONTree(stored), let newTree = JSONTree(new) else { throw whole.refusal }
        return try whole.merge(storedTree, JSONTree(seen), newTree).text
    }

    /// Merges a record that the program puts.
    ///
    /// - Parameters:
    ///   - stored: the record.
    ///   - seen: nil if the type cannot decode the record.
    ///   - new: the record that the program writes.
    ///   - path: for errors.
    ///   - reencode: decodes and encodes a text. A member is kept only if the type ignores it. Otherwise a former name of a
    ///     property could bring back a value that the program has removed.
    /// - Throws: `newerVersion` if the unknown members cannot be kept.
    static func replace(
        stored: [UInt8], seen: [UInt8]?, new: [UInt8], path: String, reencode: ([UInt8]) -> [UInt8]?
    ) throws -> [UInt8] {
        guard stored != seen, let storedTree = JSONTree(stored), let newTree = JSONTree(new) else { return new }
        let seenTree = seen.flatMap(JSONTree.init)
        var whole = RecordMerge(path: path)
        guard try whole.merge(storedTree, seenTree, newTree) != newTree else { return new }

        func meaning(_ text: [UInt8]) -> JSONTree? { reencode(text).flatMap(JSONTree.init)?.unordered }
        let intended = meaning(new)
        func text(keeping kept: Set<Int>?) throws -> [UInt8]? {
            var part = RecordMerge(path: path, kept: kept)
            let text = try part.merge(storedTree, seenTree, newTree).text
            return meaning(text) == intended ? text : nil
        }
        if let text = try text(keeping: nil) { return text }
        let ignored = try (0..<whole.unknownCount).filter { try text(keeping: [$0]) != nil }
        guard let text = try text(keeping: Set(ignored)) else { throw whole.refusal }
        return text
    }

    private var refusal: AviaryError {
        if isMigration {
            return AviaryError(
                .badArguments,
                "\(path.short): the migration would lose members that its old type lacks; declare them there")
        }
        return AviaryError(
            .newerVersion,
            """
            \(path.short): the record was not changed, because it has data that this program's type lacks and that the \
            change would lose or misplace; upgrade the program, or delete the record and insert it again
            """)
    }

    private mutating func merge(_ stored: JSONTree, _ seen: JSONTree?, _ new: JSONTree) throws -> JSONTree {
        if seen == stored { return new }
        let isUnchanged = seen == new && !isMigration
        switch (stored, new) {
        case (.object(let members), .object(var result)):
            // A decoder ignores an unknown case beside a known one, but a newer decoder would reject the pair.
            if let name = stored.enumCase, [seen ?? new, new].allSatisfy({ $0.enumCase ?? name != name }) {
                return isUnchanged ? stored : new
            }
            for (name, value) in members.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
                let seenValue = seen?.members?[name]
                if let newValue = result[name] {
                    result[name] = try merge(value, seenValue, newValue)
                } else if seenValue != nil {
                    try checkRemoval(of: value, seenValue)
                } else {
                    if kept?.contains(unknownCount) != false { result[name] = value }
                    unknownCount += 1
                }
            }
            return .object(result)
        case (.array(let elements), .array(var result)):
            guard let seen = seen?.elements else {
                for index in result.indices.prefix(elements.count) where !elements[index].contradicts(result[index]) {
                    result[index] = try merge(elements[index], nil, result[index])
                }
                return .array(result)
            }
            guard stored.exceeds(.array(seen)) else { return new }
            guard let origins = ElementOrigins(stored: elements, seen: seen, new: result) else {
                if isUnchanged { return stored }
                throw refusal
            }
            for index in result.indices {
                if let origin = origins[index] { result[index] = try merge(origin.stored, origin.seen, result[index]) }
            }
            return .array(result)
        default:
            try checkRemoval(of: stored, seen)
            return isUnchanged ? stored : new
        }
    }

    /// A migration that removes a member may have renamed it.
    private func checkRemoval(of stored: JSONTree, _ seen: JSONTree?) throws {
        if case .scalar = stored { return }
        if isMigration, let seen, stored.exceeds(seen) { throw refusal }
    }
}

/// Finds the stored element from which each element of a changed array stems.
///
/// An unchanged element may move, and a changed one must stay in its place. Anything else is a guess.
private struct ElementOrigins {
    private let seen: [JSONTree]
    /// In the order of `seen`.
    private var stored: [JSONTree]
    /// For each new element, its index in `seen`.
    private var origins: [Int?]

    /// Returns nil if an element with unknown data cannot be followed.
    init?(stored original: [JSONTree], seen: [JSONTree], new: [JSONTree]) {
        guard original.count == seen.count else { return nil }
        self.seen = seen
        stored = Self.align(original, with: seen)
        let before = seen.map(\.unordered)
        let after = new.map(\.unordered)
        origins = after.indices.map { $0 < before.count && before[$0] == after[$0] ? $0 : nil }
        var unmatched = Dictionary(grouping: Set(before.indices).subtracting(origins.compactMap { $0 }).sorted(by: >)) {
            before[$0]
        }
        for index in origins.indices where origins[index] == nil { origins[index] = unmatched[after[index]]?.popLast() }

        let hasTwins = Set(before).count < Set(stored.map(\.unordered)).count
        let keepsPlaces = stored == original && origins.enumerated().allSatisfy { $1 ?? $0 == $0 }
        guard !hasTwins || keepsPlaces && new.count >= seen.count else { return nil }

        let changed = origins.indices.filter { origins[$0] == nil }
        for index in unmatched.values.joined() where !changed.isEmpty && stored[index].exceeds(seen[index]) {
            guard seen[index].members != nil || seen[index].elements != nil else { continue }
            let likeness = changed.map { Self.likeness(before[index], after[$0]) }
            guard let place = changed.firstIndex(of: index), likeness[place] == likeness.max() else { return nil }
            origins[index] = index
        }
    }

    subscript(index: Int) -> (stored: JSONTree, seen: JSONTree)? { origins[index].map { (stored[$0], seen[$0]) } }

    /// The orders differ if the type is a `Set`.
    private static func align(_ stored: [JSONTree], with seen: [JSONTree]) -> [JSONTree] {
        var stored = stored
        func agree(_ first: Int, _ second: Int) -> Bool {
            (stored[first].members == nil) == (seen[second].members == nil) && !stored[first].contradicts(seen[second])
        }
        for index in seen.indices where !agree(index, index) {
            if let other = seen.indices.first(where: { agree($0, index) && !agree($0, $0) }) {
                stored.swapAt(index, other)
            }
        }
        return stored
    }

    private static func likeness(_ first: JSONTree, _ second: JSONTree) -> Int {
        first.members?.count { second.members?[$0.key] == $0.value } ?? 0
    }
}
