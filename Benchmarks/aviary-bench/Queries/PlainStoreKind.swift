import Aviary
import BenchmarkSupport

/// The stores of plain values, in the order of a round.
enum PlainStoreKind: String, CaseIterable {
    case lmdb, sqlite, aviary

    /// Replaces the contents of `directory` with an empty store.
    func create(in directory: String) async throws -> any PagedRowStore {
        try ScratchDirectory.makeEmpty(directory)
        let rows = try await open(directory)
        if let aviary = rows as? AviaryRows { try await aviary.store.create("/rows") }
        return rows
    }

    func open(_ directory: String) async throws -> any PagedRowStore {
        switch self {
        case .lmdb: try LMDBRows(directory: directory)
        case .sqlite: try SQLiteRows(path: "\(directory)/rows.db")
        case .aviary: AviaryRows(store: try await MetadataStore.open(directory))
        }
    }
}
