/// The stored list of a collection's indexes (article *CollectionFormat*). Every write reads it, so a write that missed a
/// new index conflicts.
struct IndexCatalog {
    enum State: String {
        /// Writers maintain the index, but records after the build's cursor may lack their entries.
        case building
        case ready
        /// Writers ignore the index.
        case dropping
    }

    private(set) var entries: [(index: IndexDefinition, state: State)] = []

    init(ready indexes: [IndexDefinition]) { for index in indexes { set(index, .ready) } }

    init(_ data: [UInt8], at path: String) throws(AviaryError) {
        for line in String(utf8: data).split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            guard words.count == 3, ["unique", "multiple"].contains(words[1]), let state = State(rawValue: words[2])
            else {
                throw AviaryError(
                    .damaged,
                    "\(path.short): the data is not a list of indexes; restore it, or give the collection another path")
            }
            set(IndexDefinition(name: words[0], isUnique: words[1] == "unique"), state)
        }
    }

    var data: [UInt8] {
        Array(entries.map { "\($0.name) \($0.isUnique ? "unique" : "multiple") \($1.rawValue)\n" }.joined().utf8)
    }

    subscript(name: String) -> (index: IndexDefinition, state: State)? { entries.first { $0.index.name == name } }

    /// - Parameter state: nil removes the index.
    mutating func set(_ index: IndexDefinition, _ state: State?) {
        entries.removeAll { $0.index.name == index.name }
        if let state { entries.append((index, state)) }
        entries.sort { $0.index.name < $1.index.name }
    }
}
