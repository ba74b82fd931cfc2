/// The stored version and indexes of a collection (article *CollectionFormat*). Every write reads it, so a write that
/// missed a change conflicts.
package struct IndexCatalog: Sendable {
    enum State: String {
        /// Writers maintain the index, but records after the build's cursor may lack their entries.
        case building
        case ready
        /// Writers ignore the index.
        case dropping
    }

    package internal(set) var version = 1
    /// Whether `migrate` has yet to convert some records.
    var isMigrating = false
    /// While a migration renames the records, the index that has their primary keys.
    var keyIndex: String?
    private(set) var entries: [(index: IndexDefinition, state: State)] = []

    /// Stored like an index that is being dropped.
    static let changes = IndexDefinition(name: ".changes", isUnique: false)

    /// Whether writers must note the records that they change, because a migration is preparing its indexes.
    var tracesChanges: Bool {
        get { self[Self.changes.name] != nil }
        set { set(Self.changes, newValue ? .dropping : nil) }
    }

    init(version: Int, ready indexes: [IndexDefinition]) {
        self.version = version
        for index in indexes { set(index, .ready) }
    }

    /// Returns nil if the data is not a catalog.
    package init?(_ data: [UInt8]) {
        for line in String(utf8: data).split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            guard (2...4).contains(words.count) else { return nil }
            if words[0] == "version", let number = Int(words[1]), words.count == 2 || words[2] == "migrating" {
                version = number
                isMigrating = words.count > 2
                keyIndex = words.dropFirst(3).first
                continue
            }
            guard words.count > 2, ["unique", "multiple"].contains(words[1]), let state = State(rawValue: words[2]),
                let version = Int(words.dropFirst(3).first ?? "1")
            else { return nil }
            set(IndexDefinition(name: words[0], isUnique: words[1] == "unique", version: version), state)
        }
    }

    var data: [UInt8] {
        var lines: [[String?]] = entries.map { index, state in
            [
                index.name, index.isUnique ? "unique" : "multiple", state.rawValue,
                index.version > 1 ? "\(index.version)" : nil,
            ]
        }
        if version > 1 { lines.insert(["version", "\(version)", isMigrating ? "migrating" : nil, keyIndex], at: 0) }
        return Array(lines.map { $0.compactMap { $0 }.joined(separator: " ") + "\n" }.joined().utf8)
    }

    subscript(name: String) -> (index: IndexDefinition, state: State)? { entries.first { $0.index.name == name } }

    /// Whether both catalogs have an index with this name, and its entries mean the same in both.
    package func sharesIndex(named name: String, with other: IndexCatalog) -> Bool {
        self[name].map { $0.state != .dropping && $0.index == other[name]?.index } ?? false
    }

    /// Whether a migration that would commit another catalog has become unnecessary.
    func hasReached(_ target: IndexCatalog) -> Bool {
        version >= target.version
            && target.entries.compactMap(\.index.original).allSatisfy {
                self[$0.name]?.index.version ?? 0 >= $0.version
            }
    }

    /// - Parameter state: nil removes the index.
    mutating func set(_ index: IndexDefinition, _ state: State?) {
        entries.removeAll { $0.index.name == index.name }
        if let state { entries.append((index, state)) }
        entries.sort { $0.index.name < $1.index.name }
    }
}
