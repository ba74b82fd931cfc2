import Aviary

/// A store of plain values that can list them in key order. Every key starts with `/rows/`.
protocol PagedRowStore: RowStore {
    /// Reads the rows after the key `/rows/NAME` into an array of keys and values, and summarizes it.
    func page(after name: String, limit: Int) throws -> PageSummary
    /// The same store, for the reads of another task.
    func reader() throws -> any PagedRowStore
}

extension PagedRowStore {
    func reader() -> any PagedRowStore { self }
}

/// The properties of a page that a benchmark checks.
struct PageSummary: Equatable {
    let count: Int
    let valueByteCount: Int
    let lastKey: String?
}

extension PageSummary {
    init(_ rows: [(key: String, value: [UInt8])]) {
        self.init(count: rows.count, valueByteCount: rows.reduce(0) { $0 + $1.value.count }, lastKey: rows.last?.key)
    }
}

extension AviaryRows: PagedRowStore {
    func page(after name: String, limit: Int) throws -> PageSummary {
        let children = try store.children(of: "/rows", after: name, limit: limit, includingData: true).children
        return PageSummary(
            count: children.count, valueByteCount: children.reduce(0) { $0 + ($1.data?.count ?? 0) },
            lastKey: children.last.map { "/rows/" + $0.name })
    }
}
