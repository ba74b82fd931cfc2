/// Applies a program's change to a stored record, and keeps what the program's type does not represent.
///
/// It is a three-way merge. `stored` is the record, `seen` is the same after the type has decoded and encoded it, and `new`
/// is what the program writes. A member that only `stored` has is unknown. One that `seen` has too was removed.
struct RecordMerge {
    private let path: String
    /// A migration removes nothing unseen, and changes the elements of an array in their places.
    private let isMigration: Bool
    /// Whether a stored value stays if the program has not changed what it decoded from it.
    private let keepsUnchanged: Bool
    /// The unknown members to keep, numbered in the order of the traversal; nil for all.
    private let kept: Set<Int>?
    private var unknownCount = 0

    private init(path: String, isMigration: Bool = false, keepsUnchanged: Bool, kept: Set<Int>? = nil) {
        self.path = path
        self.isMigration = isMigration
        self.keepsUnchanged = keepsUnchanged
        self.kept = kept
    }

    /// Merges the result of a migration's closure.
    static func convert(stored: [UInt8], seen: [UInt8], new: [UInt8], path: String) throws -> [UInt8] {
        guard stored != seen else { return new }
        var whole = RecordMerge(path: path, isMigration: true, keepsUnchanged: false)
        guard let storedRecord = CanonicalJSON(stored), let newRecord = CanonicalJSON(new) else { throw whole.refusal }
        return try whole.merge(storedRecord, CanonicalJSON(seen), newRecord)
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
        guard stored != seen, let storedRecord = CanonicalJSON(stored), let newRecord = CanonicalJSON(new) else {
            return new
        }
        let seenRecord = seen.flatMap { CanonicalJSON($0) }
        var whole = RecordMerge(path: path, keepsUnchanged: true)
        let merged = CanonicalJSON(canonical: try whole.merge(storedRecord, seenRecord, newRecord))
        if let seenRecord, hasStrippedObject(merged, stored: storedRecord, seen: seenRecord) { throw whole.refusal }
        guard merged != newRecord else { return new }

        func meaning(_ text: [UInt8]) -> CanonicalJSON? { reencode(text).flatMap { CanonicalJSON($0) }?.unordered }
        let intended = meaning(new)
        // A decoder that converts an older form needs all of its results stored together.
        for keepsUnchanged in [true, false] {
            func text(keeping kept: Set<Int>?) throws -> [UInt8]? {
                var part = RecordMerge(path: path, keepsUnchanged: keepsUnchanged, kept: kept)
                let text = try part.merge(storedRecord, seenRecord, newRecord)
                return meaning(text) == intended ? text : nil
            }
            func ignored(among numbers: Range<Int>) throws -> [Int] {
                if try text(keeping: Set(numbers)) != nil { return Array(numbers) }
                let half = numbers.count / 2
                return half == 0
                    ? [] : try ignored(among: numbers.prefix(half)) + ignored(among: numbers.dropFirst(half))
            }
            if let text = try text(keeping: nil) { return text }
            guard try text(keeping: []) != nil else { continue }
            if let text = try text(keeping: Set(ignored(among: 0..<whole.unknownCount))) { return text }
        }
        throw whole.refusal
    }

    /// Whether an object has moved to another property, where it lacks its unknown members.
    private static func hasStrippedObject(_ merged: CanonicalJSON, stored: CanonicalJSON, seen: CanonicalJSON) -> Bool {
        let before = Set(stored.objects)
        let after = Set(merged.objects)
        let arrived = after.subtracting(before).intersection(seen.objects)
        return before.subtracting(after).contains { gone in arrived.contains { gone.exceeds($0) && !$0.exceeds(gone) } }
    }

    private var refusal: AviaryError {
        if isMigration {
            return AviaryError(
                .badArguments,
                "\(path.short): the migration moves or removes a value with members that its argument's type lacks")
        }
        return AviaryError(
            .newerVersion,
            """
            \(path.short): the record was not changed, because it has data that this program's type lacks and that the \
            change would lose or misplace; upgrade the program, or delete the record and insert it again
            """)
    }

    /// Returns a canonical text.
    private mutating func merge(_ stored: CanonicalJSON, _ seen: CanonicalJSON?, _ new: CanonicalJSON) throws -> [UInt8]
    {
        if seen == stored { return new.text }
        let isUnchanged = seen == new && keepsUnchanged
        if let members = stored.members, let newMembers = new.members {
            // A decoder ignores an unknown case beside a known one, but a newer decoder would reject the pair.
            if let name = stored.enumCase, [seen ?? new, new].allSatisfy({ $0.enumCase ?? name != name }) {
                return (isUnchanged ? stored : new).text
            }
            let seenMembers = seen?.members
            var result = newMembers.mapValues(\.text)
            for (name, value) in members.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
                let seenValue = seenMembers?[name]
                if let newValue = newMembers[name] {
                    result[name] = try merge(value, seenValue, newValue)
                } else if seenValue != nil {
                    try checkRemoval(of: value, seenValue)
                } else {
                    if kept?.contains(unknownCount) != false { result[name] = value.text }
                    unknownCount += 1
                }
            }
            return CanonicalJSON.object(result)
        }
        guard stored.elements != nil, let elements = new.elements else {
            try checkRemoval(of: stored, seen)
            return (isUnchanged ? stored : new).text
        }
        guard seen.map(stored.exceeds) != false else { return new.text }
        guard let origins = ElementOrigin.find(stored, seen, new, isMigration: isMigration) else {
            if isUnchanged { return stored.text }
            throw refusal
        }
        return CanonicalJSON.array(
            try zip(elements, origins).map { element, origin in
                try origin.map { try merge($0.stored, $0.seen, element) } ?? element.text
            })
    }

    /// A migration that removes a member may have renamed it.
    private func checkRemoval(of stored: CanonicalJSON, _ seen: CanonicalJSON?) throws {
        if isMigration, !stored.isScalar, let seen, stored.exceeds(seen) { throw refusal }
    }
}
